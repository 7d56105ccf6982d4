// Package visibility determines which rows and columns the caller of a live query may see. A State is
// one evaluation, and can reconstruct earlier ones from the log. A Guard keeps the State of a
// subscription current, and must be consulted after rows are read and before they are sent.
package visibility

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/feed"
)

// ErrTimed reports that the visible rows do not follow from the log. Such a query has to be executed again.
var ErrTimed = problem.New(problem.Unsupported, "the row policies depend on the current time, so a live query cannot send earlier changes").
	WithHint("leave out from and last_rows")

// Evaluator evaluates visibility for a node. All fields are required. It is safe for concurrent use.
type Evaluator struct {
	Log          *changelog.Log
	Materializer *materializer.Materializer
	Policies     *policy.Engine
	Callers      *callers.Watcher
	Feeds        *feed.Hub
	Batches      *event.Pool

	alarms alarms
}

// Wait waits until all alarms have been delivered.
func (e *Evaluator) Wait() { e.alarms.running.Wait() }

// State describes what a subscription may see of its table, and holds the watches that
// signal when that may have changed. It is immutable until it is closed, except for checked.
type State struct {
	compiled.Visibility
	node      *Evaluator
	statement *compiled.Statement
	caller    identity.Caller
	reader    compiled.Caller
	engine    *policy.Engine   // binds the policies for the rows that the query can match
	rules     []*rights.Policy // the policies that apply to the caller
	sets      []policy.Set     // results of the policies' subqueries
	tables    []*catalog.Table // definitions of the subscribed table and those of sets
	// watches has one receiver for each of sets, which gets an event when that set changes.
	watches []*feed.Receiver
	// catalog and rights identify the policies for the tables of sets. They are 0 without subqueries.
	catalog uint64
	rights  rights.Revision
	voided  bool // see policy.Bound
	// The sets were read between checked and readBy. They are valid from checked onward, as long as
	// the log contains no later change to them. checked belongs to Next, which advances it.
	checked, readBy log.Position
}

// Evaluate returns what a caller may now see of t, the table of s. The result must be closed.
func (e *Evaluator) Evaluate(ctx context.Context, caller identity.Caller, t *catalog.Table, s *compiled.Statement) (*State, error) {
	return e.evaluate(ctx, caller, t, s, nil, func() {})
}

// Compile compiles the statement for the caller and a definition of its table.
func (vs *State) Compile(t *catalog.Table) (*compiled.Query, error) {
	return vs.statement.Compile(t, vs.Visibility, vs.reader)
}

// HasSets reports whether the policies have subqueries.
func (vs *State) HasSets() bool { return len(vs.watches) > 0 }

// evaluate returns what a caller may see of t. When that may have changed, the goroutine
// that makes the change calls alarm, which must be fast and must not take a lock of a feed or a
// subscription. before is the subscription's previous state, or nil. The new state reuses its
// watches if it needs the same ones, and before must then not be closed.
func (e *Evaluator) evaluate(ctx context.Context, caller identity.Caller, t *catalog.Table, statement *compiled.Statement, before *State, alarm func()) (*State, error) {
	vs := &State{node: e, statement: statement, caller: caller}
	vs.Owner = ownerOf(t, caller)
	vs.reader = compiled.Caller{Columns: authorize.For(e.Materializer.Catalog(), caller).StreamedColumns(t), Identity: &vs.caller}
	vs.engine = e.Policies
	if e.Materializer.Catalog().HasRowSecurity(t) {
		vs.engine = e.Policies.Among(statement.Candidates(t, vs.reader))
	}
	inherits := before != nil && before.catchUp()
	if inherits {
		vs.sets, vs.watches = before.sets, before.watches
	}
	for {
		cat := e.Materializer.Catalog()
		vs.rules, _ = authorize.For(cat, caller).PoliciesFor(t, identity.Select)
		bound, err := vs.bind(ctx, t)
		if err != nil {
			if !inherits {
				vs.Close()
			}
			return nil, err
		}
		if len(bound.Sets) > 0 || bound.Voided {
			vs.catalog, vs.rights = cat.GeneralVersion(), cat.Rights().RevisionOf(&caller)
		}
		vs.voided = bound.Voided
		// A set must be watched before it is read, or a change in between would be missed.
		if slices.EqualFunc(vs.sets, bound.Sets, sameSet) {
			if bound.Limited {
				vs.Policy, vs.Text = bound.Using, expr.SQL(bound.Using)
			}
			vs.sets, vs.tables = bound.Sets, []*catalog.Table{t}
			for _, set := range bound.Sets {
				vs.tables = append(vs.tables, set.Table)
			}
			return vs, nil
		}
		if !inherits {
			vs.Close()
		}
		inherits, vs.sets, vs.watches = false, nil, nil
		if err := vs.watch(bound.Sets, alarm); err != nil {
			vs.Close()
			return nil, err
		}
	}
}

// bind binds the policies of t, and notes between which positions it has read the watched sets.
func (vs *State) bind(ctx context.Context, t *catalog.Table) (bound policy.Bound, err error) {
	if len(vs.watches) > 0 {
		if vs.checked, err = vs.awaitCommits(ctx); err != nil {
			return bound, err
		}
	}
	bound, err = vs.engine.For(ctx, vs.caller, t, identity.Select, policy.Present)
	if bound.ReadsTime() {
		return bound, ErrTimed
	}
	if err == nil && len(vs.watches) > 0 {
		vs.readBy, err = vs.node.awaitState(ctx)
	}
	return bound, cmp.Or(err, bound.CheckNames(t))
}

// awaitCommits returns an end of the log at which no large transaction is writing a watched table. At
// another one, the sets would lack changes that precede it.
func (vs *State) awaitCommits(ctx context.Context) (log.Position, error) {
	for m, l := vs.node.Materializer, vs.node.Log; ; {
		at := l.Position()
		i := slices.IndexFunc(vs.sets, func(s policy.Set) bool { return !m.Readiness().Committed(s.Table.ID, at).Covers(at) })
		if i < 0 {
			return at, nil
		}
		end, err := m.Readiness().NextWhole(ctx, vs.sets[i].Table.ID, at)
		if err := cmp.Or(err, l.Wait(ctx, end)); err != nil {
			return at, err
		}
	}
}

// sameSet reports whether the same changes affect both sets.
func sameSet(a, b policy.Set) bool {
	return a.Table.ID == b.Table.ID && compiled.TextOf(a.Where) == compiled.TextOf(b.Where) && slices.EqualFunc(a.Columns, b.Columns, func(a, b expr.Node) bool { return compiled.TextOf(a) == compiled.TextOf(b) })
}

// watch attaches a watch query for each set to the feed of the set's table. The feed finds the
// watch queries that a change affects like any others, through the index of their conditions.
func (vs *State) watch(sets []policy.Set, alarm func()) error {
	vs.sets = sets
	for _, set := range sets {
		q, err := compiled.Watch(set)
		if err != nil {
			return err
		}
		rc, _, err := vs.node.Feeds.Attach(q, nil, alarm)
		if err != nil {
			return err
		}
		vs.watches = append(vs.watches, rc)
	}
	return nil
}

// catchUp discards the pending messages of the watches. It reports whether all of them are still
// attached.
func (vs *State) catchUp() bool {
	for _, rc := range vs.watches {
		for m := rc.Next(); m != nil; m = rc.Next() {
			m.Release()
		}
		if _, attached := rc.More(); !attached {
			return false
		}
	}
	return true
}

// isBehind reports whether a watched table has changes that the watches may not have reported yet.
func (vs *State) isBehind() bool {
	return slices.ContainsFunc(vs.watches, (*feed.Receiver).IsBehind)
}

// mayMissMark reports whether a table that the policies read may have got or lost a mark that voids
// them since they were bound. Such a table need not be among tables.
func (vs *State) mayMissMark() bool {
	if vs.catalog == 0 {
		return false
	}
	c := vs.node.Materializer.Catalog()
	return (vs.voided || freshness.AnyMarked(c)) && c.GeneralVersion() != vs.catalog
}

// Close stops watching.
func (vs *State) Close() {
	for _, rc := range vs.watches {
		rc.Close()
	}
	vs.watches, vs.sets = nil, nil
}

// isAltered reports whether c has a newer definition of a table that vs depends on. It may be
// called after Close.
func (vs *State) isAltered(c *catalog.Catalog) bool {
	return slices.ContainsFunc(vs.tables, func(t *catalog.Table) bool {
		now := c.TableByID(t.ID)
		return now != nil && now.Revision != t.Revision
	})
}

// isValidFor reports whether the same rules apply to the rows and columns of t with the given
// catalog and caller. The data that these rules read is covered by the watches.
func (vs *State) isValidFor(c *catalog.Catalog, caller identity.Caller, t *catalog.Table) bool {
	rules, limited := authorize.For(c, caller).PoliciesFor(t, identity.Select)
	return vs.reader.HasColumns(authorize.For(c, caller).StreamedColumns(t)) && vs.Owner == ownerOf(t, caller) && limited == (vs.Policy != nil) && slices.Equal(vs.rules, rules) &&
		(vs.catalog == 0 || vs.catalog == c.GeneralVersion() && vs.rights == c.Rights().RevisionOf(&caller)) &&
		vs.caller.Login.Claims == caller.Login.Claims && vs.caller.Login.Role == caller.Login.Role && vs.caller.Login.Session() == caller.Login.Session()
}

// awaitState waits until the log covers the state's position, and returns that position. The state
// is committed first, so it may be slightly ahead.
func (e *Evaluator) awaitState(ctx context.Context) (log.Position, error) {
	view, err := e.Materializer.View()
	if err != nil {
		return log.Position{}, fmt.Errorf("open view: %w", err)
	}
	at := view.Position()
	if err := view.Close(); err != nil {
		return log.Position{}, fmt.Errorf("close view: %w", err)
	}
	return at, e.Log.Wait(ctx, at)
}

// ownerOf returns the user whose rows of t the caller may see; empty means all rows.
func ownerOf(t *catalog.Table, caller identity.Caller) string {
	if t.Kind == catalog.User && !caller.AllRows {
		return caller.Name
	}
	return ""
}

// Table returns the named table if the caller may subscribe to it. It returns a specific error
// if the name refers to a view.
func Table(c *catalog.Catalog, caller identity.Caller, namespace, name string) (*catalog.Table, error) {
	t, err := authorize.For(c, caller).TableFor(identity.Subscribe, namespace, name)
	if v := c.StoredView(namespace, name); v != nil && authorize.For(c, caller).RequireOnView(identity.OnTables, v) == nil {
		return nil, problem.New(problem.Unsupported, "%s.%s is a view: a live query reads a table", namespace, name).
			WithHint("write the view's query over its table as the live query")
	}
	return t, err
}
