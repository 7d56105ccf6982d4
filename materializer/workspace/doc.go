// Package workspace stores the uncommitted changes of a large transaction on disk: its rows and key
// entries, which hide the committed ones, and its journal. materializer.Workspace evaluates them. See
// DESIGN.md.
package workspace
