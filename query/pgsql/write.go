package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/pgvalue"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/pgfunc"
	"kalamlog.dev/kalam/query/sqltree"
)

// writer translates a statement that changes the rows of a table.
type writer struct {
	*analyzer
	table from
	with  string
	scope *scope // has the table
}

func (a *analyzer) newWriter(r *pg.RangeVar, with *pg.WithClause) writer {
	if a.relation(r).Query != "" {
		a.fail(r.Location, problem.Unsupported, "relation %q is read-only", r.Relname)
	}
	a.names.add(excluded)
	w := writer{analyzer: a, table: a.table(r), scope: new(scope)}
	w.with = a.with(with, w.scope).String() + when(with != nil, " ")
	w.scope.from, w.scope.clause = w.table, "a write"
	return w
}

const excluded = "excluded"

func (w writer) column(n *pg.Node) *column {
	r := n.GetResTarget()
	if len(r.Indirection) > 0 {
		w.unsupported(r.Location, "an assignment to a part of a column")
	}
	c := w.pick(w.table.columns, r.Name, r.Location)
	if c == nil {
		w.fail(r.Location, problem.UnknownColumn, "column %q of relation %q does not exist", r.Name, w.table.sources[0].name)
	}
	return c
}

// assigned translates the new value of a column.
func (a *analyzer) assigned(n *pg.Node, c pgvalue.Column, s *scope) string {
	if n.GetSetToDefault() != nil {
		return "DEFAULT"
	}
	x, err := a.env.Assign(a.newValue(n, s), c)
	if err != nil {
		a.check(location(n), err)
	}
	return x.Node.String()
}

func (w writer) assignedQuery(q *query, columns []*column) string {
	return w.convert(q, func(i int, x typed) typed { return w.must(-1)(w.env.Assign(x, columns[i].Column)) }, false).node().String()
}

func columnList(columns []*column) string {
	return "(" + commas(columns, func(c *column) string { return quote(c.Name) }) + ")"
}

// inserted returns the columns that n values fill.
func (w writer) inserted(named []*pg.Node, n int) []*column {
	columns := each(named, w.column)
	if len(named) == 0 {
		columns = visible(w.table.columns)
	} else if n < len(named) {
		w.fail(location(named[n]), problem.SyntaxError, "INSERT has more target columns than expressions")
	}
	if n > len(columns) {
		w.fail(-1, problem.SyntaxError, "INSERT has more expressions than target columns")
	}
	return columns[:n]
}

func overriding(kind pg.OverridingKind) string {
	return when(kind > pg.OverridingKind_OVERRIDING_NOT_SET, " "+strings.ReplaceAll(kind.String(), "_", " "))
}

func (w writer) valuesClause(named []*pg.Node, kind pg.OverridingKind, rows [][]*pg.Node, s *scope) string {
	if s.clause = "VALUES"; len(rows) == 0 || len(rows[0]) == 0 {
		return "DEFAULT VALUES"
	}
	columns := w.inserted(named, len(rows[0]))
	values := make([]string, len(columns))
	return columnList(columns) + overriding(kind) + " VALUES " + commas(rows, func(row []*pg.Node) string {
		for i, n := range row {
			values[i] = w.assigned(n, columns[i].Column, s)
		}
		return "(" + strings.Join(values, ", ") + ")"
	})
}

func (a *analyzer) insert(st *pg.InsertStmt) string {
	w := a.newWriter(st.Relation, st.WithClause)
	sel, outer := st.SelectStmt.GetSelectStmt(), w.scope.within(from{})
	var rows string
	if sel == nil || len(sel.ValuesLists) > 0 && len(sel.SortClause) == 0 && sel.LimitCount == nil && sel.LimitOffset == nil && sel.WithClause == nil {
		rows = w.valuesClause(st.Cols, st.Override, a.valueRows(sel.GetValuesLists()), outer)
	} else {
		q := a.query(sel, &scope{parent: outer})
		columns := w.inserted(st.Cols, len(q.targets))
		rows = columnList(columns) + overriding(st.Override) + " " + w.assignedQuery(q, columns)
	}
	return w.with + "INSERT INTO " + w.table.node.String() + " " + rows + w.onConflict(st.OnConflictClause) + w.returning(st.ReturningList)
}

// requalified returns the table f under a name, with another qualifier before its columns, or none.
func requalified(f from, name string, qualifier *sqltree.Node) from {
	src := &source{name: name}
	src.columns = each(f.columns, func(c *column) *column {
		n := sqltree.Name.With(c.Name)
		if qualifier != nil {
			n = sqltree.Path.Of(qualifier, n)
		}
		return &column{Column: c.Column, node: n, hidden: c.hidden}
	})
	return from{sources: []*source{src}, columns: src.columns}
}

func (w writer) onConflict(c *pg.OnConflictClause) string {
	if c == nil {
		return ""
	}
	sql := " ON CONFLICT"
	if name := c.Infer.GetConname(); name != "" {
		sql += " ON CONSTRAINT " + quote(name)
	} else if c.Infer != nil {
		s := &scope{from: requalified(w.table, w.table.sources[0].name, nil)}
		sql += " (" + commas(c.Infer.IndexElems, func(n *pg.Node) string {
			if e := n.GetIndexElem().Expr; e != nil {
				return sqltree.Group.Of(w.expr(e, s).Node).String()
			}
			return quote(n.GetIndexElem().Name)
		}) + ")" + clause("WHERE", w.condition(c.Infer.WhereClause, s, "WHERE"))
	}
	if c.Action == pg.OnConflictAction_ONCONFLICT_NOTHING {
		return sql + " DO NOTHING"
	}
	if c.Infer == nil {
		w.fail(c.Location, problem.SyntaxError, "ON CONFLICT DO UPDATE requires inference specification or constraint name")
	}
	s := w.scope.within(w.beside(w.table, requalified(w.table, excluded, sqltree.Word.With(excluded))))
	return sql + " DO UPDATE SET " + w.sets(c.TargetList, s) + clause("WHERE", w.condition(c.WhereClause, s, "WHERE"))
}

func (w writer) sets(list []*pg.Node, s *scope) string {
	var items []string
	s.clause = "UPDATE"
	for i, n := range list {
		c, value := w.column(n), n.GetResTarget().Val
		m := value.GetMultiAssignRef()
		if row := m.GetSource().GetRowExpr(); row != nil && len(row.Args) == int(m.Ncolumns) {
			value, m = row.Args[m.Colno-1], nil
		}
		if m == nil {
			items = append(items, quote(c.Name)+" = "+w.assigned(value, c.Column, s))
		} else if m.Colno == 1 {
			q, columns := new(query), each(list[i:i+int(m.Ncolumns)], w.column)
			if link := m.Source.GetSubLink(); link.GetSubLinkType() == pg.SubLinkType_EXPR_SUBLINK {
				q = w.subquery(link.Subselect, s)
			}
			if len(q.targets) != len(columns) {
				w.fail(location(m.Source), problem.SyntaxError, "number of columns does not match number of values")
			}
			items = append(items, columnList(columns)+" = ("+w.assignedQuery(q, columns)+")")
		}
	}
	return strings.Join(items, ", ")
}

func (w writer) returning(list []*pg.Node) string {
	if w.scope.clause = "RETURNING"; len(list) == 0 {
		return ""
	}
	w.scope.used = nil
	targets := w.targets(list, w.scope)
	if slices.ContainsFunc(w.scope.used, func(c *column) bool { return c.of != w.table.sources[0] }) {
		w.unsupported(location(list[0]), "a column of another table in RETURNING")
	}
	return clause("RETURNING", w.result(&query{targets: targets}).selectList())
}

func (a *analyzer) update(st *pg.UpdateStmt) string {
	w := a.newWriter(st.Relation, st.WithClause)
	rest := clause("FROM", a.fromClause(st.FromClause, w.scope)...) + clause("WHERE", a.condition(st.WhereClause, w.scope, "WHERE"))
	return w.with + "UPDATE " + w.table.node.String() + " SET " + w.sets(st.TargetList, w.scope) + rest + w.returning(st.ReturningList)
}

func (a *analyzer) delete(st *pg.DeleteStmt) string {
	w := a.newWriter(st.Relation, st.WithClause)
	return w.with + "DELETE" + clause("FROM", w.table.node) + clause("USING", a.fromClause(st.UsingClause, w.scope)...) +
		clause("WHERE", a.condition(st.WhereClause, w.scope, "WHERE")) + w.returning(st.ReturningList)
}

func (a *analyzer) merge(st *pg.MergeStmt) string {
	w := a.newWriter(st.Relation, st.WithClause)
	source := a.fromItem(st.SourceRelation, w.scope.within(from{}))
	w.scope.from = a.beside(source, w.table)
	return w.with + "MERGE" + clause("INTO", w.table.node) + clause("USING", source.node) + clause("ON", a.condition(st.JoinCondition, w.scope, "JOIN/ON")) +
		strings.Join(each(st.MergeWhenClauses, func(n *pg.Node) string { return w.mergeAction(n.GetMergeWhenClause(), source) }), "") +
		w.returning(st.ReturningList)
}

func (w writer) mergeAction(c *pg.MergeWhenClause, source from) string {
	kind := c.MatchKind - pg.MergeMatchKind_MERGE_WHEN_MATCHED
	s := w.scope.within([]from{w.scope.from, w.table, source}[kind])
	sql := " WHEN " + []string{"MATCHED", "NOT MATCHED BY SOURCE", "NOT MATCHED"}[kind] + clause("AND", w.condition(c.Condition, s, "WHEN")) + " THEN "
	switch c.CommandType {
	case pg.CmdType_CMD_UPDATE:
		return sql + "UPDATE SET " + w.sets(c.TargetList, s)
	case pg.CmdType_CMD_INSERT:
		return sql + "INSERT " + w.valuesClause(c.TargetList, c.Override, [][]*pg.Node{c.Values}, s)
	case pg.CmdType_CMD_DELETE:
		return sql + "DELETE"
	default:
		return sql + "DO NOTHING"
	}
}

// newValue is expr for the value of a column. See castEach.
func (a *analyzer) newValue(n *pg.Node, s *scope) typed {
	if c := n.GetTypeCast(); c.GetArg().GetCaseExpr() != nil && !a.defines && a.intercept == nil {
		if to := a.typeName(c.TypeName); to.OID == pgvalue.Float8 || to.OID == pgvalue.Numeric && to.Modifier() >= 0 {
			return a.coerce(a.caseExpr(c.Arg.GetCaseExpr(), &to, s), to, pgfunc.Explicit, c.Location)
		}
	}
	return a.expr(n, s)
}
