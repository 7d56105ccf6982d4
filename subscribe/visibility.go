package subscribe

import (
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
)

// visibility says which rows of a table a caller may see. Who has the same one can share queries.
type visibility struct {
	owner      string     // only this user's rows; empty: those of all
	policy     expr.Node  // what the table's policies ask of a row; nil: nothing
	text       string     // of policy, as SQL
	callerInfo callerInfo // not in the visibility of a query
}

// shared returns v without what concerns a single caller.
func (v visibility) shared() visibility {
	v.callerInfo = callerInfo{}
	return v
}

// ownerOf returns the user whose rows of t the caller may see; empty means all rows.
func ownerOf(t *materializer.Table, caller identity.Caller) string {
	if t.Kind == materializer.User && !caller.AllRows {
		return caller.Name
	}
	return ""
}

// conditions returns the conditions that a row must fulfil to be seen.
func (v visibility) conditions() []expr.Node {
	var nodes []expr.Node
	if v.owner != "" {
		nodes = append(nodes, expr.Binary{Op: "=", L: expr.Column{Name: materializer.UserColumn}, R: expr.Literal{Value: expr.TextOf(v.owner)}})
	}
	return append(nodes, expr.Conjuncts(v.policy)...)
}
