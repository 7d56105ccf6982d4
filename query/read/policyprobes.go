package read

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/policy"
)

// joinProbes replaces each expr.Probe in a condition with a column, and returns source with these
// columns added. A subquery could not replace it, because DuckDB allows none within TRY.
func (s *snapshot) joinProbes(ctx context.Context, source string, condition expr.Node) (_ string, _ expr.Node, err error) {
	condition = expr.Rewrite(condition, func(n expr.Node) expr.Node {
		probe, ok := n.(expr.Probe)
		if !ok || err != nil {
			return n
		}
		var table string
		if table, err = s.tableOf(ctx, probe.Set); err != nil {
			return n
		}
		found := expr.Column{Name: rand.Text()} // which no column of the table has
		result, args := expr.Case{Else: found}, make([]string, len(probe.Args))
		for i, x := range probe.Args {
			args[i] = expr.ForDuckDB(expr.Attempt(x))
			// The condition evaluates x again, so that it fails where the probe would.
			result.Whens = append(result.Whens, expr.When{Cond: expr.Unary{Op: "IS NULL", X: x}, Then: expr.Literal{Value: datum.BoolOf(false)}})
		}
		source = fmt.Sprintf("(SELECT *, (%s) IN (SELECT * FROM %s) AS %s FROM %s)", strings.Join(args, ", "), table, expr.SQL(found), source)
		return result
	})
	return source, condition, err
}

// shortList is the length up to which IN may compare each row with each value, as DuckDB does below OR.
const shortList = 64

// joinLists is like joinProbes for the long lists that contain constants of their column's type.
func joinLists(source string, condition expr.Node, schema *row.Schema) (string, expr.Node) {
	condition = expr.Rewrite(condition, func(n expr.Node) expr.Node {
		in, _ := n.(expr.In)
		column, _ := in.X.(expr.Column)
		place, ok := schema.Column(column.Name)
		if !ok || in.Not || len(in.List) <= shortList {
			return n
		}
		t, values := schema.Columns[place].Type, make([]string, len(in.List))
		for i, x := range in.List {
			operand := x
			if cast, ok := x.(expr.Cast); ok && isPlainValueOf(t, cast.Type.Kind) && t.Kind.IsInteger() {
				operand = cast.X
			}
			if l, ok := operand.(expr.Literal); !ok || !isPlainValueOf(t, l.Value.Kind()) {
				return n
			}
			values[i] = expr.ForDuckDB(x)
		}
		found := expr.Column{Name: rand.Text()}
		source = fmt.Sprintf("(SELECT *, %s IN (SELECT unnest([%s])) AS %s FROM %s)", expr.SQL(column), strings.Join(values, ", "), expr.SQL(found), source)
		return found
	})
	return source, condition
}

// isPlainValueOf reports whether a comparison of t with a value of kind k cannot fail.
func isPlainValueOf(t datum.Type, k datum.Kind) bool {
	return k == datum.Null || k.IsInteger() && t.Kind.IsInteger() || k == t.Kind && t.Enum == nil && (k == datum.Text || k == datum.UUID)
}

// tableOf returns the name of a temporary table with the tuples of a set.
func (s *snapshot) tableOf(ctx context.Context, set expr.ProbeSet) (string, error) {
	if name, ok := s.sets[set]; ok {
		return name, nil
	}
	values, ok := set.(*policy.ValueSet)
	if !ok {
		return "", fmt.Errorf("read: DuckDB cannot evaluate a %T", set)
	}
	name, err := s.Store(ctx, values.Types, values.Tuples())
	if err != nil {
		return "", err
	}
	if s.sets == nil {
		s.sets = map[expr.ProbeSet]string{}
	}
	s.sets[set] = name
	return name, nil
}
