package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// fromTranslator translates the items of a FROM clause.
type fromTranslator struct{ *analyzer }

// fromClause adds the items of a FROM clause to s, and returns their translation.
func (a fromTranslator) fromClause(items []*pg.Node, s *scope) (all []*sqltree.Node) {
	for i, n := range items {
		item := a.fromItem(n, s)
		if call := searchQueryCall(n, item); call != nil && a.Standing && (len(all) > 0 || i+1 < len(items)) {
			item.columns[0].node = a.expr(call, s.within(s.from)).Node // a live query without a join is incremental
		} else {
			all = append(all, item.node)
		}
		s.from = a.beside(s.from, item)
	}
	return all
}

// searchQueryCall returns the call of an item that only names the query of a text search, or nil.
func searchQueryCall(n *pg.Node, item from) *pg.Node {
	if n.GetRangeFunction() == nil || len(item.columns) != 1 || item.columns[0].Type.OID != pgvalue.TSQuery {
		return nil
	}
	call := n.GetRangeFunction().Functions[0].GetList().Items[0]
	_, name := qualified(call.GetFuncCall().GetFuncname())
	return when(strings.HasSuffix(name, "to_tsquery"), call)
}

// beside combines the names of two items.
func (a fromTranslator) beside(left, right from) from {
	for _, r := range right.sources {
		for _, l := range left.sources {
			if l.name == r.name && l.name != "" && (l.namespace == r.namespace || l.namespace == "" || r.namespace == "") {
				a.invalid(-1, "42712", "table name %q specified more than once", r.name)
			}
		}
	}
	return from{sources: slices.Concat(left.sources, right.sources), columns: slices.Concat(left.columns, right.columns)}
}

// fromItem translates an item. s has the items to its left, which only a lateral one sees.
func (a fromTranslator) fromItem(n *pg.Node, s *scope) from {
	switch item := n.Node.(type) {
	case *pg.Node_RangeVar:
		if c := s.findCTE(item.RangeVar); c != nil {
			return queryTranslator(a).readCTE(c, item.RangeVar)
		}
		if f, ok := stager(a).given(item.RangeVar); ok {
			return f
		}
		return confiner(a).confined(a.table(item.RangeVar), s)
	case *pg.Node_JoinExpr:
		return a.join(item.JoinExpr, s)
	case *pg.Node_RangeTableSample:
		return confiner(a).confined(history(a).asOf(item.RangeTableSample, s), s)
	case *pg.Node_RangeFunction:
		if f := changesCall(item.RangeFunction); f != nil {
			return confiner(a).confined(history(a).changes(f, item.RangeFunction.Alias, s), s)
		}
		if f, ok := caller(a).item(item.RangeFunction, s); ok {
			return a.bindings.noteItem(item.RangeFunction, f)
		}
		return a.bindings.noteItem(item.RangeFunction, a.functionItem(item.RangeFunction, s))
	case *pg.Node_RangeSubselect:
		sub := item.RangeSubselect
		if !sub.Lateral {
			s = s.within(from{})
		}
		q := stager(a).shared(a.subquery(sub.Subquery, s), s, s.tree)
		f := a.derived(q.nested(), "", q, sub.Alias)
		f.node = lateralIf(sub.Lateral, f.node)
		return f
	}
	a.unsupported(location(n), "this item of FROM")
	return from{}
}

func lateralIf(lateral bool, item *sqltree.Node) *sqltree.Node {
	if lateral {
		return sqltree.Lateral.Of(item)
	}
	return item
}

func (a fromTranslator) relation(r *pg.RangeVar) *pgcatalog.Relation {
	a.checkDatabase(r)
	rel, err := a.Catalog.Relation(r.Schemaname, r.Relname)
	a.check(r.Location, err)
	return rel
}

func (a *analyzer) checkDatabase(r *pg.RangeVar) {
	if r.Catalogname != "" && r.Catalogname != pgcatalog.Database {
		a.unsupported(r.Location, "a reference to another database")
	}
}

func (a *analyzer) table(r *pg.RangeVar) from {
	rel := fromTranslator{a}.relation(r)
	src := a.newSource(r.Relname, r.Alias)
	if a.definer.Role != "" {
		as := a.definer
		as.CallerRows = as.CallerRows && !a.named[r.Location]
		src.alias = sqltree.Name.With(as.Alias(a.names.add("t")))
	}
	src.relation, src.location = catalog.ViewUse{Namespace: rel.Namespace, Name: rel.Name}, r.Location
	numerics{a}.readExactly(src)
	if a.Standing {
		a.staging.relations = append(a.staging.relations, src.relation)
	}
	a.staging.readsView = a.staging.readsView || a.Catalog.Catalog.StoredView(rel.Namespace, rel.Name) != nil
	if hasUserRows(a.Catalog.Catalog, src.relation) {
		a.userSources = append(a.userSources, src)
		a.staging.perUser++
	}
	if r.Alias == nil {
		src.namespace = rel.Namespace
	}
	for _, c := range rel.Columns {
		own := &column{Column: c.Column, node: sqltree.Path.Of(src.alias, sqltree.Name.With(c.Name)), of: src, field: c.Name, hidden: c.Hidden, notNull: c.NotNull}
		own.system = catalog.IsSystemName(c.Name)
		own.trimmed = c.Trimmed && !a.defines && !a.stores // a definition outlives the mark
		a.readsPadded = a.readsPadded || c.Type.OID == pgvalue.BPChar && !c.Trimmed
		if src.columns = append(src.columns, own); c.Key {
			src.key = append(src.key, own)
		}
	}
	numerics{a}.widenColumns(src)
	item := sqltree.Path.Of(sqltree.Name.With(rel.Namespace), sqltree.Name.With(rel.Name))
	if rel.Query != "" {
		item = sqltree.Opaque.With(rel.Query)
	}
	if src.alias.Text != rel.Name || rel.Query != "" {
		item = sqltree.As.Of(item, src.alias)
	}
	return fromTranslator{a}.named(item, src, r.Alias)
}

// newSource returns a source whose alias is unique in the statement, so that no name can be captured.
func (a *analyzer) newSource(name string, alias *pg.Alias) *source {
	name = cmp.Or(alias.GetAliasname(), name)
	return &source{name: name, alias: sqltree.Name.With(a.names.add(cmp.Or(name, "subquery")))}
}

// named applies the column names of an alias.
func (a fromTranslator) named(item *sqltree.Node, src *source, alias *pg.Alias) from {
	columns, names := visible(src.columns), words(alias.GetColnames())
	if len(names) > len(columns) {
		a.invalid(-1, "42P10", "table %q has %d columns available but %d columns specified", src.name, len(columns), len(names))
	}
	for _, c := range columns {
		if c.Type.Held.Kind.IsJSON() || c.Type.OID == pgvalue.Record {
			a.documents = append(a.documents, c.Name)
		}
	}
	for i, name := range names {
		columns[i].Name = name
	}
	return from{item, []*source{src}, src.columns}
}

// derived gives an alias to an item that has the columns of q.
func (a *analyzer) derived(item *sqltree.Node, name string, q *query, alias *pg.Alias) from {
	src, columns := a.newSource(name, alias), q.columns()
	for i, label := range q.labels() {
		src.columns = append(src.columns, &column{Column: columns[i], node: sqltree.Path.Of(src.alias, label), of: src, notNull: q.targets[i].isNotNull()})
		src.columns[i].system = q.targets[i].column != nil && q.targets[i].column.system
		numerics{a}.link(src.columns[i].value(), q.targets[i].Node)
	}
	return fromTranslator{a}.named(sqltree.As.Of(item, src.alias), src, alias)
}

func (a fromTranslator) join(j *pg.JoinExpr, s *scope) from {
	left := a.fromItem(j.Larg, s)
	right := a.fromItem(j.Rarg, s.within(a.beside(s.from, left)))
	out, kind := a.beside(left, right), strings.TrimPrefix(j.Jointype.String(), "JOIN_")
	on := a.condition(j.Quals, s.within(out), "JOIN/ON")
	if j.IsNatural || len(j.UsingClause) > 0 {
		on = a.using(j, left, right, &out)
	}
	for i, src := range out.sources {
		isLeft := i < len(left.sources)
		src.nullable = src.nullable || kind == "FULL" || kind == "RIGHT" && isLeft || kind == "LEFT" && !isLeft
	}
	l, r := s.marked(left), s.marked(right)
	if j.Rarg.GetJoinExpr() != nil {
		r = sqltree.Group.Of(r)
	}
	out.node = sqltree.On.Of(sqltree.Join.With(kind, l, r), cmp.Or(on, sqltree.True))
	if on == nil && kind == "INNER" {
		out.node = sqltree.Join.With("CROSS", l, r)
	}
	if j.Alias == nil {
		return out
	}
	columns := each(visible(out.columns), func(c *column) *column { return &column{Column: c.Column, node: c.node, system: c.system} })
	aliased := &source{name: j.Alias.Aliasname, columns: columns}
	a.bindings.noteJoinAlias(j, aliased, visible(out.columns))
	return a.named(out.node, aliased, j.Alias)
}

// using returns the condition of USING or NATURAL, and merges those columns of out.
func (a fromTranslator) using(j *pg.JoinExpr, left, right from, out *from) *sqltree.Node {
	names := words(j.UsingClause)
	for _, c := range visible(left.columns) {
		if j.IsNatural && a.pick(visible(right.columns), catalog.UnescapedName(c.Name), -1) != nil {
			names = append(names, catalog.UnescapedName(c.Name))
		}
	}
	var conditions []*sqltree.Node
	var pairs [][2]*column
	merged := each(names, func(name string) *column {
		l, r := a.pick(left.columns, name, -1), a.pick(right.columns, name, -1)
		if l == nil || r == nil {
			a.fail(-1, problem.UnknownColumn, "column %q specified in USING clause does not exist in both tables", name)
		}
		out.columns = slices.DeleteFunc(out.columns, func(c *column) bool { return c == l || c == r })
		conditions = append(conditions, a.must(-1)(a.env.Operator("=", l.value(), r.value())).Node)
		pairs = append(pairs, [2]*column{l, r})
		if j.Jointype == pg.JoinType_JOIN_RIGHT {
			l, r = r, l
		}
		both := a.unify("JOIN/USING", -1, l.value(), r.value())
		if j.Jointype == pg.JoinType_JOIN_FULL {
			both[0].Node = sqltree.Call.With("coalesce", pgfunc.Nodes(both)...)
		} else if both[0].Node.Equal(l.node) {
			return l
		}
		return &column{Column: pgvalue.Column{Name: name, Type: both[0].Type}, node: both[0].Node}
	})
	a.bindings.noteUsing(j, pairs, merged)
	out.columns = a.bindings.noteJoin(left, merged, slices.Concat(merged, out.columns))
	if j.JoinUsingAlias != nil {
		out.sources = append(out.sources, &source{name: j.JoinUsingAlias.Aliasname, columns: merged})
	}
	return sqltree.Chain("AND", conditions...)
}

// functionItem translates function calls to a subquery that unnests their lists side by side.
func (a fromTranslator) functionItem(r *pg.RangeFunction, s *scope) from {
	if s = s.within(s.from); len(r.Coldeflist) > 0 {
		return a.jsonRecords(r, s)
	}
	calls, q := a.functionCalls(r), new(query)
	used, guarded := s.watchAll(), branchGuard(a).inputGuard(s.parent)
	var lengths []*sqltree.Node
	var last pgfunc.Result
	for _, n := range calls {
		last = a.asSet(n, s)
		for _, c := range last.Set {
			name := cmp.Or(c.Name, when(len(calls) == 1, r.Alias.GetAliasname()), columnName(n))
			q.targets = append(q.targets, target{typed: typed{Node: sqltree.Call.With("unnest", guarded(c.List)), Type: c.Type}, name: name})
		}
		lengths = append(lengths, sqltree.Call.With("len", guarded(last.Set[0].List)))
	}
	if r.Ordinality {
		numbers := sqltree.Fill("unnest(generate_series(1, greatest($*)))", lengths...)
		q.targets = append(q.targets, target{typed: of(pgvalue.Int8, numbers), name: "ordinality"})
	}
	q.where = when(hasInterval(used()), perRow)
	q = layers(a).withSharedArguments(q)
	composite := slices.ContainsFunc(q.targets, func(t target) bool { return t.Type.IsComposite() }) && len(last.Set) == 1
	if composite {
		q, last.Table = exprTranslator(a).expandComposites(q), nil
	}
	table := when(len(calls) == 1 && !r.Ordinality && q.where == nil && last.Table != nil && guarded(last.Table).Equal(last.Table), last.Table)
	f := a.derived(cmp.Or(table, q.nested()), columnName(calls[0]), q, r.Alias)
	if table != nil {
		f.node = sqltree.Columns.Of(f.node, sqltree.Group.Of(q.labels()...))
	}
	f.sources[0].scalar = len(q.targets) == 1 && !composite
	return f
}

// functionCalls returns the calls of an item, with one call of unnest for each of its arguments.
func (a fromTranslator) functionCalls(r *pg.RangeFunction) (calls []*pg.Node) {
	for _, pair := range r.Functions {
		items := pair.GetList().Items
		if items[1].GetList() != nil {
			a.unsupported(location(items[0]), "a column definition list")
		}
		f := items[0].GetFuncCall()
		if _, name := qualified(f.GetFuncname()); name != "unnest" || len(f.Args) == 0 {
			calls = append(calls, items[0])
			continue
		}
		for _, arg := range f.Args {
			calls = append(calls, pg.MakeFuncCallNode(f.Funcname, []*pg.Node{arg}, f.Location))
		}
	}
	return calls
}

// asSet translates a call in FROM. A scalar becomes a set of one row.
func (a fromTranslator) asSet(n *pg.Node, s *scope) (r pgfunc.Result) {
	if s.clause = "functions in FROM"; n.GetFuncCall() != nil {
		r = exprTranslator(a).call(n.GetFuncCall(), s)
	} else {
		r.Expr = a.expr(n, s)
	}
	if r.Kind != pgfunc.SetReturning {
		r.Set = []pgfunc.SetColumn{{Column: pgvalue.Column{Type: r.Type}, List: sqltree.Fill("ARRAY[$1]", r.Node)}}
	}
	return r
}
