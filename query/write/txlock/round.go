package txlock

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// round is one evaluation of a statement on disk.
type round struct {
	ends   map[*catalog.Table][]log.Offset // before their first use
	added  bool                            // it has taken a row lock that the transaction lacked
	failed bool                            // a wait has failed
}

// BeginRound precedes an evaluation on disk. t, unless it is nil, is a table that the caller reads first.
func (s *Set) BeginRound(t *catalog.Table) error {
	s.round = round{ends: map[*catalog.Table][]log.Offset{}}
	return s.observe(t)
}

func (s *Set) observe(t *catalog.Table) (err error) {
	if s.round.ends != nil && t != nil && s.round.ends[t] == nil && !s.Excludes(t.ID) {
		s.round.ends[t], err = t.Ends(s.tx.Materializer.End)
	}
	return err
}

// IsDisturbed reports whether others have written a table of the round, and no wait of it has failed.
func (s *Set) IsDisturbed() bool {
	for t, then := range s.round.ends {
		if now, err := t.Ends(s.tx.Materializer.End); err != nil || !slices.Equal(then, now) {
			return !s.round.failed
		}
	}
	return false
}

// IsStale reports whether the round may have read a row before another transaction changed and released it.
func (s *Set) IsStale() bool { return s.round.added && s.IsDisturbed() }

// Excludes reports whether no other transaction can write a table.
func (s *Set) Excludes(id log.TableID) bool {
	t := s.tx.Changes.Catalog().TableByID(id)
	return t == nil || t.IsNew() || id < catalog.FirstUserTable || s.Holds(lock.OnTable(id, lock.Bulk))
}

// Shares reports whether the transaction, when it is on disk, locks the rows that it writes in t, and not
// the table. Its own new keys and a KeepingKeys lock do not allow for other writers, and the jobs of a
// queue change without locks.
func (s *Set) Shares(t *catalog.Table) bool {
	return s.tx.Compact && !t.IsNew() && !t.IsQueue() && !identity.IsTemporary(t.Namespace) &&
		!s.Holds(lock.OnTable(t.ID, lock.NoKeyUpdate)) && !s.Holds(lock.KeepingKeys(t.ID))
}

// LockWhole excludes all other writers from a table.
func (s *Set) LockWhole(ctx context.Context, id log.TableID) error {
	if s.Excludes(id) {
		return nil
	}
	s.Relies = true
	return s.Lock(ctx, lock.OnTable(id, lock.Bulk))
}

// LockRows is Lock for a transaction on disk. It modifies claims.
func (s *Set) LockRows(ctx context.Context, claims []lock.Claim) (err error) {
	defer func() { s.round.failed = s.round.failed || err != nil }()
	var tables []lock.Claim
	rows := slices.DeleteFunc(claims, func(c lock.Claim) bool {
		if c.Key != "" {
			return s.Holds(c)
		}
		if !slices.Contains(tables, c) {
			tables = append(tables, c)
		}
		return true
	})
	if tables = s.Missing(tables); len(tables) > 0 {
		s.round.added = true
		if err := s.Lock(ctx, tables...); err != nil {
			return err
		}
	}
	added, err := s.AcquireCompact(ctx, rows)
	if err != nil || !added {
		return err
	}
	s.round.added, s.Relies = true, true
	return s.tx.Policies.Confirm(s.tx.Caller, s.tx.Actor)
}

// LockMutations locks the rows of some mutations of t, which a transaction on disk has locked for writing.
func (s *Set) LockMutations(ctx context.Context, t *catalog.Table, mutations []mutation.Mutation) error {
	if s.Excludes(t.ID) {
		return nil
	}
	claims := make([]lock.Claim, 0, len(mutations))
	for i := range mutations {
		if c, ok := materializer.RowClaim(t, mutations[i].Op, mutations[i].Address()); ok && c.Key != "" {
			claims = append(claims, c)
		}
	}
	return s.LockRows(ctx, claims)
}

// Chunk returns a chunk without mutations that takes the locks of the transaction.
func (s *Set) Chunk(ctx context.Context) materializer.Chunk {
	c := materializer.Chunk{Lock: func(id log.TableID, use materializer.Use) error {
		if err := s.LockForUse(ctx, id, use); err != nil {
			s.round.failed = true
			return err
		}
		return s.observe(s.tx.Changes.Catalog().TableByID(id))
	}}
	if s.tx.Compact {
		c.Rows = rowLocker{s, func(claims []lock.Claim) error { return s.LockRows(ctx, claims) }}
	} else {
		c.LockParent = func(parent lock.Claim) (bool, error) { return s.lockParent(ctx, parent) }
	}
	return c
}

// rowLocker implements materializer.RowLocker.
type rowLocker struct {
	*Set
	lock func([]lock.Claim) error
}

func (l rowLocker) LockRows(claims []lock.Claim) error { return l.lock(claims) }
