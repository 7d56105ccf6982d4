// Package history records what clients did and observed during a chaos run: each operation with the
// interval in which it took effect, and the data that readers received. The history is written
// during the run, one JSON object per line, so an aborted run can also be checked.
package history
