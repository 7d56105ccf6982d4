package compiled

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// Visibility specifies which rows of a table a caller may see. Callers with the same visibility can
// share queries.
type Visibility struct {
	Owner  string    // only this user's rows; empty: all rows
	Policy expr.Node // row condition of the table's policies; nil: none
	Text   string    // policy as SQL
}

// Equal reports whether v and other have the same conditions.
func (v Visibility) Equal(other Visibility) bool {
	return v.Owner == other.Owner && v.Text == other.Text
}

// conditions returns the conditions that a row must satisfy to be visible.
func (v Visibility) conditions() []expr.Node {
	var nodes []expr.Node
	if v.Owner != "" {
		nodes = append(nodes, expr.Binary{Op: "=", L: expr.Column{Name: catalog.UserColumn}, R: expr.Literal{Value: datum.TextOf(v.Owner)}})
	}
	return append(nodes, expr.Conjuncts(v.Policy)...)
}

// Caller holds what a query needs to know about one caller, other than the visible rows.
// Queries are shared, so they do not retain it.
type Caller struct {
	Columns  *authorize.ColumnRights // nil: all
	Identity *identity.Caller        // for current_user_id(), current_role() and jwt()
}

// MayRead returns an error if q reads a column that the caller may not read. Columns that policies
// read are exempt. Events consist only of the columns that a query reads, so they reveal nothing
// about other columns.
func (c Caller) MayRead(q *Query) error {
	if c.Columns == nil {
		return nil
	}
	var names []string
	mapParts(q.bound.Relational, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			names = append(names, c.Name)
		}
		return n
	})
	return c.Columns.RequireNamed(identity.Select, q.Table.Schema(), names)
}

// HasColumns reports whether other allows reading the same columns as the caller's privileges.
func (c Caller) HasColumns(other *authorize.ColumnRights) bool {
	if c.Columns == nil || other == nil {
		return c.Columns == other
	}
	return slices.Equal(c.Columns.Readable(), other.Readable())
}

// bind replaces the caller functions in s with their results. It also returns the encoded results,
// because callers with equal results can share the query.
func (c Caller) bind(s *parse.Relational) (bound *parse.Relational, results string, err error) {
	session := expr.SessionOf(c.Identity)
	var encoded []byte
	bound = mapParts(s, func(n expr.Node) expr.Node {
		if !isCallerFunction(n) {
			return n
		}
		if len(encoded) > maxExpansion {
			err = errExpansion
			return n
		}
		v, _, failed := session.Call(n.(expr.Call))
		encoded, err = datum.AppendValue(encoded, v), cmp.Or(err, failed)
		return expr.Literal{Value: v}
	})
	return bound, string(encoded), err
}

// usesCaller reports whether s calls a caller function, such as current_user_id().
func usesCaller(s *parse.Relational) (uses bool) {
	mapParts(s, func(n expr.Node) expr.Node {
		uses = uses || isCallerFunction(n)
		return n
	})
	return uses
}

func isCallerFunction(n expr.Node) bool {
	call, ok := n.(expr.Call)
	return ok && builtin.FunctionKindOf(call.Name) == funckind.Caller
}
