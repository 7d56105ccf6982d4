// Package descriptors divides the file descriptor limit of the process among the server's
// components, so that no component can exhaust the descriptors that another needs to store data. A
// quarter of the server's own share is left unassigned for Raft, peers, queries and directories.
package descriptors

import "syscall"

// Limit is a limit of open files.
type Limit int

// OfProcess returns the soft limit of the process, which Go has raised to the hard limit.
func OfProcess() Limit {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return 1024
	}
	return Limit(min(files.Cur, 1<<20))
}

// server returns the share that client connections cannot take.
func (l Limit) server() int { return int(max(min(l/2, 4096), l/10)) }

// Clients returns how many connections clients may have, of all protocols together.
func (l Limit) Clients() int { return int(l) - l.server() }

// Segments returns how many segment files may be open, in all Raft groups together.
func (l Limit) Segments() int { return l.server() / 3 }

// State returns how many files of the state may be open, in all Raft groups together.
func (l Limit) State() int { return l.server() / 4 }

// DataFiles returns how many Parquet files may stay open between two reads or writes.
func (l Limit) DataFiles() int { return l.server() / 6 }
