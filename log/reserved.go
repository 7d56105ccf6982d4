package log

import "kalamlog.dev/kalam/internal/problem"

// ErrReserved rejects a write that would use the space of Options.Reserved.
var ErrReserved = problem.New(problem.DiskFull, "the remaining disk space is reserved for the commit of a large transaction").
	NothingWritten().WithHint("try again after that commit, or free some space in the data directory")

// checkReserved fails unless the batches in flight leave the reserved space free.
func (l *Log) checkReserved() error {
	if l.options.Reserved == nil {
		return nil
	}
	if bytes := l.options.Reserved(); bytes > 0 && !l.space.Leaves(bytes) {
		return ErrReserved
	}
	return nil
}
