package subscribe

import (
	"slices"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/rights"
)

// ruleTables are the system tables that decide which policies apply to a caller.
var ruleTables = []log.TableID{materializer.SystemRoles, materializer.SystemRoleMembers, materializer.SystemGrants, materializer.SystemPolicies}

// rules are the roles, grants and policies of one moment, and a caller as it was then.
type rules struct {
	catalog *materializer.Catalog
	caller  identity.Caller
}

// rulesAt undoes the changes to now that were made both after a position and since a time.
func (r *Registry) rulesAt(now rules, from log.Position, since int64) (rules, error) {
	var changes []materializer.Change
	for _, id := range ruleTables {
		err := r.eachChange(now.catalog.TableByID(id), from, func(c materializer.Change) bool {
			if c.Timestamp >= since {
				changes = append(changes, c)
			}
			return true
		})
		if err != nil {
			return now, err
		}
	}
	for _, c := range slices.Backward(changes) {
		var err error
		if now, err = now.undo(c); err != nil {
			return now, err
		}
	}
	return now, nil
}

// undo returns the rules before a change to one of the ruleTables.
func (u rules) undo(c materializer.Change) (rules, error) {
	catalog, err := u.catalog.UndoRights(c)
	if err != nil {
		return u, err
	}
	before := rules{catalog, u.caller}
	if all := catalog.Rights().BypassesPolicies(&u.caller); all != u.catalog.Rights().BypassesPolicies(&u.caller) {
		before.caller.AllRows, before.caller.Admin = all, false
	}
	return before, nil
}

// sameFor reports whether u and other put the same conditions on the rows of tables.
func (u rules) sameFor(other rules, tables []*materializer.Table) bool {
	return !slices.ContainsFunc(tables, func(t *materializer.Table) bool { return !u.within(other, t) || !other.within(u, t) })
}

// within reports whether other certainly shows every row of t that u shows, given the same results
// of subqueries.
func (u rules) within(other rules, t *materializer.Table) bool {
	mine, limited := u.catalog.PoliciesFor(u.caller, t, identity.Select)
	theirs, otherLimited := other.catalog.PoliciesFor(other.caller, t, identity.Select)
	return ownerOf(t, u.caller) == ownerOf(t, other.caller) &&
		(!otherLimited || limited && hasPolicies(theirs, mine, false) && hasPolicies(mine, theirs, true))
}

// hasPolicies reports whether all has the conditions of the restrictive, or of the permissive,
// policies in some.
func hasPolicies(all, some []*rights.Policy, restrictive bool) bool {
	for _, p := range some {
		same := func(q *rights.Policy) bool {
			return q.Restrictive == restrictive && q.Using == p.Using && q.Schema == p.Schema
		}
		if p.Restrictive == restrictive && !slices.ContainsFunc(all, same) {
			return false
		}
	}
	return true
}
