package write

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/write/returning"
	"kalamlog.dev/kalam/query/write/trigger"
	"kalamlog.dev/kalam/query/write/txbudget"
	"kalamlog.dev/kalam/query/write/txlock"
)

// maxInteractiveBytes bounds the mutations of an Interactive in memory, which must fit into one log entry.
// mutationOverhead estimates what Mutation.Size omits.
const (
	maxInteractiveRows  = 250_000
	maxInteractiveBytes = 15 << 20
	mutationOverhead    = 24
)

// Interactive is a transaction whose statements return their results at once. It cannot be run
// again, so it locks what it changes. It is not safe for concurrent use.
type Interactive struct {
	Revokes   bool         // a statement may have withdrawn privileges, so Writer.Revoke must follow Commit
	RevokesIn log.GroupSet // likewise for the writes to some Raft groups

	Locks     txlock.Set
	Isolation *isolation.Transaction // nil at READ COMMITTED

	Number int64 // the result of txid_current, or 0 before its first call

	Refreshes []Refresh // in the order of their statements

	notifications notify.Pending
	attached      []mutation.Mutation // see Attach

	engine  *Engine
	tx      *Transaction
	demoted bool           // see isDemoted
	rights  *rights.Rights // the committed ones when the catalog was locked, or at a later statement

	roles  []identity.Caller // see ActAs
	modes  []constraint.Mode // of SET CONSTRAINTS
	wholes int               // the statements so far that have had a call.Whole.Hold

	contested log.TableID // in which a large statement has met a newer row, and that it may lock; see InSnapshot

	triggers trigger.State
	reply    *reply // nil unless the transaction is one write with triggers

	account        *txbudget.Account
	savepointBytes int

	progress *call.Progress // of the current statement
	rows     int64          // the count with which a repetition of its only statement is answered
}

// Refresh records what a statement saw when it created or refreshed a view with manual refresh.
type Refresh struct {
	View    log.TableID
	Now     int64
	Sources map[log.TableID]int // the number of the transaction's changes to each
	Digest  uint64              // of the result, or 0 if that is unknown
}

// Begin starts a transaction. The caller must end it with Commit or Rollback.
func (e *Engine) Begin(ctx context.Context, c *call.Call) (*Interactive, error) {
	if err := e.Writer.Require(ctx, feature.Transactions, "a transaction with locks"); err != nil {
		return nil, err
	}
	x := &Interactive{engine: e, tx: e.begin(Script{Call: c})}
	x.tx.interactive = x
	x.Locks = txlock.New(txlock.Transaction{
		Materializer: e.Materializer, Policies: e.Policies, Changes: x.tx.changes, Caller: &x.tx.caller, Actor: x.tx.actor,
		Compact: e.Writer.Has(feature.Conversions),
	})
	x.account, x.triggers.Disk = e.Budget.Open(&c.Caller), e.Disk
	x.account.UserLimit, x.progress = c.UserMemory, c.Progress
	if e.canSpill() {
		x.tx.changes.Limit(cmp.Or(e.SpillRows, math.MaxInt32))
	}
	x.tx.changes.Admit(x.Locks.Admit)
	return x, nil
}

// RevokedGroups returns the groups for which Writer.RevokeIn must follow Commit.
func (x *Interactive) RevokedGroups() log.GroupSet {
	if x.Revokes {
		return log.AllGroups
	}
	return x.RevokesIn
}

// Terms returns the terms of the next statement.
func (x *Interactive) Terms(c *call.Call) Terms {
	now := x.tx.state.Catalog().Rights() // before the check, so that the next one sees a concurrent revocation
	user := &c.Caller
	if x.isOtherRole(c) { // a change of role is no demotion
		user = &x.tx.caller
	}
	x.demoted = !x.tx.changes.IsEmpty() && x.isDemoted(user, x.Catalog().IsPrivate())
	x.rights, x.account.UserLimit = now, c.UserMemory
	x.tx.caller, x.tx.catchUp, x.progress = *user, c.CatchUp, c.Progress
	x.tx.caller.Behalf = identity.Behalf{}
	return Terms{Transaction: x.tx}
}

// isDemoted reports whether the caller has lost an attribute that an earlier statement may have used.
// Changes of definitions have no permits, so they also depend on its roles and on what it owns.
func (x *Interactive) isDemoted(caller *identity.Caller, defines bool) bool {
	if x.demoted || x.tx.caller.Outranks(*caller) {
		return true
	}
	disowned := func(c *identity.Caller) bool {
		return defines && !c.Admin && x.rights != nil && x.tx.state.Catalog().Rights().Withdraws(x.rights, c, identity.Own)
	}
	for i := range x.roles {
		if role := &x.roles[i]; disowned(role) || x.engine.Policies.Confirm(role) != nil {
			return true
		}
	}
	return disowned(caller)
}

// isOtherRole reports whether a statement has assumed a role, or is part of an EXECUTE AS USER within
// the transaction.
func (x *Interactive) isOtherRole(c *call.Call) bool {
	return c.Caller.Login.Assumed() || c.Actor != nil && c.Caller.Name != x.tx.caller.Name
}

// ActAs makes the commit depend on the role of a statement, if that is not the transaction's. x may be nil.
func (x *Interactive) ActAs(c *call.Call) {
	if x == nil || !x.isOtherRole(c) {
		return
	}
	role := c.Caller
	role.Login.Settings, role.Behalf = nil, identity.Behalf{}
	if !slices.Contains(x.roles, role) {
		x.roles = append(x.roles, role)
	}
}

// Interactive returns the transaction of a statement if it is interactive, else nil.
func (t Terms) Interactive() *Interactive {
	if t.Transaction == nil {
		return nil
	}
	return t.Transaction.interactive
}

// add evaluates the mutations of a statement under their locks, and sends its result.
func (x *Interactive) add(ctx context.Context, s *statement, t *catalog.Table, b *proposal, ret *returning.Clause, searched bool) error {
	if err := cmp.Or(ret.CheckUncommitted(), checkReadersStarted(x.Catalog(), t, b)); err != nil {
		return err
	}
	from, mutations := len(x.tx.changes.Batch.Mutations), b.Mutations
	fits, err := x.inMemory(ctx, len(mutations), sizeOf(mutations), func() error {
		s.markEnd(ctx, t, b)
		return x.lockAndEvaluate(ctx, s, t, b, ret, searched)
	})
	if err != nil {
		return err
	}
	if !fits {
		b.Mutations = mutations
		return s.writeLarge(ctx, t, b, ret, searched)
	}
	x.permit(s.permit)
	return x.answer(ctx, s, heldResult{table: t, returning: ret, from: from, to: from + len(b.Mutations), silent: b.silent})
}

// Requires makes Commit fail if the caller loses one of the privileges in a on t.
func (x *Interactive) Requires(t *catalog.Table, a identity.Access) {
	x.permit(x.engine.Policies.Permit(x.Catalog(), x.tx.caller, t, a))
}

// permit makes the commit depend on p, which may be nil.
func (x *Interactive) permit(p *policy.Permit) {
	const recent = 32
	if p != nil && !slices.ContainsFunc(x.tx.permits[max(0, len(x.tx.permits)-recent):], p.Equal) {
		x.tx.permits = append(x.tx.permits, p)
	}
}

// lockAndEvaluate adds the mutations of b to a transaction in memory.
func (x *Interactive) lockAndEvaluate(ctx context.Context, s *statement, t *catalog.Table, b *proposal, ret *returning.Clause, searched bool) error {
	from := len(x.tx.changes.Batch.Mutations)
	claims := []lock.Claim{lock.OnTable(t.ID, lock.KeyShare)}
	for i := 0; searched && i < len(b.Mutations); i++ { // all at once, or the search might never win
		if c, ok := materializer.RowClaim(t, b.Mutations[i].Op, b.Mutations[i].Address()); ok {
			claims = append(claims, c)
		}
	}
	defer x.Locks.EndEvaluation()
	before, err := x.Catalog(), txlock.ErrUnlocked
	for ; errors.Is(err, txlock.ErrUnlocked); claims = x.Locks.Needed {
		if err := x.Locks.LockEvaluation(ctx, t, b.Mutations, claims); err != nil {
			return err
		}
		if s.permit.Outdated() || x.Catalog().Outdates(before, t) {
			return restart.ErrCatalogChanged
		}
		if x.tx.changes.AdoptKeys() != nil {
			return materializer.ErrDefinitionsChanged // the cause is an earlier statement
		}
		err = s.Materializer.RetryAfterCommit(ctx, func() error { return x.evaluate(ctx, s, *b, ret != nil, searched) })
	}
	if err != nil {
		if refusal, ok := errors.AsType[*rejection.Refusal](err); ok {
			refusal.Mutation -= from
		}
		return rejection.Redact(s.Catalog(s.Materializer), s.Caller, &b.Batch, s.policies().Hide(ctx, s.Caller, &b.Batch, err))
	}
	return nil
}

// evaluate adds the mutations of b, which it does not modify, or nothing if it fails.
func (x *Interactive) evaluate(ctx context.Context, s *statement, b proposal, returns, searched bool) error {
	if err := x.checkTriggers(s, b.Mutations); err != nil {
		return err
	}
	if err := s.Materializer.CheckOwners(ctx, x.Catalog(), b.Mutations); err != nil {
		if refusal, ok := errors.AsType[*rejection.Refusal](err); ok && b.chunk == nil {
			refusal.Mutation += len(x.tx.changes.Batch.Mutations)
		}
		return err
	}
	defer x.detectConflicts(s)()
	asked := b.Mutations
	b.Mutations = slices.Clone(asked)
	if err := x.tx.guard(ctx, s, &b, returns, searched); err != nil {
		return err
	}
	if b.chunk != nil {
		if err := x.lockPinned(ctx, asked, b.Mutations); err != nil {
			return err
		}
		return x.writeChunk(ctx, b.chunk, b.Mutations)
	}
	if err := x.tx.changes.Evaluate(b.Mutations); err != nil {
		return err
	}
	return x.count(b.Mutations...)
}

// count adds mutations to the size of the transaction.
func (x *Interactive) count(mutations ...mutation.Mutation) error {
	x.tx.written += sizeOf(mutations) + len(mutations)*mutationOverhead
	p, err := x.tx.changes.Preview()
	if n := len(p.Changes()); !x.isLarge() && (x.tx.written > maxInteractiveBytes || n > maxInteractiveRows || x.engine.exceedsSpillRows(n)) {
		return errOversized
	}
	return cmp.Or(err, x.account.Reserve(x.memory()))
}

func (x *Interactive) answer(ctx context.Context, s *statement, r heldResult) (err error) {
	if x.tx.preview, err = x.tx.changes.Preview(); err != nil {
		return err
	}
	w := &writing{statement: s, table: r.table, returning: r.returning, sum: result.Summary{Batches: 1}}
	if err := x.tx.changed(ctx, r, w); err != nil {
		return err
	}
	return w.end(ctx)
}

// Savepoint is a state of an Interactive. The zero value is its beginning.
type Savepoint struct {
	changes                 access.Mark
	locks, permits, written int
	notifications           int
	refreshes               int
	triggers                trigger.Mark
	modes                   []constraint.Mode
}

// Savepoint returns the current state.
func (x *Interactive) Savepoint() Savepoint {
	return Savepoint{
		changes: x.tx.changes.Mark(), locks: x.Locks.Mark(), permits: len(x.tx.permits), written: x.tx.written, modes: x.modes,
		notifications: x.notifications.Len(), triggers: x.triggers.Mark, refreshes: len(x.Refreshes),
	}
}

// RollbackTo undoes the changes and releases the locks that followed a savepoint.
func (x *Interactive) RollbackTo(ctx context.Context, s Savepoint) error {
	x.tx.permits, x.tx.written, x.tx.preview = x.tx.permits[:s.permits], s.written, nil
	defer x.EndStatement()
	x.modes, x.triggers.Mark = s.modes, s.triggers
	x.notifications.Truncate(s.notifications)
	x.Refreshes = x.Refreshes[:s.refreshes]
	x.Locks.Relies = x.Locks.Relies && s.locks > 0
	x.Locks.ReleaseFrom(ctx, s.locks)
	if err := x.tx.changes.Truncate(s.changes); err != nil {
		return errOvertaken.Because(err)
	}
	return nil
}

// Rollback releases the locks and the memory. It does nothing after Commit.
func (x *Interactive) Rollback(ctx context.Context) {
	x.account.Set(0)
	x.tx.changes.Close()
	x.triggers.Close()
	x.Locks.Release(ctx)
}
