package rights

import (
	"kalamlog.dev/kalam/internal/identity"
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
	if c.Admin {
		return nil, 0
	}
	most := ColumnPrivileges
	if s := c.Login.Scope; s != nil && !s.Covers(schema) {
		most = 0
	} else if s != nil && s.Access != 0 {
		most &= s.Access
	}
	for _, g := range r.standingOf(c).grants {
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
