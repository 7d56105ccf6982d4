package subscribe

import (
	"regexp"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// rulesChanged reports whether the conditions for the caller of vs differed from the current ones
// at any time since an untagged position.
func (r *Registry) rulesChanged(vs *visibilityState, t *catalog.Table, from log.Position) bool {
	if vs.caller.Name == rights.Root && vs.caller.AllRows && !vs.caller.Login.Foreign {
		return false
	}
	// A position that does not include the catalog's group represents the catalog's whole history.
	// For a caller without policies, only changes after the table's last change at that position
	// matter.
	since := int64(0)
	if vs.policy == nil && from.Part(r.options.Log.GroupOf(log.Partition{Table: catalog.SystemPolicies})).Index == 0 {
		since = r.lastChangeTime(t, from)
	}
	now := r.rulesNow(vs)
	if _, differed, err := r.rulesAt(now, vs.tables, from, since); err == nil {
		return differed
	}
	// The log has been trimmed past the position.
	changed := func(id log.TableID) bool {
		return r.changedSince(now.catalog.TableByID(id), from, func(row row.Row) bool {
			return id != catalog.SystemPolicies || log.TableID(row.Column(0).Int()) == t.ID
		})
	}
	secured := t.RowSecurity != "" || now.catalog.HasRowSecurity(t)
	if !vs.caller.AllRows && (secured || changed(catalog.SystemPolicies)) {
		return true
	}
	return (secured || t.Kind == catalog.User) && (changed(catalog.SystemRoles) || changed(catalog.SystemRoleMembers))
}

// lastChangeTime returns the time of the last change of t up to a position, or 0 if the log has no
// such change.
func (r *Registry) lastChangeTime(t *catalog.Table, p log.Position) int64 {
	ends, err := r.options.Log.EndsAt(t.ID, t.Partitions, p)
	if err != nil {
		return 0
	}
	last := int64(0)
	for i, end := range ends {
		if end == 0 {
			continue
		}
		records, err := r.options.Log.Read(log.Partition{Table: t.ID, ID: log.PartitionID(i)}, end-1, 1)
		if err == nil && len(records) > 0 {
			last = max(last, records[0].Timestamp)
		}
	}
	return last
}

// isUntagged reports whether a query is stored with a position that has no tag.
func (r *storedQuery) isUntagged() bool {
	return r.position != nil && r.position.Tag() == 0
}

// These expressions match possible calls of functions that read the caller's token.
var (
	readsClaims = regexp.MustCompile(`(?i)\bjwt\b`)
	readsRole   = regexp.MustCompile(`(?i)\bcurrent_role\b`)
)

// dependsOnToken reports whether the same user may get different rows from q with a different
// token.
func (r *Registry) dependsOnToken(q *liveQuery, vs *visibilityState) bool {
	foreign := vs.caller.Login.Foreign // the token names the roles
	reads := func(sql string) bool { return readsClaims.MatchString(sql) || foreign && readsRole.MatchString(sql) }
	if q.key.caller != "" && reads(q.sql) {
		return true
	}
	c := r.options.Materializer.Catalog()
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
