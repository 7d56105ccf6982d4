package visibility

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/changelog"
)

// Columns of system.tables, system.schema_history and system.stored_objects.
const (
	tablesNamespace, tablesName, tablesID = 0, 1, 2
	tablesDefinition                      = 5
	historyTable, historyVersion          = 0, 1
	objectsDefinition                     = 1
)

// ruleTables are the system tables that decide which policies apply to a caller.
var ruleTables = []log.TableID{catalog.SystemRoles, catalog.SystemRoleMembers, catalog.SystemGrants, catalog.SystemPolicies}

// rules holds the roles, grants and policies at one point in time, and the caller at that time.
type rules struct {
	catalog *catalog.Catalog
	caller  identity.Caller
	// security holds the earlier definitions of tables that were altered later. catalog has their current
	// ones.
	security map[log.TableID]*catalog.Table
}

// rulesNow returns the current rules for the caller of vs.
func (vs *State) rulesNow() rules {
	return rules{catalog: vs.node.Materializer.Catalog(), caller: vs.caller}
}

// rulesAt starts with now and undoes the changes that were made both after from and since the given
// time. It also reports whether the conditions on vs.tables differed from the current ones at any
// point in that interval.
func (vs *State) rulesAt(now rules, from log.Position, since int64) (before rules, differed bool, err error) {
	changes, err := vs.ruleChanges(now.catalog, from, since)
	if err != nil {
		return now, false, err
	}
	before = now
	for i, c := range slices.Backward(changes) {
		if before, err = before.undo(c); err != nil {
			return now, false, err
		}
		if i == 0 || changes[i-1].Index != c.Index { // the changes of one log entry are atomic
			differed = differed || !before.sameFor(now, vs.tables)
		}
	}
	return before, differed, nil
}

// ruleChanges returns, in log order, the changes to the ruleTables and to the definitions of vs.tables
// that were made both after from and since the given time.
func (vs *State) ruleChanges(cat *catalog.Catalog, from log.Position, since int64) ([]row.Change, error) {
	ids, tables := ruleTables, vs.tables
	// a setting is never removed, so a table without one has never had one
	if slices.ContainsFunc(tables, func(t *catalog.Table) bool { return t.RowSecurity != "" }) {
		ids = append(slices.Clip(ids), catalog.SystemTables)
	}
	defines := func(row row.Row) bool {
		return slices.ContainsFunc(tables, func(t *catalog.Table) bool { return int64(t.ID) == row.Column(tablesID).Int() })
	}
	var changes []row.Change
	for _, id := range ids {
		system := cat.TableByID(id)
		err := vs.node.Log.EachChange(system, from, func(c row.Change) bool {
			if c.Timestamp >= since && (id != catalog.SystemTables || c.Old != nil && changelog.Touches(system, c, defines)) {
				changes = append(changes, c)
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(changes, func(a, b row.Change) int { return cmp.Compare(a.Index, b.Index) })
	return changes, nil
}

// undo returns the rules before a change to one of the ruleTables, or to the definition of a table.
func (u rules) undo(c row.Change) (rules, error) {
	if c.Partition.Table == catalog.SystemTables {
		return u.undoDefinition(c)
	}
	catalog, err := catalogstore.UndoRights(u.catalog, c)
	if err != nil {
		return u, err
	}
	before := rules{catalog, u.caller, u.security}
	if all := catalog.Rights().BypassesPolicies(&u.caller); all != u.catalog.Rights().BypassesPolicies(&u.caller) {
		before.caller.AllRows, before.caller.Admin = all, false
	}
	return before, nil
}

// undoDefinition returns the rules before a row of system.tables was replaced or removed.
func (u rules) undoDefinition(c row.Change) (rules, error) {
	row, err := u.catalog.TableByID(catalog.SystemTables).DecodeRow(c.Old)
	if err != nil {
		return u, err
	}
	var old catalog.Table
	if err := json.Unmarshal([]byte(row.Column(tablesDefinition).Str()), &old); err != nil {
		return u, fmt.Errorf("decode an earlier table definition: %w", err)
	}
	security := map[log.TableID]*catalog.Table{}
	maps.Copy(security, u.security)
	security[old.ID] = &old
	return rules{u.catalog, u.caller, security}, nil
}

// policies returns the SELECT policies of t for the caller, and whether they limit its rows.
func (u rules) policies(t *catalog.Table) (mine []*rights.Policy, limited bool) {
	old, altered := u.security[t.ID]
	if !altered {
		return authorize.For(u.catalog, u.caller).PoliciesFor(t, identity.Select)
	}
	if old.RowSecurity == catalog.RowSecurityDisabled {
		return nil, false
	}
	all := u.catalog.Rights()
	mine, limited = all.PoliciesFor(&u.caller, t.Namespace, t.ID, old.ForceRowSecurity, identity.Select)
	return mine, limited || old.RowSecurity == catalog.RowSecurityEnabled && all.IsSubject(&u.caller, t.Namespace, t.ID, old.ForceRowSecurity)
}

// isSwitched reports whether u and the current definition of t disagree on whether policies limit
// the caller.
func (u rules) isSwitched(t *catalog.Table) bool {
	_, limited := u.policies(t)
	return limited != authorize.For(u.catalog, u.caller).HasPoliciesFor(t)
}

// sameFor reports whether u and other impose the same conditions on the rows of tables.
func (u rules) sameFor(other rules, tables []*catalog.Table) bool {
	return !slices.ContainsFunc(tables, func(t *catalog.Table) bool { return !u.within(other, t) || !other.within(u, t) })
}

// within reports whether other is guaranteed to show every row of t that u shows, given the same
// subquery results.
func (u rules) within(other rules, t *catalog.Table) bool {
	mine, limited := u.policies(t)
	theirs, otherLimited := other.policies(t)
	return ownerOf(t, u.caller) == ownerOf(t, other.caller) &&
		(!otherLimited || limited && hasPolicies(theirs, mine, false) && hasPolicies(mine, theirs, true))
}

// hasPolicies reports whether all contains the condition of each restrictive policy in some or, if
// restrictive is false, of each permissive one.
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
