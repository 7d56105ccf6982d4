package pgsql

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// using translates the new value of a column in ALTER COLUMN TYPE. It becomes a call of parse.QueryFunction
// if only a query can compute it.
func (d *definer) using(n *pg.Node, to pgvalue.Column) (x typed) {
	at := location(n)
	err := d.attemptInlining(func() { x = d.must(at)(d.env.Assign(d.expr(n, d.scope), to)) })
	onlyInQuery := func(n *sqltree.Node) bool {
		return n.Is(sqltree.Lambda) || n.IsCall(duck.HostFunction, parse.RecordFunction) || n.Is(sqltree.Call) && parse.IsSequenceFunction(n.Text)
	}
	if hasSubquery(n) {
		d.unsupported(at, "a subquery in USING")
	}
	if !errors.Is(err, errNotInlinable) && !x.Node.Contains(onlyInQuery) && !x.Node.Contains(isQueryOrAggregate) {
		d.check(at, err)
		return x
	}
	inner, s := newAnalyzer(d.text, d.Options), &scope{from: d.scope.from, clause: "USING"}
	inner.must(at)(inner.env.Assign(inner.expr(n, s), to))
	var inputs []*sqltree.Node
	var list []string
	for _, c := range s.columns {
		if slices.Contains(s.used, c) {
			inputs = append(inputs, c.node)
			list = append(list, "$"+strconv.Itoa(len(inputs))+"::"+d.Catalog.CastType(c.Type, c.Type.Modifier())+" AS "+quote(c.Name))
		}
	}
	casts := "::" + d.Catalog.CastType(pgfunc.Unmodified(to.Type), -1)
	if to.Type.IsKeyed() { // the column stores its text
		casts += "::text" + when(to.Type.IsArray(), "[]")
	}
	sql := "SELECT (" + parenthesized(n) + ")" + casts + " FROM (SELECT " + strings.Join(list, ", ") + ") " + quote(s.sources[0].name)
	return typed{Node: sqltree.Call.With(parse.QueryFunction, append([]*sqltree.Node{sqltree.String.With(sql)}, inputs...)...), Type: to.Type}
}
