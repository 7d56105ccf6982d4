package subscribe

import (
	"context"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// sight is what a subscription may see of its table, and what tells when that may have changed. It
// is immutable until it is closed, except for checked.
type visibilityState struct {
	visibility
	caller identity.Caller
	rules  []*rights.Policy      // those that are about the caller
	sets   []policy.Set          // what the rules have read from other tables
	tables []*materializer.Table // the subscription's table and those of sets, as they were defined
	// one for each of sets: it gets an event when the set changes
	watches []*receiver
	// version of the catalog that has the policies of the tables of sets; 0 if there are no sets
	catalog uint64
	// sets were read between checked and readBy. They are right from checked on, for as long as the
	// log has no later change of them. checked belongs to Next, which moves it forward.
	checked, readBy log.Position
}

// look returns what a caller may see of t. alarm is called when that may have changed, by whoever
// makes the change: it must be quick and take no lock of a feed or a subscription. before is what the
// subscription has seen until now, or nil; the new sight keeps its watches if it needs the same, and
// the caller calls replace.
func (r *Registry) evaluateVisibility(ctx context.Context, caller identity.Caller, t *materializer.Table, before *visibilityState, alarm func()) (*visibilityState, error) {
	vs := &visibilityState{caller: caller}
	vs.owner = ownerOf(t, caller)
	vs.callerInfo = callerInfo{r.options.Materializer.Catalog().StreamedColumns(caller, t), &vs.caller}
	inherits := before != nil && before.catchUp()
	if inherits {
		vs.sets, vs.watches = before.sets, before.watches
	}
	for {
		catalog := r.options.Materializer.Catalog()
		vs.rules, _ = catalog.PoliciesFor(caller, t, identity.Select)
		if len(vs.watches) > 0 {
			vs.checked = r.options.Log.Position()
		}
		bound, err := r.policies.For(ctx, caller, t, identity.Select)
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
			vs.catalog = catalog.Version()
		}
		// a set must be watched before it is read, or a change in between would be missed
		if slices.EqualFunc(vs.sets, bound.Sets, sameSet) {
			if bound.Limited {
				vs.policy, vs.text = bound.Using, expr.SQL(bound.Using)
			}
			vs.sets, vs.tables = bound.Sets, []*materializer.Table{t}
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

// sameSet reports whether the same change concerns both.
func sameSet(a, b policy.Set) bool {
	return a.Table.ID == b.Table.ID && textOf(a.Where) == textOf(b.Where) && slices.EqualFunc(a.Columns, b.Columns, func(a, b expr.Node) bool { return textOf(a) == textOf(b) })
}

func textOf(n expr.Node) string {
	if n == nil {
		return ""
	}
	return expr.SQL(n)
}

// watch follows the tables of sets with a live query for each. The feed of such a table finds those
// that a change concerns as it finds any others: by an index over their conditions.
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

// watchQuery returns the query that has an event whenever a set changes.
func watchQuery(set policy.Set) (*liveQuery, error) {
	b := boundQuery{where: set.Where, watches: true}
	for i, c := range set.Columns {
		b.items = append(b.items, parse.SelectItem{Expr: c, Alias: strconv.Itoa(i)})
	}
	return b.compile("", set.Table)
}

// catchUp takes what the watches have been told. It reports whether they still watch.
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

// replace closes the sight before g, except for the watches that g has kept.
func (vs *visibilityState) replace(before *visibilityState) {
	if !slices.Equal(vs.watches, before.watches) {
		before.close()
	}
}

// isBehind reports whether a watched table has changes of which the watches may not have told.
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

// isAltered reports whether c has a later definition of a table that g depends on. It may be called
// after close.
func (vs *visibilityState) isAltered(c *materializer.Catalog) bool {
	return slices.ContainsFunc(vs.tables, func(t *materializer.Table) bool {
		now := c.TableByID(t.ID)
		return now != nil && now.Revision != t.Revision
	})
}

// holds reports whether, with other rights or another caller, the same rules are about the rows and
// columns of t. What these rules read is watched.
func (vs *visibilityState) isValidFor(c *materializer.Catalog, caller identity.Caller, t *materializer.Table) bool {
	rules, limited := c.PoliciesFor(caller, t, identity.Select)
	return vs.callerInfo.hasColumns(c.StreamedColumns(caller, t)) && vs.owner == ownerOf(t, caller) && limited == (vs.policy != nil) && slices.Equal(vs.rules, rules) &&
		(vs.catalog == 0 || vs.catalog == c.Version()) &&
		vs.caller.Login.Claims == caller.Login.Claims && vs.caller.Login.Role == caller.Login.Role
}
