package subscribe

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/parse"
)

// reader is what a query needs to know of one caller besides the rows that it may see. Queries are
// shared, so they do not keep it.
type callerInfo struct {
	columns *materializer.ColumnRights // nil: all
	caller  *identity.Caller           // for current_user_id(), current_role() and jwt()
}

// mayRead returns an error if q reads a column that the caller may not. What policies read does not
// count. Events are made of the columns that a query reads, so they tell nothing of the others.
func (r callerInfo) mayRead(q *liveQuery) error {
	if r.columns == nil {
		return nil
	}
	var names []string
	mapParts(&parse.SimpleSelect{Items: q.bound.items, Where: q.bound.where, Result: q.bound.result}, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			names = append(names, c.Name)
		}
		return n
	})
	return r.columns.RequireNamed(identity.Select, q.table.Schema(), names)
}

// hasColumns reports whether the caller may read the same columns as with other rights.
func (r callerInfo) hasColumns(other *materializer.ColumnRights) bool {
	if r.columns == nil || other == nil {
		return r.columns == other
	}
	return slices.Equal(r.columns.Readable(), other.Readable())
}

// bind replaces the functions of the caller in s by their results. It also returns the results,
// encoded: callers with the same ones can share the query.
func (r callerInfo) bind(s *parse.SimpleSelect) (bound *parse.SimpleSelect, results string, err error) {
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
		encoded, err = expr.AppendValue(encoded, v), cmp.Or(err, failed)
		return expr.Literal{Value: v}
	})
	return bound, string(encoded), err
}

// usesCaller reports whether s calls a function of the caller.
func usesCaller(s *parse.SimpleSelect) (uses bool) {
	mapParts(s, func(n expr.Node) expr.Node {
		uses = uses || isCallerFunction(n)
		return n
	})
	return uses
}

func isCallerFunction(n expr.Node) bool {
	call, ok := n.(expr.Call)
	return ok && expr.FunctionKindOf(call.Name) == expr.Caller
}

// mapParts is mapExpressions for every node of every expression.
func mapParts(s *parse.SimpleSelect, f func(expr.Node) expr.Node) *parse.SimpleSelect {
	return mapExpressions(s, func(n expr.Node) expr.Node { return expr.Rewrite(n, f) })
}

// followClaims starts over if functions of the caller in the query have other results now, because
// the caller has renewed its token. It reports whether it did.
func (s *Subscription) followClaims(t *materializer.Table) (bool, error) {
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
