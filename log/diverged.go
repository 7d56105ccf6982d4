package log

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/log/datadir"
)

// ErrDiverged reports that this replica differs from those of the other nodes. Its data directory
// records that, and the node replaces the replica when it is started again.
var ErrDiverged = errors.New("this replica has diverged from its cluster")

// MarkDiverged durably records that this replica has diverged, and stops the log with ErrDiverged.
// From then on, the replica serves no data to clients or other nodes.
func (l *Log) MarkDiverged(reason string) {
	if l.hasDiverged() || l.failure.Err() != nil {
		return
	}
	o := &l.options
	err := datadir.UpdateIdentity(o.FS, o.Dir, l.growth.identity(), func(id *Identity) { id.Diverged = reason })
	if err != nil {
		l.failure.Fail(fmt.Errorf("record that this replica has diverged (%s): %w", reason, err))
		return
	}
	o.Logger.Error("this replica has diverged, and will be rebuilt from the other nodes", "reason", reason)
	l.failure.Fail(fmt.Errorf("%w: %s", ErrDiverged, reason))
}

// hasDiverged reports whether the replica was marked as diverged before it was opened.
func (l *Log) hasDiverged() bool { return l.options.Identity.Diverged != "" }

// voteUntilRemoved is the end of Open for a replica that has diverged. Raft runs only because a
// group of two voters needs both to remove one. The result is never nil.
func (l *Log) voteUntilRemoved(ctx context.Context) error {
	select {
	case <-l.failure.Done():
		return l.failure.Err()
	case <-ctx.Done():
		return fmt.Errorf("wait for the removal of this replica: %w", context.Cause(ctx))
	}
}
