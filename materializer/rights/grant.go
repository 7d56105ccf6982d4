package rights

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// Grant gives a role rights on a table, a column, a view, or a schema and all that is in it.
type Grant struct {
	Role    string          `json:"role,omitempty"`
	Schema  string          `json:"schema,omitempty"`
	Table   log.TableID     `json:"table,omitempty"`  // 0: no table. A table keeps its grants when it is renamed.
	View    string          `json:"view,omitempty"`   // a view of the schema; empty: none
	Column  uint32          `json:"column,omitempty"` // see Object
	Access  identity.Access `json:"access,omitempty"`
	By      string          `json:"by,omitempty"`      // who granted it last
	Created int64           `json:"created,omitempty"` // microseconds
}

// Row returns the row of system.grants.
func (g *Grant) Row() ([]datum.Value, error) {
	return []datum.Value{
		datum.TextOf(g.Role), datum.TextOf(g.Schema), datum.IntOf(datum.BigInt, int64(g.Table)), datum.TextOf(g.On().Part()),
		datum.TextOf(g.Access.String()), datum.TextOf(g.By), datum.IntOf(datum.TimestampTZ, g.Created),
	}, nil
}

func grantOf(row []datum.Value) (*Grant, error) {
	access, err := identity.ParseAccess(row[4].Str())
	on := ObjectOf(row[1].Str(), log.TableID(row[2].Int()), row[3].Str())
	return NewGrant(row[0].Str(), on, access, row[5].Str(), microsOf(row[6])), err
}

// NewGrant returns the grant of the rights in a on an object.
func NewGrant(role string, on Object, a identity.Access, by string, created int64) *Grant {
	return &Grant{Role: role, Schema: on.Schema, Table: on.Table, View: on.View, Column: on.Column, Access: a, By: by, Created: created}
}

// On returns what the privileges are granted on.
func (g *Grant) On() Object { return Object{g.Schema, g.Table, g.View, g.Column} }
