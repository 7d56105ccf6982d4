// Package fileio contains the file operations that the log and its Raft store share: atomic
// replacement, syncing and preallocation. It also defines the error that both return for corrupt
// files.
package fileio
