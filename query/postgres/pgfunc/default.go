package pgfunc

import (
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Generator returns the call that x consists of, apart from conversions that the engine also applies
// when it stores the value in a column of type t. The engine accepts only the plain call as a default.
// The result is nil for other expressions.
func Generator(x Expr, t pgvalue.Type) *sqltree.Node {
	for n, isTime := x.Node, categoryOf(t) == 'D'; ; n = n.Args[0] {
		switch {
		case n.IsCall("now", "pg_gen_random_uuid", "uuid_v7"):
			return n
		case n.Is(sqltree.Cast) && (n.Text == t.Held.String() || isTime && isAmong(n.Text, "TIMESTAMP TIMESTAMPTZ")):
		case isTime && n.IsCall("pg_round_time", "pg_round_timestamp", "pg_round_timestamptz") && n.Args[1].Equal(sqltree.Int(t.Modifier())):
		default:
			return nil
		}
	}
}
