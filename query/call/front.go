package call

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/lock"
)

// AdvisoryLocks has the methods of *lock.Advisory that statements use.
type AdvisoryLocks interface {
	Active() bool
	ID() int64
	Mark() int
	Lock(ctx context.Context, c lock.Claim, o lock.AdvisoryOptions) (bool, error)
	Unlock(ctx context.Context, c lock.Claim) bool
	UnlockAll(ctx context.Context)
	ReleaseFrom(ctx context.Context, mark int)
	Confirm(ctx context.Context) (epoch string, err error)
}

// Front is the node that has forwarded a statement. It keeps the parts of a session that cannot move.
type Front interface {
	AdvisoryLocks
	// Signal interrupts a connection of that node, and reports whether it exists.
	Signal(caller *identity.Caller, pid int64, fatal error) (bool, error)
	// Rows returns the rows of a relation that describes the connections of that node.
	Rows(caller *identity.Caller, relation string) []map[string]string
}

// Locks returns the advisory locks of the session, on whichever node they are.
func (l *Local) Locks() AdvisoryLocks {
	if l.Front != nil {
		return l.Front
	}
	return l.Advisory
}
