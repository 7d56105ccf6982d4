package policy

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// Guarded is a batch that does what the policies allow, whatever others write before it is applied:
// its mutations expect the rows that were looked at.
type Guarded struct {
	Mutations []mutation.Mutation
	pinned    []bool // mutations that expect more than the caller did
}

// Pinned reports whether the mutation at a place expects the row that was looked at. If it is refused
// the row has changed, and the batch is to be guarded again.
func (g *Guarded) Pinned(place int) bool { return g != nil && place < len(g.pinned) && g.pinned[place] }

// Lost reports whether a batch was refused only because a row has changed since it was guarded.
func (g *Guarded) Lost(err error) bool {
	refusal, ok := errors.AsType[*rejection.Refusal](err)
	return ok && g.Pinned(refusal.Mutation) && (problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey) || problem.Is(err, problem.KeyNotFound))
}

// Kind tells Guard what it cannot see in a batch.
type Kind struct {
	Reads bool // the statement reads the new rows, so the policies for SELECT must show them

	// CatchUp is that of the request. Guard waits for it before it reads any table.
	CatchUp *log.CatchUp

	Frozen *Frozen // if the batch is one of several of a statement
}

// Frozen holds the policies of a table as they were bound when a statement began, so that the same
// apply to all its batches.
type Frozen struct {
	table  log.TableID
	bounds bounds
}

// Freeze binds the policies of t for all batches of a statement in a transaction.
func (e *Engine) Freeze(ctx context.Context, caller identity.Caller, t *catalog.Table, kind Kind, now int64) *Frozen {
	if !authorize.For(e.newestCatalog(), caller).HasPoliciesFor(t) {
		return nil
	}
	g := &guard{Engine: e, ctx: ctx, caller: caller, kind: kind, now: now, tables: map[*catalog.Table]*bounds{}}
	for _, bind := range []func(*catalog.Table) (*Bound, error){g.inserts, g.updates, g.removes} {
		_, _ = bind(t) // Guard reports the errors of those that the statement needs
	}
	return &Frozen{t.ID, *g.boundsOf(t)}
}

// Guard returns the mutations of a batch as the policies allow them. Rows that the caller does not
// see are not there for UPDATE and DELETE. The result is nil if the caller is not subject to
// policies. now is the time of the statement and its new rows, in microseconds.
//
// The error is a *problem.Error Forbidden if a new row violates the policies, or what the batch is
// refused for anyway.
func (e *Engine) Guard(ctx context.Context, caller identity.Caller, b *mutation.Batch, kind Kind, now int64) (*Guarded, error) {
	limited, reads := limitedIn(e.newestCatalog(), caller, b.Mutations)
	if !limited {
		return nil, nil //nolint:nilnil // nothing to guard is not an error
	}
	if kind.CatchUp.Needed() && (reads || e.insertsRead(ctx, caller, b, kind, now)) {
		if err := kind.CatchUp.Wait(ctx); err != nil {
			return nil, err
		}
	}
	if err := e.awaitCommits(ctx, b); err != nil {
		return nil, err
	}
	var out *Guarded
	var refused error
	err := Repeat(ctx, func() bool {
		g := &guard{Engine: e, ctx: ctx, caller: caller, kind: kind, now: now, tables: map[*catalog.Table]*bounds{}}
		catalog := e.newestCatalog()
		out, refused = g.run(catalog, b, reads)
		if errors.Is(refused, row.ErrDamaged) && catalog != e.newestCatalog() {
			return false // a row may have a schema version that catalog lacks
		}
		if e.changes != nil { // checked when the transaction ends
			e.relyOn(g.sets)
			return true
		}
		return e.Valid(ctx, g.sets)
	})
	if err != nil {
		return nil, err
	}
	return out, refused
}

// run is the work of Guard once it is known that policies apply.
func (g *guard) run(catalog *catalog.Catalog, b *mutation.Batch, reads bool) (*Guarded, error) {
	g.out = &Guarded{Mutations: b.Mutations}
	if reads { // else none is changed
		g.out.Mutations, g.out.pinned = slices.Clone(g.out.Mutations), make([]bool, len(b.Mutations))
		g.filters = make([]rowFilter, len(b.Mutations))
	}
	for i := range g.out.Mutations {
		if err := g.propose(catalog, i); err != nil {
			return nil, err
		}
	}
	if !reads {
		return g.out, nil
	}
	if err := g.changes.Settle(); err != nil {
		return nil, err
	}
	tried := *b
	tried.Mutations = g.out.Mutations
	p, err := g.preview(&tried)
	if err != nil {
		return nil, g.Hide(g.ctx, g.caller, &tried, err)
	}
	return g.out, g.settle(catalog, b, p)
}

// limitedIn reports whether the caller is subject to policies of the tables that mutations change, and
// whether what these do depends on the rows that are there.
func limitedIn(c *catalog.Catalog, caller identity.Caller, ms []mutation.Mutation) (limited, reads bool) {
	var table log.TableID
	applies := false
	for i := range ms {
		m := &ms[i]
		if i == 0 || m.Partition.Table != table {
			table = m.Partition.Table
			t := c.TableByID(table)
			applies = t != nil && authorize.For(c, caller).HasPoliciesFor(t)
		}
		limited = limited || applies
		reads = reads || applies && m.Op != mutation.EndStatement && (m.Op != mutation.Insert || m.Miss == mutation.Skip)
	}
	return limited, reads
}

// insertsRead reports whether the policies for a batch of plain inserts have subqueries, or fail,
// which a subquery may have caused.
func (e *Engine) insertsRead(ctx context.Context, caller identity.Caller, b *mutation.Batch, kind Kind, now int64) bool {
	g := &guard{Engine: e.In(nil), ctx: ctx, caller: caller, kind: kind, now: now, tables: map[*catalog.Table]*bounds{}}
	catalog := e.newestCatalog()
	for i := range b.Mutations {
		if t := catalog.TableByID(b.Mutations[i].Partition.Table); t != nil {
			if _, err := g.boundFor(t, &b.Mutations[i]); err != nil || len(g.sets) > 0 {
				return true
			}
		}
	}
	return false
}

// guard is the work of one Guard.
type guard struct {
	*Engine
	ctx     context.Context //nolint:containedctx // a guard lives as long as its call
	caller  identity.Caller
	kind    Kind
	now     int64
	tables  map[*catalog.Table]*bounds
	out     *Guarded
	sets    []Set       // of all bounds
	filters []rowFilter // one for each mutation
}

// rowFilter decides whether the row of a mutation exists for the caller. The zero value accepts all.
type rowFilter struct {
	table *catalog.Table
	bound *Bound
}

// bounds are what the policies of a table leave for each kind of change. Those that nothing has asked
// for yet are nil.
type bounds struct{ insert, update, remove, seen *Bound }

func (b *bounds) limited() bool {
	return slices.ContainsFunc([]*Bound{b.insert, b.update, b.remove}, func(b *Bound) bool { return b != nil && b.Limited })
}

func (g *guard) boundsOf(t *catalog.Table) *bounds {
	b := g.tables[t]
	if b == nil {
		b = new(bounds)
		if f := g.kind.Frozen; f != nil && f.table == t.ID {
			*b = f.bounds
		}
		g.tables[t] = b
	}
	return b
}

func (g *guard) inserts(t *catalog.Table) (*Bound, error) {
	a := identity.Insert
	if g.kind.Reads {
		a |= identity.Select
	}
	return g.bound(&g.boundsOf(t).insert, t, a)
}

func (g *guard) updates(t *catalog.Table) (*Bound, error) {
	return g.bound(&g.boundsOf(t).update, t, identity.Update|identity.Select)
}

func (g *guard) removes(t *catalog.Table) (*Bound, error) {
	return g.bound(&g.boundsOf(t).remove, t, identity.Delete|identity.Select)
}

// boundFor returns the policies for the kind of change that m is.
func (g *guard) boundFor(t *catalog.Table, m *mutation.Mutation) (*Bound, error) {
	switch {
	case m.Moved || m.Op == mutation.Patch:
		return g.updates(t)
	case m.Op == mutation.Remove:
		return g.removes(t)
	}
	return g.inserts(t)
}

// bound works out what the policies leave for a right, once.
func (g *guard) bound(known **Bound, t *catalog.Table, a identity.Access) (*Bound, error) {
	if *known != nil {
		return *known, nil
	}
	b, err := g.For(g.ctx, g.caller, t, a, g.now)
	if err != nil {
		return nil, err
	}
	*known, g.sets = &b, append(g.sets, b.Sets...)
	return *known, nil
}

// propose checks the row that a mutation brings, and makes rows that the caller does not see be no
// match for it. They are left out before anything else is evaluated over them: an error would tell
// what is in them.
func (g *guard) propose(c *catalog.Catalog, place int) error {
	m := &g.out.Mutations[place]
	t := c.TableByID(m.Partition.Table)
	if t == nil {
		return nil
	}
	switch m.Op {
	case mutation.Insert, mutation.Upsert:
		b, err := g.boundFor(t, m)
		if err != nil || !b.Limited {
			return err
		}
		row, err := t.DecodeRow(m.Row)
		if err != nil {
			return err
		}
		if ok, err := b.Admits(&row); !ok {
			return cmp.Or(err, violation(t))
		}
		if m.Op == mutation.Upsert && m.Version >= 0 { // a hidden row has no version to guess
			seen, err := g.bound(&g.boundsOf(t).seen, t, identity.Select)
			if err != nil {
				return err
			}
			if seen.Limited {
				g.filter(place, t, seen)
			}
		}
	case mutation.Patch, mutation.Remove:
		b, err := g.boundFor(t, m)
		if err != nil || !b.Limited {
			return err
		}
		g.filter(place, t, b)
	default:
	}
	return nil
}

// filter makes the preview of a mutation match only a row that b shows. settle then pins the
// mutation to that row, or disables it.
func (g *guard) filter(place int, t *catalog.Table, b *Bound) {
	g.filters[place] = rowFilter{t, b}
	if m := &g.out.Mutations[place]; m.Where == nil { // the preview asks only before a condition
		m.Where = truth(true)
	}
}

// isVisible implements materializer.Preview.Visible.
func (g *guard) isVisible(place int, raw []byte) (bool, error) {
	f := g.filters[place]
	if f.bound == nil {
		return true, nil
	}
	row, err := f.table.DecodeRow(raw)
	if err := cmp.Or(err, g.ctx.Err()); err != nil {
		return false, err
	}
	return f.bound.Evaluate(&row)
}

func violation(t *catalog.Table) error {
	return problem.New(problem.Forbidden, "new row violates row-level security policy for table %q", t.Name)
}

// settle looks at what the mutations would do now, and makes them do that or be refused.
func (g *guard) settle(c *catalog.Catalog, b *mutation.Batch, p *materializer.Preview) error {
	touched := map[mutation.Address]bool{}
	for i, a := range p.Applied {
		m := &b.Mutations[i]
		if m.Op == mutation.Arbitrate {
			p.PinOutcome(g.out.Mutations, i)
			g.out.pinned[i] = true
		}
		id := g.out.Mutations[i].Address()
		again := touched[id] || g.changes.Changed(id)
		touched[id] = touched[id] || a.Done
		t := c.TableByID(m.Partition.Table)
		if t == nil || t.Kind == catalog.Stream || !g.boundsOf(t).limited() {
			continue
		}
		var err error
		if a.Done {
			err = g.done(t, i, m, *p.Change(i), again)
		} else {
			err = g.skipped(t, i, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// done pins a mutation to the row that it would change. again says that the batch or its
// transaction has made that row, which is then the same when it is applied.
func (g *guard) done(t *catalog.Table, place int, asked *mutation.Mutation, change row.Change, again bool) error {
	m := &g.out.Mutations[place]
	if change.Op != row.Deleted && change.HasPrevious {
		if err := g.updated(t, asked, &change); err != nil {
			return err
		}
	}
	m.Where = asked.Where
	switch {
	case again:
	case change.HasPrevious:
		m.Version, m.Miss, m.Where, g.out.pinned[place] = int64(change.Previous), mutation.Refuse, nil, true
	case m.Op == mutation.Upsert, m.Op == mutation.Insert && m.Miss == mutation.Skip && g.replaces(place):
		m.Op, m.Miss, g.out.pinned[place] = mutation.Insert, mutation.Refuse, true
	}
	return nil
}

// updated refuses the change of an existing row that the policies do not allow.
func (g *guard) updated(t *catalog.Table, asked *mutation.Mutation, change *row.Change) error {
	b, err := g.updates(t)
	if err != nil {
		return err
	}
	row, err := t.DecodeRow(change.New)
	if err != nil {
		return err
	}
	if ok, err := b.Admits(&row); !ok {
		return cmp.Or(err, violation(t))
	}
	if asked.Op != mutation.Upsert {
		return nil
	}
	old, err := t.DecodeRow(change.Old)
	if err != nil {
		return err
	}
	if ok, err := b.Shows(&old); !ok {
		return cmp.Or(err, hiddenRow(t))
	}
	return nil
}

// replaces reports whether the mutation before is the other half of an ON CONFLICT DO UPDATE: the
// change of the row, if there is one.
func (g *guard) replaces(place int) bool {
	if place == 0 {
		return false
	}
	before, m := &g.out.Mutations[place-1], &g.out.Mutations[place]
	return before.Op == mutation.Patch && before.Partition == m.Partition && slices.Equal(before.Key, m.Key)
}

// skipped keeps a mutation that does nothing now from doing something later. A row that the caller
// does not see can neither be changed nor inserted by ON CONFLICT DO UPDATE.
func (g *guard) skipped(t *catalog.Table, place int, p *materializer.Preview) error {
	m := &g.out.Mutations[place]
	switch m.Op {
	case mutation.Patch, mutation.Remove:
		m.Where, m.Version, m.Miss = truth(false), mutation.AnyVersion, mutation.Skip
		if m.Op == mutation.Patch {
			m.Set = nil
		}
	case mutation.Upsert:
		if g.filters[place].bound != nil {
			m.Where = truth(false)
		}
	case mutation.Insert:
		if !g.replaces(place) || p.Applied[place-1].Done {
			return nil
		}
		row, changed, err := p.Row(t, m.Partition.ID, m.Key)
		if !changed && err == nil {
			row, _, err = g.state.Row(t, m.Partition.ID, m.Key)
		}
		if problem.Is(err, problem.KeyNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		b, err := g.updates(t)
		if err != nil {
			return err
		}
		if ok, err := b.Shows(&row.Row); !ok {
			return cmp.Or(err, hiddenRow(t))
		}
	default:
	}
	return nil
}

func hiddenRow(t *catalog.Table) error {
	return problem.New(problem.Forbidden, "new row violates row-level security policy (USING expression) for table %q", t.Name)
}

// Hide removes from the error of a refused batch what it tells about a row that the caller does not
// see: that row is not there, except for the key, which cannot be taken.
func (e *Engine) Hide(ctx context.Context, caller identity.Caller, b *mutation.Batch, err error) error {
	refusal, ok := errors.AsType[*rejection.Refusal](err)
	about := problem.Is(err, problem.DuplicateKey) || problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.KeyNotFound)
	if !ok || !about || refusal.Version == problem.NoVersion || refusal.Mutation >= len(b.Mutations) {
		return err
	}
	m := &b.Mutations[refusal.Mutation]
	t := e.newestCatalog().TableByID(m.Partition.Table)
	if t == nil || !authorize.For(e.newestCatalog(), caller).HasPoliciesFor(t) || t.Kind == catalog.Events && m.Op == mutation.Insert { // see Redact
		return err
	}
	seen, failed := e.For(ctx, caller, t, identity.Select, Present)
	if failed != nil {
		return failed
	}
	row, _, failed := e.state.Row(t, m.Partition.ID, m.Key)
	if failed != nil {
		return err
	}
	if shown, failed := seen.Shows(&row.Row); shown || failed != nil {
		return cmp.Or(failed, err)
	}
	return refusal.AsIfAbsent(t, m, problem.As(err))
}
