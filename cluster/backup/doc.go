// Package backup copies a running node at one position and restores such copies as new nodes. A
// Server serves the parts of a backup to clients. Fetch is the client and writes a backup
// directory, Verify checks a backup directory, and Restore creates a data directory from one.
// DESIGN.md explains the design, and FORMAT.md describes the backup directory.
package backup
