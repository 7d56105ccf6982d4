package write

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/session/notify"
)

// Handover is an Interactive without changes and locks, in a form that can be sent to another node.
type Handover struct {
	Number  int64
	Actions []notify.Action
	Stage   Stage
}

// Stage is a Savepoint of such a transaction.
type Stage struct {
	Actions     int
	Constraints []constraint.Mode
	Triggers    map[uint32]bool
}

// IsMovable reports whether a Handover has the whole state of x.
func (x *Interactive) IsMovable() bool {
	return x.Isolation == nil && x.Locks.Mark() == 0 && x.tx.changes.IsEmpty() && !x.isLarge() && !x.Catalog().IsPrivate() &&
		!x.Revokes && len(x.Refreshes)+len(x.attached) == 0
}

// Handover returns the state of a transaction for which IsMovable holds.
func (x *Interactive) Handover() Handover {
	return Handover{Number: x.Number, Actions: x.notifications.Actions(), Stage: x.Savepoint().Stage()}
}

// TakeOver gives a new transaction of a session the state of another one.
func (x *Interactive) TakeOver(h Handover, l *call.Local) error {
	x.Number, x.modes, x.triggers.Mark = h.Number, h.Stage.Constraints, x.triggers.WithModes(h.Stage.Triggers)
	return x.AtCommit(func(all *notify.Pending) error { return all.Add(h.Actions, l.ProcessID, l.Listener) })
}

// Stage returns s for another node.
func (s Savepoint) Stage() Stage { return Stage{s.notifications, s.modes, s.triggers.Modes()} }

// SavepointAt is the inverse of Savepoint.Stage. It follows TakeOver.
func (x *Interactive) SavepointAt(stage Stage) Savepoint {
	s := x.Savepoint()
	s.notifications, s.modes, s.triggers = stage.Actions, stage.Constraints, s.triggers.WithModes(stage.Triggers)
	return s
}

// ChangedGroups returns the Raft groups whose tables x has changed, or all if it has changed definitions.
func (x *Interactive) ChangedGroups() log.GroupSet {
	if x.Catalog().IsPrivate() {
		return log.AllGroups
	}
	return x.rowGroup()
}

// HasChangedRows reports whether x may have updated or deleted rows that other sessions can use.
func (x *Interactive) HasChangedRows() bool {
	shared := func(id log.TableID) bool { return id >= catalog.FirstUserTable && !catalog.IsTemporaryID(id) }
	if x.isLarge() {
		return slices.ContainsFunc(x.tx.changes.Tables(), shared)
	}
	return slices.ContainsFunc(x.tx.changes.Batch.Mutations, func(m mutation.Mutation) bool {
		return shared(m.Partition.Table) && (m.Op == mutation.Patch || m.Op == mutation.Upsert || m.Op == mutation.Remove)
	})
}

// CommitGroups returns the Raft groups in which Commit may store its idempotency key.
func (x *Interactive) CommitGroups() log.GroupSet {
	if x.Catalog().IsPrivate() || x.notifications.Size() > 0 {
		return x.rowGroup() | log.CatalogGroup
	}
	return x.rowGroup()
}

func (x *Interactive) rowGroup() (s log.GroupSet) {
	if x.tx.changes.IsEmpty() {
		return 0
	}
	for _, id := range x.tx.changes.Tables() {
		s = s.With(x.engine.Log.GroupOf(log.Partition{Table: id}))
	}
	return s.With(x.engine.Log.GroupOf(x.tx.changes.Partition()))
}

// HasFollowers reports whether ctx is from WithFollowers.
func HasFollowers(ctx context.Context) bool { return ctx.Value(followedKey{}) != nil }
