package subscribe

import (
	"context"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// visibilityState describes what a subscription may see of its table, and holds the watches that
// signal when that may have changed. It is immutable until it is closed, except for checked.
type visibilityState struct {
	visibility
	caller identity.Caller
	engine *policy.Engine   // binds the policies for the rows that the query can match
	rules  []*rights.Policy // the policies that apply to the caller
	sets   []policy.Set     // results of the policies' subqueries
	tables []*catalog.Table // definitions of the subscribed table and those of sets
	// watches has one receiver for each of sets, which gets an event when that set changes.
	watches []*receiver
	// catalog is the catalog version that supplied the policies for the tables of sets, or 0 if
	// there are no sets.
	catalog uint64
	// The sets were read between checked and readBy. They are valid from checked onward, as long as
	// the log contains no later change to them. checked belongs to Next, which advances it.
	checked, readBy log.Position
}

// evaluateVisibility returns what a caller may see of t. When that may have changed, the goroutine
// that makes the change calls alarm, which must be fast and must not take a lock of a feed or a
// subscription. before is the subscription's previous state, or nil. The new state reuses its
// watches if it needs the same ones, and the calling code must call replace.
func (r *Registry) evaluateVisibility(ctx context.Context, caller identity.Caller, t *catalog.Table, q *Request, statement *parsedQuery, before *visibilityState, alarm func()) (*visibilityState, error) {
	vs := &visibilityState{caller: caller}
	vs.owner = ownerOf(t, caller)
	vs.callerInfo = callerInfo{authorize.For(r.options.Materializer.Catalog(), caller).StreamedColumns(t), &vs.caller}
	vs.engine = r.policies
	if r.options.Materializer.Catalog().HasRowSecurity(t) {
		vs.engine = r.policies.Among(statement.candidates(q, t, vs.visibility))
	}
	inherits := before != nil && before.catchUp()
	if inherits {
		vs.sets, vs.watches = before.sets, before.watches
	}
	for {
		cat := r.options.Materializer.Catalog()
		vs.rules, _ = authorize.For(cat, caller).PoliciesFor(t, identity.Select)
		if len(vs.watches) > 0 {
			vs.checked = r.options.Log.Position()
		}
		bound, err := vs.engine.For(ctx, caller, t, identity.Select)
		if err == nil && len(vs.watches) > 0 {
			vs.readBy, err = r.awaitState(ctx)
		}
		if err != nil {
			if !inherits {
				vs.close()
			}
			return nil, err
		}
		if len(bound.Sets) > 0 {
			vs.catalog = cat.Version()
		}
		// A set must be watched before it is read, or a change in between would be missed.
		if slices.EqualFunc(vs.sets, bound.Sets, sameSet) {
			if bound.Limited {
				vs.policy, vs.text = bound.Using, expr.SQL(bound.Using)
			}
			vs.sets, vs.tables = bound.Sets, []*catalog.Table{t}
			for _, set := range bound.Sets {
				vs.tables = append(vs.tables, set.Table)
			}
			return vs, nil
		}
		if !inherits {
			vs.close()
		}
		inherits, vs.sets, vs.watches = false, nil, nil
		if err := vs.watch(r, bound.Sets, alarm); err != nil {
			vs.close()
			return nil, err
		}
	}
}

// sameSet reports whether the same changes affect both sets.
func sameSet(a, b policy.Set) bool {
	return a.Table.ID == b.Table.ID && textOf(a.Where) == textOf(b.Where) && slices.EqualFunc(a.Columns, b.Columns, func(a, b expr.Node) bool { return textOf(a) == textOf(b) })
}

func textOf(n expr.Node) string {
	if n == nil {
		return ""
	}
	return expr.SQL(n)
}

// watch attaches a watch query for each set to the feed of the set's table. The feed finds the
// watch queries that a change affects like any others, through the index of their conditions.
func (vs *visibilityState) watch(r *Registry, sets []policy.Set, alarm func()) error {
	vs.sets = sets
	for _, set := range sets {
		q, err := watchQuery(set)
		if err != nil {
			return err
		}
		rc, _, err := r.attach(q, nil, alarm)
		if err != nil {
			return err
		}
		vs.watches = append(vs.watches, rc)
	}
	return nil
}

// watchQuery returns a query that emits an event whenever set changes.
func watchQuery(set policy.Set) (*liveQuery, error) {
	b := boundQuery{Relational: &parse.Relational{Where: set.Where}, watches: true}
	for i, c := range set.Columns {
		b.Items = append(b.Items, parse.SelectItem{Expr: c, Alias: strconv.Itoa(i)})
	}
	return b.compile("", set.Table)
}

// catchUp discards the pending messages of the watches. It reports whether all of them are still
// attached.
func (vs *visibilityState) catchUp() bool {
	for _, rc := range vs.watches {
		for m := rc.next(); m != nil; m = rc.next() {
			m.release()
		}
		if _, attached := rc.more(); !attached {
			return false
		}
	}
	return true
}

// replace closes the previous state, unless vs has reused its watches.
func (vs *visibilityState) replace(before *visibilityState) {
	if !slices.Equal(vs.watches, before.watches) {
		before.close()
	}
}

// isBehind reports whether a watched table has changes that the watches may not have reported yet.
func (vs *visibilityState) isBehind() bool {
	return slices.ContainsFunc(vs.watches, func(rc *receiver) bool { return rc.feed.isBehind() })
}

// close stops watching.
func (vs *visibilityState) close() {
	for _, rc := range vs.watches {
		rc.detach(true)
	}
	vs.watches, vs.sets = nil, nil
}

// isAltered reports whether c has a newer definition of a table that vs depends on. It may be
// called after close.
func (vs *visibilityState) isAltered(c *catalog.Catalog) bool {
	return slices.ContainsFunc(vs.tables, func(t *catalog.Table) bool {
		now := c.TableByID(t.ID)
		return now != nil && now.Revision != t.Revision
	})
}

// isValidFor reports whether the same rules apply to the rows and columns of t with the given
// catalog and caller. The data that these rules read is covered by the watches.
func (vs *visibilityState) isValidFor(c *catalog.Catalog, caller identity.Caller, t *catalog.Table) bool {
	rules, limited := authorize.For(c, caller).PoliciesFor(t, identity.Select)
	return vs.callerInfo.hasColumns(authorize.For(c, caller).StreamedColumns(t)) && vs.owner == ownerOf(t, caller) && limited == (vs.policy != nil) && slices.Equal(vs.rules, rules) &&
		(vs.catalog == 0 || vs.catalog == c.Version()) &&
		vs.caller.Login.Claims == caller.Login.Claims && vs.caller.Login.Role == caller.Login.Role
}
