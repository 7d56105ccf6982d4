package subscribe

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

// callerInfo holds what a query needs to know about one caller, other than the visible rows.
// Queries are shared, so they do not retain it.
type callerInfo struct {
	columns *authorize.ColumnRights // nil: all
	caller  *identity.Caller        // for current_user_id(), current_role() and jwt()
}

// mayRead returns an error if q reads a column that the caller may not read. Columns that policies
// read are exempt. Events consist only of the columns that a query reads, so they reveal nothing
// about other columns.
func (r callerInfo) mayRead(q *liveQuery) error {
	if r.columns == nil {
		return nil
	}
	var names []string
	mapParts(q.bound.Relational, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			names = append(names, c.Name)
		}
		return n
	})
	return r.columns.RequireNamed(identity.Select, q.table.Schema(), names)
}

// hasColumns reports whether other allows reading the same columns as the caller's privileges.
func (r callerInfo) hasColumns(other *authorize.ColumnRights) bool {
	if r.columns == nil || other == nil {
		return r.columns == other
	}
	return slices.Equal(r.columns.Readable(), other.Readable())
}

// bind replaces the caller functions in s with their results. It also returns the encoded results,
// because callers with equal results can share the query.
func (r callerInfo) bind(s *parse.Relational) (bound *parse.Relational, results string, err error) {
	session := expr.Session{User: r.caller.Name, Role: r.caller.Role(), Claim: r.caller.Login.Claim}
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

// mapParts is like mapExpressions, but applies f to every node of every expression.
func mapParts(s *parse.Relational, f func(expr.Node) expr.Node) *parse.Relational {
	return mapExpressions(s, func(n expr.Node) expr.Node { return expr.Rewrite(n, f) })
}

// followClaims starts over if the query's caller functions return different results because the
// caller has renewed its token. It reports whether it started over.
func (s *Subscription) followClaims(t *catalog.Table) (bool, error) {
	if s.query.key.caller == "" {
		return false, nil
	}
	query, err := s.compile(t)
	if err != nil || query.key.caller == s.query.key.caller {
		return false, err
	}
	s.restart(query, otherRows)
	return true, nil
}
