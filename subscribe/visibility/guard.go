package visibility

import (
	"context"
	"slices"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// Subscriber is the subscription of a Guard. Its methods are called from any goroutine.
type Subscriber interface {
	// Interrupt makes the subscription notice that its guard is stale.
	Interrupt()
	// Dismiss ends the subscription and notifies its client.
	Dismiss(notice *problem.Error)
}

// Guard follows the caller, the table and the policies of one subscription. It becomes stale when
// they may have changed, until Refresh. Refresh and the checks of rows belong to the subscription's
// running Next, and the other methods are safe for concurrent use.
type Guard struct {
	node        *Evaluator
	subscriber  Subscriber
	first       *catalog.Table // as resolved by the request; the query follows its name
	caller      *callers.Caller
	callerIsOwn bool // caller is not shared with other subscriptions

	table        atomic.Uint64 // ID of the current table
	state        atomic.Pointer[State]
	stale        atomic.Bool
	authorizedAt uint64                          // the general version of the catalog with which passFence last checked the caller
	authorizedBy atomic.Pointer[rights.Standing] // the newest that the subscription has taken into account
}

// NewGuard evaluates what a caller may see of t, which Table has returned from c.
func (e *Evaluator) NewGuard(ctx context.Context, c *catalog.Catalog, caller identity.Caller, t *catalog.Table, s *compiled.Statement, sub Subscriber) (*Guard, error) {
	g := &Guard{node: e, subscriber: sub, first: t}
	g.table.Store(uint64(t.ID))
	g.noteRights(c, &caller)
	vs, err := e.evaluate(ctx, caller, t, s, nil, g.alarm)
	g.state.Store(vs)
	return g, err
}

// State returns the last evaluation, or nil after Close.
func (g *Guard) State() *State { return g.state.Load() }

// Table returns the ID of the table. It changes when another table takes the name.
func (g *Guard) Table() log.TableID { return log.TableID(g.table.Load()) }

// TableName returns the qualified name by which the table was requested.
func (g *Guard) TableName() string { return g.first.QualifiedName() }

// NameIn returns the name in c of the table that g follows, or will follow after Refresh.
func (g *Guard) NameIn(c *catalog.Catalog) freshness.Name {
	if t := c.TableByID(g.Table()); t != nil && !g.isReplaced(c, t.ID) {
		return freshness.NameOf(t)
	}
	return freshness.NameOf(g.first)
}

// Caller returns the caller. It is nil before FollowCaller.
func (g *Guard) Caller() *callers.Caller { return g.caller }

// ReadBy returns the position by which the subqueries of the policies had been read.
func (g *Guard) ReadBy() log.Position {
	if vs := g.State(); vs != nil {
		return vs.readBy
	}
	return log.Position{}
}

// IsStale reports whether Refresh is due.
func (g *Guard) IsStale() bool { return g.stale.Load() }

// MarkStale makes Refresh due, without interrupting the subscription.
func (g *Guard) MarkStale() { g.stale.Store(true) }

// alarm makes the subscription re-evaluate its visibility soon. It is called with locks held.
func (g *Guard) alarm() {
	g.stale.Store(true)
	g.node.alarms.raise(g.subscriber)
}

// IsOutdated is called after rows have been read and before they are sent. It reports whether a
// subquery set of the visibility state has changed or isFenced holds, which may hide the rows. In
// that case they are not sent, and the next step re-evaluates the visibility.
func (g *Guard) IsOutdated() bool {
	if len(g.State().watches) == 0 && !g.isFenced() {
		return false
	}
	g.Check()
	return g.stale.Load()
}

// Check sets stale if isFenced holds or the log contains a change to a subquery set of
// the visibility state. The log must cover a view before that view is checked.
func (g *Guard) Check() {
	if vs := g.State(); g.isFenced() || vs.mayMissMark() || vs.isBehind() && !g.stale.Load() && !vs.SetsUnchanged() {
		g.stale.Store(true)
	}
}

// MayBeOutdated is the variant of IsOutdated for a feed, which must not read the log. The order of
// the checks matters: a feed raises its alarms before it stops being behind.
func (g *Guard) MayBeOutdated() bool {
	return g.isFenced() || g.State().mayMissMark() || g.State().isBehind() || g.stale.Load()
}

// isFenced reports whether the rows read so far may follow a change of privileges that the
// subscription has not taken into account, on this node or in a Raft group that lags here.
func (g *Guard) isFenced() bool {
	o := g.node
	if !g.authorizedBy.Load().HoldsIn(o.Materializer.Catalog().Rights()) || !o.Materializer.Migrations().IsWhole(o.Log.Log) {
		return true
	}
	needs, ok := o.Materializer.AccessFence(&g.State().caller)
	return ok && (!o.Log.Covers(needs) || o.Materializer.Catalog().GeneralVersion() != g.authorizedAt)
}

// passFence waits until this node has applied such changes, and then authorizes the caller again.
// CallerChanged does that too, but may come after the rows that were held back have been sent.
func (g *Guard) passFence(ctx context.Context) error {
	o := g.node
	for g.isFenced() {
		err := o.Materializer.AwaitAccess(ctx, o.Log.Log, &g.State().caller)
		if problem.Is(err, problem.Overloaded) {
			continue // an open subscription waits, as it does when its own group lags
		}
		if err != nil {
			return err
		}
		c := o.Materializer.Catalog()
		caller, err := g.caller.Latest()
		if t := c.TableByID(g.Table()); err == nil && t != nil {
			err = authorize.For(c, caller).Require(identity.Subscribe, t)
		}
		if err != nil {
			return err
		}
		g.authorizedAt = c.GeneralVersion()
		g.noteRights(c, &caller)
	}
	return nil
}

// noteRights records that the subscription has taken the caller's rights in c into account.
func (g *Guard) noteRights(c *catalog.Catalog, caller *identity.Caller) {
	g.authorizedBy.Store(new(c.Rights().StandingOf(caller)))
}

// Change is the outcome of Refresh.
type Change struct {
	Table   *catalog.Table  // the current definition; nil: it was dropped, which ends the subscription
	Restart *compiled.Query // the query with which the subscriber starts over; nil: it continues
	Reason  string          // for the restart
}

// Refresh re-evaluates what the caller may see. q is the subscription's query. Refresh returns
// compiled.ErrAltered if q no longer fits the table.
func (g *Guard) Refresh(ctx context.Context, q *compiled.Query) (Change, error) {
	g.stale.Store(false)
	if err := g.passFence(ctx); err != nil {
		g.MarkStale()
		return Change{}, err
	}
	c := g.node.Materializer.Catalog()
	if g.isReplaced(c, g.Table()) {
		return g.followName(ctx, c)
	}
	t := c.TableByID(g.Table())
	if t == nil {
		return Change{}, nil
	}
	if err := g.evaluate(ctx, g.caller.Caller(), t, g.State()); err != nil {
		return Change{}, err
	}
	if _, err := q.Recompile(t); err != nil {
		return Change{}, err
	}
	if err := g.State().reader.MayRead(q); err != nil || q.CallerValues() == "" {
		return Change{Table: t}, err
	}
	// The caller functions may return different results with a renewed token.
	renewed, err := g.State().Compile(t)
	if err != nil || renewed.CallerValues() == q.CallerValues() {
		return Change{Table: t}, err
	}
	return Change{t, renewed, event.OtherRows}, nil
}

// evaluate replaces the state. The new one may reuse the watches of reusable, which may be nil.
func (g *Guard) evaluate(ctx context.Context, caller identity.Caller, t *catalog.Table, reusable *State) error {
	now, err := g.node.evaluate(ctx, caller, t, g.State().statement, reusable, g.alarm)
	if err != nil {
		g.MarkStale()
		return err
	}
	if before := g.state.Swap(now); !slices.Equal(now.watches, before.watches) {
		before.Close()
	}
	if now.mayMissMark() { // FollowCatalog has checked the former state
		g.MarkStale()
	}
	return nil
}

// isReplaced reports whether the table name in the query now refers to a table other than
// current. While no table has that name, g continues to follow its renamed table.
func (g *Guard) isReplaced(c *catalog.Catalog, current log.TableID) bool {
	if t := c.TableByID(current); t != nil && t.Name == g.first.Name && t.Namespace == g.first.Namespace {
		return false
	}
	_, err := c.Table(g.first.Namespace, g.first.Name)
	return err == nil || g.unreadySuccessor(c) != nil
}

// unreadySuccessor returns the table with which a change of key has replaced that of g, if it does not have
// its rows yet.
func (g *Guard) unreadySuccessor(c *catalog.Catalog) *catalog.Table {
	t := c.TableNamed(g.first.Namespace, g.first.Name)
	if t != nil && t.ID != g.Table() && t.HasHadID(g.Table()) && (t.AwaitsRows() || t.IsMaterialized() && t.Derived.Active == nil) {
		return t
	}
	return nil
}

// HasSuccessor reports whether Refresh will move g to another table, as after a change of the primary key.
func (g *Guard) HasSuccessor() bool { return g.isReplaced(g.node.Materializer.Catalog(), g.Table()) }

// followName moves g to the table that has taken the name of its table.
func (g *Guard) followName(ctx context.Context, c *catalog.Catalog) (Change, error) {
	ready := g.node.Materializer.Readiness()
	for t := g.unreadySuccessor(c); t != nil; t = g.unreadySuccessor(c) {
		if err := ready.AwaitChange(ctx, t.ID, ready.ViewChanged(t.ID)); err != nil {
			g.MarkStale()
			return Change{}, err
		}
		c = g.node.Materializer.Catalog()
	}
	caller := g.caller.Caller()
	t, err := Table(c, caller, g.first.Namespace, g.first.Name)
	if err != nil {
		return Change{}, err
	}
	if err := g.evaluate(ctx, caller, t, nil); err != nil {
		return Change{}, err
	}
	q, err := g.State().Compile(t)
	if err != nil {
		return Change{}, err
	}
	g.table.Store(uint64(t.ID))
	g.CatchUp() // changes were compared with the former table until now
	return Change{t, q, event.OtherTable}, nil
}

// CatchUp handles the changes to the catalog and the caller of which g may not have been notified.
func (g *Guard) CatchUp() {
	g.FollowCatalog(g.node.Materializer.Catalog())
	g.CallerChanged(g.caller.Ended())
}

// FollowCatalog ends the subscription if its table was dropped or is no longer maintained, and makes g
// stale if the table was altered or replaced.
func (g *Guard) FollowCatalog(c *catalog.Catalog) {
	table, vs := g.Table(), g.State()
	switch failure := g.node.Materializer.Readiness().ViewFailure(c.TableByID(table)); {
	case g.isReplaced(c, table):
		g.alarm()
	case c.TableByID(table) == nil:
		g.subscriber.Dismiss(event.TableDropped(g.TableName()))
	case failure != nil:
		g.subscriber.Dismiss(failure)
	case vs != nil && (vs.isAltered(c) || vs.mayMissMark()):
		g.alarm()
	}
}

// CallerChanged implements callers.Follower. It ends the subscription if its caller is no longer
// authorized.
func (g *Guard) CallerChanged(ended *problem.Error) {
	if ended != nil {
		g.subscriber.Dismiss(ended)
		return
	}
	c := g.node.Materializer.Catalog()
	t := c.TableByID(g.Table())
	if t == nil {
		return // FollowCatalog ends it
	}
	caller, err := g.caller.Latest() // at least as new as c
	if err == nil {
		err = authorize.For(c, caller).Require(identity.Subscribe, t)
	}
	switch vs := g.State(); {
	case err != nil:
		g.subscriber.Dismiss(problem.As(err))
	case vs != nil && !vs.isValidFor(c, caller, t):
		g.MarkStale()
		g.subscriber.Interrupt()
	default:
		g.noteRights(c, &caller)
	}
}

// FollowCaller registers g for changes to the caller in ctx. Unless ctx has a shared caller, the
// caller is watched for this subscription only.
func (g *Guard) FollowCaller(ctx context.Context) {
	if g.caller = callers.FromContext(ctx); g.caller == nil {
		caller, _ := identity.FromContext(ctx) // Subscribe has checked that it exists
		g.caller, g.callerIsOwn = g.node.Callers.Watch(caller), true
	}
	g.caller.Follow(g)
}

// Close stops following the caller and the policies.
func (g *Guard) Close() {
	if g.caller != nil {
		g.caller.Unfollow(g)
	}
	if g.callerIsOwn {
		g.caller.Close()
	}
	if vs := g.state.Swap(nil); vs != nil {
		vs.Close()
	}
}
