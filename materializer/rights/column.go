package rights

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// ColumnPrivileges are the privileges that can be granted on single columns.
const ColumnPrivileges = identity.Select | identity.Insert | identity.Update

// OnColumns returns what a caller was granted on single columns of a table, by the IDs of the
// columns. On and OnObject never count these grants.
//
// marked has the privileges that one of the caller's roles holds or has held on single columns.
// SUBSCRIBE, CONSUME and PRODUCE are then limited to these columns. It stays set when the grants are
// revoked, because revoking the last column would otherwise open all of them.
func (r *Rights) OnColumns(c *identity.Caller, schema string, table log.TableID) (granted map[uint32]identity.Access, marked identity.Access) {
	if c.Admin || identity.IsTemporary(schema) {
		return nil, 0
	}
	most := ColumnPrivileges
	if s := c.Login.Scope; !s.Covers(schema) || r.LacksUsage(c, schema) {
		most = 0
	} else if s != nil && s.Access != 0 {
		most &= s.Access
	}
	for _, g := range r.effectiveOf(c).grants {
		if g.Column == 0 || g.Table != table {
			continue
		}
		marked |= g.Access
		if g.Column == ColumnMarker || g.Access&most == 0 {
			continue
		}
		if granted == nil {
			granted = map[uint32]identity.Access{}
		}
		granted[g.Column] |= g.Access & most
	}
	return granted, marked
}

// Streaming tells how SUBSCRIBE, CONSUME and PRODUCE relate to the other privileges of a caller on a
// table or schema. limited has those that column privileges limit, whether or not the caller holds
// them. beyond has those that the caller holds and that allow more than its SQL privileges do.
func (r *Rights) Streaming(c *identity.Caller, o Object) (limited, beyond identity.Access) {
	const reading = identity.Subscribe | identity.Consume
	whole := r.held(c, o) // USAGE may be granted again
	_, marked := r.OnColumns(c, o.Schema, o.Table)
	if marked&identity.Select&^whole != 0 {
		limited |= reading
	} else if identity.Select&^whole != 0 {
		beyond |= whole & reading
	}
	if marked&identity.Write&^whole != 0 {
		limited |= identity.Produce
	} else if identity.Write&^whole != 0 {
		beyond |= whole & identity.Produce
	}
	return limited, beyond
}

// MarkedTables returns the tables on whose columns a role holds or has held privileges.
func (r *Rights) MarkedTables() (tables []Object) {
	r.grants.Scan(func(_ string, all []*Grant) bool {
		for _, g := range all {
			if o := (Object{Schema: g.Schema, Table: g.Table}); g.Column == ColumnMarker && !slices.Contains(tables, o) {
				tables = append(tables, o)
			}
		}
		return true
	})
	return tables
}
