package pgsql

import (
	"cmp"
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

func (a ddlTranslator) view(s *pg.ViewStmt) string {
	if s.WithCheckOption != pg.ViewCheckOption_NO_CHECK_OPTION {
		a.unsupported(-1, "WITH CHECK OPTION")
	}
	s.Options = a.takeZone(s.Options)
	columns, body := a.viewBody(s.Query, s.Aliases)
	return "CREATE " + when(s.Replace, "OR REPLACE ") + "VIEW " + a.newName(s.View) + columns + options(s.Options) + " AS " + body
}

// tableAs translates CREATE TABLE AS, SELECT INTO and CREATE MATERIALIZED VIEW.
func (a ddlTranslator) tableAs(s *pg.CreateTableAsStmt) string {
	name := when(s.IfNotExists, "IF NOT EXISTS ") + a.newName(s.Into.Rel)
	a.onCommit(s.Into.OnCommit, s.Into.Rel)
	if s.Objtype == pg.ObjectType_OBJECT_MATVIEW {
		a.materializes, s.Into.Options = true, a.takeZone(s.Into.Options)
		a.replaced, _ = a.Catalog.Relation(s.Into.Rel.Schemaname, s.Into.Rel.Relname) // it need not exist
		columns, body := a.viewBody(s.Query, s.Into.ColNames)
		columns = a.withViewKey(columns)
		body += when(s.Into.SkipData, " WITH NO DATA")
		return "CREATE " + when(replacing(a.text, "materialized") != nil, "OR REPLACE ") + "MATERIALIZED VIEW " + name + columns + options(s.Into.Options) + " AS " + body
	}
	a.widens, a.staging.definesExactly = true, !a.BeforeConversions
	q := a.stored(s.Query, s.Into.ColNames)
	a.out.ViewZone = when(a.staging.readsView, a.Zone.String())
	if a.readsPadded { // it may read a view, whose length is outdated after its source is widened
		for i := range a.out.Chars {
			a.out.Chars[i] = row.Char{}
		}
	}
	a.out.Unscaled = a.unscaledColumns(s.Query, q)
	if s.Into.SkipData {
		q.tail = tail{limit: sqltree.Int(0)}
	}
	a.staging.guard.OnlyReturned = true // released versions round casts and products here
	for _, t := range q.targets {
		numerics(a).protect(t.typed)
	}
	a.staging.exact.Returns = func(i, parts int) bool {
		if parts == 0 || !hasOwnScale(q.targets[i].Type) {
			return false
		}
		a.out.Aliases[i] = pgvalue.Builtin(pgvalue.Numeric).Held.AsColumn()
		return true
	}
	return "CREATE TABLE " + name + options(s.Into.Options) + " AS " + a.staging.final(q.node()).String()
}

// unscaledColumns returns the numeric columns of q whose scale comes from neither a table nor a cast,
// and so must not round later values. It omits those with more digits than such a column holds.
func (a ddlTranslator) unscaledColumns(tree *pg.Node, q *query) (places []int) {
	declared := map[int32]bool{}
	visit(tree, func(t *pg.TypeName) {
		if lastWord(t.Names) == "numeric" {
			declared[a.typeName(t).Modifier()] = true
		}
	})
	visit(tree, func(s *pg.SelectStmt) {
		if s.Larg != nil { // a set operation hides the origin of its columns
			visit(s, func(r *pg.RangeVar) {
				succeeds(func() { // it may name a query of WITH
					for _, c := range a.table(r).columns {
						declared[c.Type.Modifier()] = true
					}
				})
			})
		}
	})
	for i, c := range q.columns() {
		if t := c.Type; t.OID == pgvalue.Numeric && t.Held.Scale <= t.Held.AsColumn().Scale && (t.Modifier() < 0 || c.Table == 0 && !declared[t.Modifier()]) ||
			t.Held.KeepsDigits() && a.staging.readsLong {
			places = append(places, i)
		}
	}
	return places
}

func (a ddlTranslator) newName(r *pg.RangeVar) string {
	return quote(a.create(r).Schemaname) + "." + quote(r.Relname)
}

// stored translates the query of a new relation, whose first columns have the given names.
func (a ddlTranslator) stored(n *pg.Node, names []*pg.Node) *query {
	a.stores, a.out.Aliases = true, map[int]datum.Type{}
	q := a.convert(a.subquery(n, nil), func(_ int, x typed) typed {
		if x.Type.IsAliased() {
			return a.coerce(x, pgfunc.AsStored(x.Type), pgfunc.Implicit, -1)
		}
		return a.must(-1)(a.env.Output(x))
	}, true)
	if len(names) > len(q.targets) {
		a.fail(-1, problem.SyntaxError, "too many column names were specified")
	}
	if len(q.targets) == 0 {
		q = a.withPlaceholder(q)
	} else if len(names) > 0 && q.set != nil {
		q = a.wrap(q)
	}
	for i, name := range words(names) {
		q.targets[i].name = name
	}
	q = a.withEscapedNames(q)
	a.out.Chars = a.charColumns(q)
	for i, t := range q.targets {
		if held := t.Type.Held.Base(); held.Kind == datum.Decimal && held.Width != 0 {
			a.out.Unscaled = append(a.out.Unscaled, i)
		}
	}
	labels := q.labels()
	for i, t := range q.targets {
		if t.Type.IsAliased() {
			a.out.Aliases[i] = t.Type.Stored()
		}
		if labels[i].Text != t.name {
			a.fail(-1, problem.DuplicateColumn, "column %q specified more than once", t.name)
		}
	}
	return q
}

// withPlaceholder gives a query without columns the column pgcatalog.NoColumns.
func (a *analyzer) withPlaceholder(q *query) *query {
	if q.set != nil {
		q = a.wrap(q)
	}
	q.targets = []target{{typed: of(pgvalue.Bool, sqltree.True), name: pgcatalog.NoColumns}}
	return q
}

func (a ddlTranslator) charColumns(q *query) map[int]row.Char {
	all := map[int]row.Char{}
	for i, c := range q.columns() {
		if c.Type.OID == pgvalue.BPChar {
			all[i] = row.Char{Width: c.Type.Held.Width, Trimmed: q.targets[i].Trimmed || c.Table != 0 && !a.readsPadded}
		}
	}
	return all
}

func options(list []*pg.Node) string {
	list = slices.DeleteFunc(list, func(n *pg.Node) bool { return parse.IsStorageParameter(n.GetDefElem().Defname) })
	return when(len(list) > 0, " WITH ("+commas(list, func(n *pg.Node) string {
		o := n.GetDefElem()
		number := when(o.Arg.GetInteger() != nil, strconv.Itoa(int(o.Arg.GetInteger().GetIval())))
		return quote(o.Defname) + " = " + literal(cmp.Or(number, o.Arg.GetString_().GetSval(), o.Arg.GetFloat().GetFval(), lastWord(o.Arg.GetTypeName().GetNames()), when(o.Arg == nil, "true")))
	})+")")
}
