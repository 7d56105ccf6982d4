// Package fileio contains the file operations that the parts of the log share: atomic replacement,
// syncing, preallocation, checksums and throttled removal. It also defines the error for corrupt files.
package fileio
