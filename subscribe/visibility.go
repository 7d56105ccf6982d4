package subscribe

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
)

// visibility specifies which rows of a table a caller may see. Callers with the same visibility can
// share queries.
type visibility struct {
	owner      string     // only this user's rows; empty: all rows
	policy     expr.Node  // row condition of the table's policies; nil: none
	text       string     // policy as SQL
	callerInfo callerInfo // zero in the visibility of a query
}

// shared returns v without the information that is specific to one caller.
func (v visibility) shared() visibility {
	v.callerInfo = callerInfo{}
	return v
}

// ownerOf returns the user whose rows of t the caller may see; empty means all rows.
func ownerOf(t *catalog.Table, caller identity.Caller) string {
	if t.Kind == catalog.User && !caller.AllRows {
		return caller.Name
	}
	return ""
}

// conditions returns the conditions that a row must satisfy to be visible.
func (v visibility) conditions() []expr.Node {
	var nodes []expr.Node
	if v.owner != "" {
		nodes = append(nodes, expr.Binary{Op: "=", L: expr.Column{Name: catalog.UserColumn}, R: expr.Literal{Value: datum.TextOf(v.owner)}})
	}
	return append(nodes, expr.Conjuncts(v.policy)...)
}
