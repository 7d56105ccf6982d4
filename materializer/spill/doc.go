// Package spill keeps the temporary data of a transaction in a file: sequences (Log), sorted entries
// (Tree) and maps (Map). A copy of a Log or Tree that is taken at File.Pin stays valid while the
// original changes, so snapshots and savepoints copy no data. Nothing is safe for concurrent use.
package spill
