package log

import "kalamlog.dev/kalam/internal/problem"

// ErrReserved rejects a write that would use the space of Options.Reserved.
var ErrReserved = problem.New(problem.DiskFull, "the remaining disk space is reserved for the commit of a large transaction").
	NothingWritten().WithHint("try again after that commit, or free some space in the data directory")

func (l *Log) reserved() int64 {
	if l.options.Reserved == nil {
		return 0
	}
	return l.options.Reserved()
}

// IsShort reports whether this node lacks the reserved space, counting the batches in flight.
func (l *Log) IsShort() bool {
	bytes := l.reserved()
	return bytes > 0 && !l.space.Leaves(bytes)
}

// checkReserved fails if this node or too many others lack the reserved space.
func (l *Log) checkReserved() error {
	if l.IsShort() || l.options.PeersShort != nil && l.options.PeersShort() && l.reserved() > 0 {
		return ErrReserved
	}
	return nil
}
