package pgsql

import (
	"cmp"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// A default that is computed for each write is stored as its translation for UTC, which all other
// interfaces use. A session in another time zone translates the source of the default again.

// assignedIn translates the value of a column for a time zone. Its literals keep their meaning.
func (d *definer) assignedIn(zone *time.Location, n *pg.Node, c pgvalue.Column) (value, assigned typed) {
	defer func(env pgfunc.Env) { d.env = env }(d.env)
	d.env.LiteralStyle = cmp.Or(d.env.LiteralStyle, &pgvalue.Style{Zone: d.env.Zone, Notation: d.env.Notation})
	d.env.Zone = zone
	value = d.expr(n, d.scope)
	return value, d.must(location(n))(d.env.Assign(value, c))
}

// computedInUTC returns the stored form of a default that depends on the time or on random values. It
// returns nil for other expressions.
func (d *definer) computedInUTC(n *pg.Node, c pgvalue.Column) *sqltree.Node {
	value, assigned := d.assignedIn(time.UTC, n, c)
	if call := pgfunc.Generator(value, c.Type); call != nil {
		return call
	}
	tree, err := parse.Expr(assigned.Node.String())
	return when(err == nil && (expr.Calls(tree, funckind.Clock) || expr.Calls(tree, funckind.Random)), assigned.Node)
}

// LocalDefault returns the default of a column in the time zone of o, for expr.CompileLocal. The result
// is nil if the stored default has the same value.
func LocalDefault(c *row.Column, o Options) (local expr.Node) {
	source := c.Default.Source
	if source == nil || source.SQL == "" {
		return localClock(c, o.Zone)
	}
	o.LiteralStyle = nil
	d := &definer{analyzer: newAnalyzer(source.SQL, o), scope: new(scope)}
	d.defines = true
	succeeds(func() { // it fails for a type that the caller may not name
		n, column := d.recorded(source), pgvalue.Column{Name: c.Name, Type: pgvalue.Of(c.Type)}
		storedIn := d.env.Zone
		if c.Default.Func != "" {
			storedIn = time.UTC
		}
		_, stored := d.assignedIn(storedIn, n, column)
		if _, own := d.assignedIn(o.Zone, n, column); !own.Node.Equal(stored.Node) {
			tree, err := parse.Expr(own.Node.String())
			require(err == nil)
			local = expr.Extend(expr.RenameCalls(tree, "random", pgeval.Random))
		}
	})
	return local
}

// localClock is LocalDefault for a default in Kalam's dialect. The time zone applies to current_date,
// to localtimestamp and to the assignment, but explicit casts stay in UTC.
func localClock(c *row.Column, zone *time.Location) expr.Node {
	n := c.Default.Call()
	if !expr.Calls(n, funckind.Clock) {
		return nil
	}
	convert := func(function string, n expr.Node, to datum.Kind) expr.Node {
		args := []expr.Node{n, expr.Literal{Value: datum.TextOf(zone.String())}}
		return expr.Cast{X: expr.Call{Name: function, Args: args}, Type: datum.Type{Kind: to}}
	}
	isLocal := func(k datum.Kind) bool { return k == datum.Date || k == datum.Time || k == datum.Timestamp }
	from, hasLocal := kindOf(n), false
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		if f, ok := n.(expr.Call); ok && builtin.FunctionKindOf(f.Name) == funckind.Clock && isLocal(kindOf(f)) {
			hasLocal = true
			return convert("pg_to_local", expr.Call{Name: "now"}, kindOf(f))
		}
		return n
	})
	switch to := c.Type.Kind; {
	case from == datum.TimestampTZ && hasLocal: // a cast in UTC would misread the local time
		return nil
	case from == datum.TimestampTZ && isLocal(to):
		return convert("pg_to_local", n, to)
	case !hasLocal:
		return nil
	case isLocal(from) && to == datum.TimestampTZ:
		return convert("pg_from_local", n, to)
	}
	return n
}

// kindOf returns the kind of an expression that may read the clock, or Null if it does not compile.
func kindOf(n expr.Node) datum.Kind {
	p, err := expr.Compile(expr.Rewrite(n, func(n expr.Node) expr.Node {
		if f, ok := n.(expr.Call); ok && builtin.FunctionKindOf(f.Name) == funckind.Clock {
			v, _, _ := expr.Session{}.Call(f) // the default is valid
			return expr.Literal{Value: v}
		}
		return n
	}), nil)
	if err != nil {
		return datum.Null
	}
	return p.Type().Kind
}
