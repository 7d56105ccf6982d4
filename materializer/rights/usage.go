package rights

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// USAGE on a schema is required only after it has been revoked from one of a caller's roles, because
// released programs grant privileges on tables without it. The last GRANT or REVOKE for a role is
// stored as a grant of identity.Usage or identity.NoUsage, whose Table is usageTable.
const usageTable log.TableID = 1 // a system table, on which nothing else can be granted

// defaultSchema is the schema on which PUBLIC has USAGE until that is revoked, as in PostgreSQL.
const defaultSchema = "default"

// systemSchema has the tables of the server, on which nobody has privileges.
const systemSchema = "system"

// UsageOf returns the object on which USAGE of a schema is granted and revoked.
func UsageOf(schema string) Object { return Object{Schema: schema, Table: usageTable} }

// IsUsage reports whether o is a result of UsageOf.
func (o Object) IsUsage() bool { return o.Table == usageTable }

// UsageBy returns the grants and revocations of USAGE that name a role itself. Grants omits them.
func (r *Rights) UsageBy(role string) []*Grant {
	all, _ := r.usage.Get(role)
	return all
}

// UsageOn returns the grants and revocations of USAGE on o, sorted by role, if o is a schema. GrantsOn
// omits them.
func (r *Rights) UsageOn(o Object) []*Grant {
	return slices.DeleteFunc(slices.Concat(r.usage.Values()...), func(g *Grant) bool { return o != Object{Schema: g.Schema} })
}

// RevokesUsage reports whether g records that USAGE was revoked.
func (g *Grant) RevokesUsage() bool { return g.Access == identity.NoUsage }

// AnyUsageRevoked reports whether USAGE on some schema has been revoked from some role.
func (r *Rights) AnyUsageRevoked() bool {
	return slices.ContainsFunc(slices.Concat(r.usage.Values()...), (*Grant).RevokesUsage)
}

// GrantsUsage reports whether one of a caller's roles was explicitly granted USAGE on a schema.
func (r *Rights) GrantsUsage(c *identity.Caller, schema string) bool {
	return slices.Contains(r.effectiveOf(c).usable, schema)
}

// LacksUsage reports whether a revocation of USAGE suspends all privileges of a caller in a schema.
func (r *Rights) LacksUsage(c *identity.Caller, schema string) bool {
	return r.usage.Len() > 0 && !c.Admin && !c.Resolved && slices.Contains(r.effectiveOf(c).closed, schema)
}

// addUsage determines the schemas that are usable and closed for s, whose other fields are set.
func (r *Rights) addUsage(s *effectiveRights) {
	var revoked []*Grant
	for _, role := range s.roles {
		for _, g := range r.UsageBy(role) {
			if g.RevokesUsage() {
				revoked = append(revoked, g)
			} else {
				s.usable = append(s.usable, g.Schema)
			}
		}
	}
	public := cmp.Or(r.GrantOf(Everybody, UsageOf(defaultSchema)), new(Grant))
	for _, g := range revoked {
		usable := slices.Contains(s.usable, g.Schema) || g.Schema == defaultSchema && !public.RevokesUsage()
		if !s.super && s.onAll == 0 && !usable && !slices.ContainsFunc(s.grants, g.yieldsTo) {
			s.closed = append(s.closed, g.Schema)
		}
	}
}

// yieldsTo reports whether another grant overrides the revocation g. Owning the schema always does. A
// privilege on all its tables, which PostgreSQL lacks, overrides only a revocation from PUBLIC.
func (g *Grant) yieldsTo(other *Grant) bool {
	return other.On() == Object{Schema: g.Schema} &&
		(other.Access&identity.Own != 0 || g.Role == Everybody && other.Role != Everybody && other.Access&identity.OnTables != 0)
}
