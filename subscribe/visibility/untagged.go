package visibility

import (
	"regexp"
	"slices"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/feed"
)

// ChangedAfter returns the reason why q may have had different rows at an untagged position, or ""
// if there is none. Such a position comes from a write, a SELECT or an earlier release. It does not
// identify its user, so only changes that the log records can be detected.
func (vs *State) ChangedAfter(from log.Position, q *compiled.Query) string {
	switch {
	case vs.wasReplaced(q.Table, from):
		return event.OtherTable
	case vs.wasAltered(q, from):
		return event.OtherColumns
	case vs.rulesChanged(q.Table, from) || vs.setsChanged(from) || vs.mayHaveBeenVoid(from):
		return event.OtherRows
	}
	return ""
}

// TableChanged reports whether the table of q, or a column that q reads, has changed after a position.
func (vs *State) TableChanged(from log.Position, q *compiled.Query) bool {
	return vs.wasReplaced(q.Table, from) || vs.wasAltered(q, from)
}

// wasReplaced reports whether another table has had the name of t after a position.
func (vs *State) wasReplaced(t *catalog.Table, from log.Position) bool {
	return vs.catalogChanged(catalog.SystemTables, from, func(row row.Row) bool {
		return row.Column(tablesID).Int() != int64(t.ID) && row.Column(tablesName).Str() == t.Name && row.Column(tablesNamespace).Str() == t.Namespace
	})
}

// wasAltered reports whether a column that q reads was added, changed or dropped after a position.
func (vs *State) wasAltered(q *compiled.Query, from log.Position) bool {
	t := q.Table
	return len(t.Versions) > 1 && vs.catalogChanged(catalog.SystemSchemaHistory, from, func(row row.Row) bool {
		added := int(row.Column(historyVersion).Int())
		return row.Column(historyTable).Int() == int64(t.ID) && added > 1 && added <= len(t.Versions) &&
			q.DiffersIn(t.Versions[added-2])
	})
}

// catalogChanged calls ChangedSince for a catalog table. It returns false for a position that does
// not include the catalog's group.
func (vs *State) catalogChanged(id log.TableID, from log.Position, concerns func(row.Row) bool) bool {
	l := vs.node.Log
	if from.Part(l.TableGroup(id)).Index == 0 || l.Lost(from) != nil {
		return false
	}
	return vs.node.Log.ChangedSince(vs.node.Materializer.Catalog().TableByID(id), from, concerns)
}

// mayHaveBeenVoid reports whether the policies of vs have subqueries, and any table may have been abandoned,
// faulted or restored after a position.
func (vs *State) mayHaveBeenVoid(from log.Position) bool {
	abandoned := func(row row.Row) bool { return gjson.Get(row.Column(tablesDefinition).Str(), "abandoned").Bool() }
	faulted := func(row row.Row) bool {
		return gjson.Get(row.Column(objectsDefinition).Str(), `uses.#(outdated=="`+string(catalog.Faulted)+`")`).Exists()
	}
	return vs.catalog != 0 && (vs.catalogChanged(catalog.SystemTables, from, abandoned) || vs.catalogChanged(catalog.SystemObjects, from, faulted))
}

// setsChanged reports whether the rows that the policies of vs read have changed after a position.
func (vs *State) setsChanged(from log.Position) bool {
	return slices.ContainsFunc(vs.watches, func(rc *feed.Receiver) bool {
		q := rc.Query()
		return vs.node.Log.ChangedSince(q.Table, vs.node.Materializer.Readiness().Committed(q.Table.ID, from), q.MayMatch)
	})
}

// rulesChanged reports whether the conditions for the caller of vs differed from the current ones
// at any time since an untagged position.
func (vs *State) rulesChanged(t *catalog.Table, from log.Position) bool {
	if vs.caller.Name == rights.Root && vs.caller.AllRows && !vs.caller.Login.Foreign {
		return false
	}
	// A position that does not include the catalog's group represents the catalog's whole history.
	// For a caller without policies, only changes after the table's last change at that position
	// matter.
	since := int64(0)
	if vs.Policy == nil && from.Part(vs.node.Log.TableGroup(catalog.SystemPolicies)).Index == 0 {
		since = vs.node.Log.LastChangeTime(t, from)
	}
	now := vs.rulesNow()
	if _, differed, err := vs.rulesAt(now, from, since); err == nil {
		return differed
	}
	// The log has been trimmed past the position.
	changed := func(id log.TableID) bool {
		return vs.node.Log.ChangedSince(now.catalog.TableByID(id), from, func(row row.Row) bool {
			return id != catalog.SystemPolicies || log.TableID(row.Column(0).Int()) == t.ID
		})
	}
	secured := t.RowSecurity != "" || now.catalog.HasRowSecurity(t)
	if !vs.caller.AllRows && (secured || changed(catalog.SystemPolicies)) {
		return true
	}
	return (secured || t.Kind == catalog.User) && (changed(catalog.SystemRoles) || changed(catalog.SystemRoleMembers))
}

// These expressions match possible calls of functions that read the caller's token or session.
var (
	readsClaims = regexp.MustCompile(`(?i)\b(jwt|pg_current_setting|(pg_)?session_user)\b`)
	readsRole   = regexp.MustCompile(`(?i)\bcurrent_role\b`)
)

// DependsOnToken reports whether the same user may get different rows from q with a different
// token.
func (vs *State) DependsOnToken(q *compiled.Query) bool {
	foreign := vs.caller.Login.Foreign // the token names the roles
	reads := func(sql string) bool { return readsClaims.MatchString(sql) || foreign && readsRole.MatchString(sql) }
	if q.CallerValues() != "" && reads(q.SQL) {
		return true
	}
	c := vs.node.Materializer.Catalog()
	isChosen := func(role string) bool { return role != rights.Everybody && role != rights.Authenticated }
	byRole := func(p *rights.Policy) bool { return p.For&identity.Select != 0 && slices.ContainsFunc(p.To, isChosen) }
	return slices.ContainsFunc(vs.tables, func(t *catalog.Table) bool {
		mine, limited := authorize.For(c, vs.caller).PoliciesFor(t, identity.Select)
		if foreign && c.HasRowSecurity(t) && (!limited || slices.ContainsFunc(c.Rights().Policies(t.ID), byRole)) {
			return true // a role exempts the caller from the policies, or selects them
		}
		return slices.ContainsFunc(mine, func(p *rights.Policy) bool { return reads(p.Using) })
	})
}
