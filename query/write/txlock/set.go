// Package txlock decides which locks an interactive transaction takes, and waits for them.
package txlock

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
)

// Transaction is what a Set needs to know of its holder.
type Transaction struct {
	Materializer  *materializer.Materializer
	Policies      *policy.Engine
	Changes       *access.Pending
	Caller, Actor *identity.Caller // see policy.Engine.Confirm
	Compact       bool             // the cluster has compact locks; otherwise a transaction on disk locks tables
}

// Set has the locks of a transaction. It is not safe for concurrent use.
type Set struct {
	*lock.Owner
	Needed []lock.Claim // what the last evaluation has lacked
	Relies bool         // the transaction has locked rows without changing them

	tx          Transaction
	awaited     map[lock.Claim]bool // the existing rows that the current statement has waited for
	epoch       string              // see ExpectEpoch
	parentLocks map[log.TableID]int // see lockParent
	round       round
}

// New returns a Set without locks.
func New(tx Transaction) Set {
	owner := tx.Materializer.Locks().NewOwner(tx.Caller.Name, lock.Transaction)
	owner.Admin = tx.Caller.Admin
	return Set{Owner: owner, tx: tx}
}

// ErrUnlocked stops an evaluation that needs more locks.
var ErrUnlocked = errors.New("write: locks are missing")

// Admit is the argument of access.Pending.Admit. It sets Needed.
func (s *Set) Admit(claims []lock.Claim) error {
	if s.Needed = slices.DeleteFunc(s.Missing(claims), func(c lock.Claim) bool { return s.awaited[c] }); len(s.Needed) > 0 {
		return ErrUnlocked
	}
	return nil
}

// Lock waits for locks. It fails if the caller was signed out meanwhile.
func (s *Set) Lock(ctx context.Context, claims ...lock.Claim) error {
	var tables []lock.Claim
	for _, c := range claims {
		if c == lock.OnTable(c.Partition.Table, c.Mode) && !s.Holds(c) {
			tables = append(tables, c)
		}
	}
	if err := s.Acquire(ctx, claims...); err != nil {
		return err
	}
	if err := s.tx.Materializer.AwaitFormerHolders(ctx, tables); err != nil { // a failover has released their locks
		return err
	}
	return s.tx.Policies.Confirm(s.tx.Caller, s.tx.Actor)
}

// LockEvaluation takes claims for the evaluation of mutations. It only waits for the rows and values that
// it leaves unchanged, which Admit then accepts until EndEvaluation.
func (s *Set) LockEvaluation(ctx context.Context, t *catalog.Table, mutations []mutation.Mutation, claims []lock.Claim) error {
	if s.awaited == nil {
		s.awaited = map[lock.Claim]bool{}
		for i := range mutations {
			if m := &mutations[i]; m.Op == mutation.Insert && m.Miss == mutation.Skip {
				s.awaited[lock.Claim{Address: m.Address(), Mode: lock.KeyShare}] = false
			}
		}
	}
	var kept, passing []lock.Claim
	for _, c := range claims {
		if _, ok := s.awaited[c]; ok || c.Mode == lock.Share && c.Key != "" {
			s.awaited[c], passing = true, append(passing, c)
		} else {
			kept = append(kept, c)
		}
	}
	if err := s.Lock(ctx, kept...); err != nil || len(passing) == 0 {
		return err
	}
	return s.Await(ctx, t, passing)
}

// EndEvaluation follows the last call of LockEvaluation for some mutations.
func (s *Set) EndEvaluation() { s.awaited = nil }

// Await waits for locks in a table, and releases them again.
func (s *Set) Await(ctx context.Context, t *catalog.Table, claims []lock.Claim) error {
	if err := s.Lock(ctx, lock.OnTable(t.ID, lock.KeyShare)); err != nil {
		return err
	}
	defer s.ReleaseFrom(ctx, s.Mark())
	return s.Lock(ctx, claims...)
}

// Blocked returns a context whose waits for locks also block the transaction.
func (s *Set) Blocked(ctx context.Context) context.Context {
	return lock.WithPartner(ctx, s.ID())
}

// ExpectEpoch makes the commit fail if the advisory locks that were confirmed with an epoch may have been lost.
func (s *Set) ExpectEpoch(epoch string) { s.epoch = epoch }

// Checks confirms the locks on which a commit to a group relies. It returns the mutations that reject the
// commit if they are lost afterwards.
func (s *Set) Checks(ctx context.Context, to log.GroupID) ([]mutation.Mutation, error) {
	var e lock.Expectation
	err := s.tx.Materializer.Locks().ExpectAdvisory(ctx, s.epoch, to, &e)
	if err == nil && s.Relies {
		err = s.ConfirmCommit(ctx, to, &e)
	}
	if err != nil {
		return nil, err
	}
	return e.Checks(s.tx.Materializer.Catalog(), to)
}

// LockTable locks t. The error is restart.ErrCatalogChanged if t was altered or dropped during the wait.
func (s *Set) LockTable(ctx context.Context, t *catalog.Table, mode lock.Mode, nowait bool) error {
	claim, take := lock.OnTable(t.ID, mode), s.Acquire
	if nowait {
		take = s.Try
	}
	if err := take(ctx, claim); err != nil {
		return err
	}
	if !s.Holds(claim) {
		return problem.New(problem.LockNotAvailable, "could not obtain lock on relation %q", t.Name)
	}
	if s.Relies = true; s.tx.Changes.Catalog().TableByID(t.ID) != t {
		return restart.ErrCatalogChanged
	}
	return nil
}

// LockForUse takes the lock on a table that a transaction on disk needs to use it.
func (s *Set) LockForUse(ctx context.Context, id log.TableID, use materializer.Use) error {
	t := s.tx.Changes.Catalog().TableByID(id)
	if t == nil || t.IsNew() || id < catalog.FirstUserTable {
		return nil
	}
	s.Relies = true
	mode := lock.Bulk
	switch use {
	case materializer.UseParent:
		return s.Lock(ctx, lock.OnTable(id, lock.Reference), lock.KeepingKeys(id))
	case materializer.UseReference:
		return s.Lock(ctx, lock.OnTable(id, lock.Reference))
	case materializer.UseSettled:
		return s.Lock(ctx, lock.OnTable(id, lock.KeyShare))
	case materializer.UseRemoval:
		mode = lock.Update
	case materializer.UseWrite, materializer.UseChildren, constraint.UseBuild:
	}
	if s.Shares(t) {
		mode = lock.Share
	}
	return s.Lock(ctx, lock.OnTable(id, mode))
}

// maxParentLocks is the number of referenced rows of a table that a large transaction locks one by one
// if it has no compact locks.
const maxParentLocks = 1024

// lockParent implements materializer.Chunk.LockParent.
func (s *Set) lockParent(ctx context.Context, c lock.Claim) (bool, error) {
	id := c.Partition.Table
	all := lock.KeepingKeys(id)
	isNew := !s.Holds(lock.OnTable(id, lock.Reference)) // see LockForUse
	if isNew || s.Holds(all) || s.Holds(c) || s.Holds(lock.OnTable(id, lock.Bulk)) {
		return false, nil
	}
	if s.parentLocks == nil {
		s.parentLocks = map[log.TableID]int{}
	}
	if s.parentLocks[id]++; s.parentLocks[id] <= maxParentLocks {
		if err := s.Lock(ctx, c); !problem.HasReason(err, problem.Oversized) {
			return true, err
		}
	}
	return true, s.Lock(ctx, all)
}

// LockForRemoval locks t, and if possible the tables that reference it, which are otherwise locked later.
// It does nothing if the transaction shares t.
func (s *Set) LockForRemoval(ctx context.Context, t *catalog.Table) error {
	if s.Shares(t) {
		return nil
	}
	claims := []lock.Claim{lock.OnTable(t.ID, lock.Update)}
	for _, child := range s.tx.Changes.Catalog().Referrers(t.ID) {
		if !t.IsNew() && !child.Table.IsNew() && !s.Shares(child.Table) {
			claims = append(claims, lock.OnTable(child.Table.ID, lock.Bulk))
		}
	}
	if claims = s.Missing(claims); len(claims) > 1 {
		if err := s.lockTogether(ctx, claims); err != nil {
			return err
		}
	}
	return s.LockForUse(ctx, t.ID, materializer.UseRemoval)
}

// lockTogether takes all of some table locks, or none if they stay busy. It holds none while it waits,
// because other writers take them in any order.
func (s *Set) lockTogether(ctx context.Context, tables []lock.Claim) error {
	const attempts = 4
	busy := tables
	for range attempts {
		mark := s.Mark()
		if err := s.Lock(ctx, busy[0]); err != nil {
			return err
		}
		if err := s.Try(ctx, tables...); err != nil {
			return err
		}
		if busy = s.Missing(tables); len(busy) == 0 {
			return s.tx.Materializer.AwaitFormerHolders(ctx, tables)
		}
		s.ReleaseFrom(ctx, mark)
	}
	return nil
}
