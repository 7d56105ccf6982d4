package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// dmlTranslator translates INSERT, UPDATE, DELETE and MERGE.
type dmlTranslator struct{ *analyzer }

// inWrite is the clause of the scope of a write.
const inWrite = "a write"

// writer translates a statement that changes the rows of a table.
type writer struct {
	*analyzer
	table from
	with  *sqltree.Node
	scope *scope // has the table
}

func (a dmlTranslator) newWriter(r *pg.RangeVar, with *pg.WithClause) writer {
	if fromTranslator(a).relation(r).Query != "" {
		hint := when(r.Schemaname == "cron", "use cron.alter_job and cron.unschedule; the server removes old runs itself")
		a.check(r.Location, problem.New(problem.Unsupported, "relation %q is read-only", r.Relname).WithHint("%s", hint))
	}
	a.names.add(sqltree.Excluded.Text)
	w := writer{analyzer: a.analyzer, table: a.table(r), scope: &scope{parent: a.staging.enclosing}}
	w.with = queryTranslator(a).with(with, w.scope)
	w.scope.from, w.scope.clause = w.table, inWrite
	return w
}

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
func (a *analyzer) assigned(n *pg.Node, c pgvalue.Column, s *scope) *sqltree.Node {
	if n.GetSetToDefault() != nil {
		return sqltree.Default
	}
	x, err := a.env.Assign(a.newValue(n, c.Type, s), c)
	if err != nil {
		a.check(location(n), err)
	}
	return a.staging.guard.Apply(numerics{a}.stored(x, c.Type, nil).Node)
}

func (w writer) assignedQuery(q *query, columns []*column) *sqltree.Node {
	return w.convert(q, func(i int, x typed) typed {
		return numerics{w.analyzer}.stored(w.must(-1)(w.env.Assign(x, columns[i].Column)), columns[i].Type, q)
	}, false).node()
}

func columnList(columns []*column) *sqltree.Node {
	return sqltree.Group.With("", each(columns, func(c *column) *sqltree.Node { return sqltree.Name.With(c.Name) })...)
}

// inserted returns the columns that n values fill.
func (w writer) inserted(named []*pg.Node, n int) []*column {
	columns := each(named, w.column)
	if len(named) == 0 {
		columns = visible(w.table.columns)
		if n == len(columns)+1 && w.Catalog.Dumping { // pg_dump --inserts writes the owner of a row last
			if owner := w.pick(w.table.columns, catalog.UserColumn, -1); owner != nil && owner.hidden {
				columns = append(columns, owner)
			}
		}
	} else if n < len(named) {
		w.fail(location(named[n]), problem.SyntaxError, "INSERT has more target columns than expressions")
	}
	if n > len(columns) {
		w.fail(-1, problem.SyntaxError, "INSERT has more expressions than target columns")
	}
	return w.bindings.noteInserted(columns[:n])
}

func overriding(kind pg.OverridingKind) *sqltree.Node {
	switch kind {
	case pg.OverridingKind_OVERRIDING_SYSTEM_VALUE:
		return sqltree.Overriding.With("SYSTEM")
	case pg.OverridingKind_OVERRIDING_USER_VALUE:
		return sqltree.Overriding.With("USER")
	default:
		return nil
	}
}

// valuesClauses returns the clauses of an INSERT from its columns to its values.
func (w writer) valuesClauses(named []*pg.Node, kind pg.OverridingKind, rows [][]*pg.Node, s *scope) []*sqltree.Node {
	s.clause = "VALUES"
	if len(rows) == 0 || len(rows[0]) == 0 {
		return []*sqltree.Node{sqltree.DefaultValues.With("")}
	}
	columns := w.inserted(named, len(rows[0]))
	values := make([]*sqltree.Node, len(columns))
	groups := each(rows, func(row []*pg.Node) *sqltree.Node {
		for i, n := range row {
			values[i] = w.assigned(n, columns[i].Column, s)
		}
		return sqltree.Group.Of(values...)
	})
	return []*sqltree.Node{columnList(columns), overriding(kind), sqltree.Values.Of(groups...)}
}

// isPlainValues reports whether a query is VALUES without further clauses.
func isPlainValues(q *pg.SelectStmt) bool {
	return len(q.ValuesLists) > 0 && len(q.SortClause) == 0 && q.LimitCount == nil && q.LimitOffset == nil && q.WithClause == nil
}

// selectSets turns the only row of VALUES into a SELECT if it calls a set-returning function.
func (w writer) selectSets(st *pg.InsertStmt) {
	sel := st.SelectStmt.GetSelectStmt()
	if len(sel.GetValuesLists()) != 1 || !isPlainValues(sel) || !slices.ContainsFunc(sel.ValuesLists[0].GetList().Items, w.callsSet) {
		return
	}
	row := queryTranslator{w.analyzer}.valueRows(sel.ValuesLists, w.scope.within(from{}))[0]
	columns := w.inserted(st.Cols, len(row))
	st.Cols, sel.ValuesLists = nil, nil
	for i, n := range row {
		if n.GetSetToDefault() == nil {
			st.Cols = append(st.Cols, pg.MakeResTargetNodeWithName(columns[i].Name, -1))
			sel.TargetList = append(sel.TargetList, pg.MakeResTargetNodeWithVal(n, -1))
		}
	}
}

// callsSet reports whether an expression may call a set-returning function outside its subqueries.
func (w writer) callsSet(n *pg.Node) (found bool) {
	if n.GetAConst() != nil || n.GetParamRef() != nil {
		return false
	}
	nested := map[*pg.FuncCall]bool{}
	visit(n, func(link *pg.SubLink) { visit(link.Subselect, func(f *pg.FuncCall) { nested[f] = true }) })
	visit(n, func(f *pg.FuncCall) {
		returnsSet := func(r *routinedef.Routine) bool { return r.Set }
		found = found || !nested[f] && (pgfunc.ReturnsSet(lastWord(f.Funcname)) || slices.ContainsFunc(caller{w.analyzer}.candidates(f), returnsSet))
	})
	return found
}

func (a dmlTranslator) insert(st *pg.InsertStmt) *sqltree.Node {
	w := a.newWriter(st.Relation, st.WithClause)
	w.selectSets(st)
	if v, ok := w.onView(triggerdef.Insert); ok {
		return v.insertInto(st)
	}
	sel, outer := st.SelectStmt.GetSelectStmt(), w.scope.within(from{})
	clauses := []*sqltree.Node{w.with, sqltree.Insert.Of(w.table.node)}
	if sel == nil || isPlainValues(sel) {
		clauses = append(clauses, w.valuesClauses(st.Cols, st.Override, queryTranslator(a).valueRows(sel.GetValuesLists(), outer), outer)...)
	} else {
		q := stager(a).lockedSource(a.query(sel, &scope{parent: outer}), outer)
		columns := w.inserted(st.Cols, len(q.targets))
		if len(columns) == 0 {
			clauses = append(clauses, a.withPlaceholder(q).node())
		} else {
			clauses = append(clauses, columnList(columns), overriding(st.Override), w.assignedQuery(q, columns))
		}
	}
	clauses = append(clauses, w.onConflict(st.OnConflictClause))
	w.declareXmax()
	return sqltree.Query.Of(append(clauses, w.returning(st.ReturningList))...)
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

func (w writer) where(n *pg.Node, s *scope) *sqltree.Node {
	return sqltree.Where.Of(w.condition(n, s, "WHERE"))
}

func (w writer) onConflict(c *pg.OnConflictClause) *sqltree.Node {
	if c == nil {
		return nil
	}
	var key, where *sqltree.Node
	if name := c.Infer.GetConname(); name != "" {
		key = sqltree.OnConstraint.Of(sqltree.Name.With(name))
	} else if c.Infer != nil {
		s := &scope{from: requalified(w.table, w.table.sources[0].name, nil)}
		indexed := func(n *sqltree.Node) *sqltree.Node {
			return numerics{w.analyzer}.indexed(n, w.table.sources[0].relation)
		}
		key = sqltree.Group.Of(each(c.Infer.IndexElems, func(n *pg.Node) *sqltree.Node {
			if e := n.GetIndexElem().Expr; e != nil {
				return sqltree.Group.Of(indexed(w.expr(e, s).Node))
			}
			name := n.GetIndexElem().Name
			if c := w.pick(s.columns, name, -1); c != nil {
				name = c.Name
			}
			return sqltree.Name.With(name)
		})...)
		where = indexed(w.where(c.Infer.WhereClause, s))
	}
	if c.Action == pg.OnConflictAction_ONCONFLICT_NOTHING {
		return sqltree.OnConflict.Of(key, where, sqltree.DoNothing.With(""))
	}
	if c.Infer == nil {
		w.fail(c.Location, problem.SyntaxError, "ON CONFLICT DO UPDATE requires inference specification or constraint name")
	}
	excluded := requalified(w.table, sqltree.Excluded.Text, sqltree.Excluded)
	numerics{w.analyzer}.widenLike(excluded.columns, w.table.columns)
	s := w.scope.within(fromTranslator{w.analyzer}.beside(w.table, excluded))
	return sqltree.OnConflict.Of(key, where, w.doUpdate(c, s))
}

func (w writer) doUpdate(c *pg.OnConflictClause, s *scope) *sqltree.Node {
	sets := each(slices.Concat(each(w.sets(c.TargetList, s).Args, w.byColumn)...), func(set *sqltree.Node) *sqltree.Node {
		to := w.pick(w.table.columns, set.Args[0].Text, -1).Type
		return sqltree.Infix.With("=", set.Args[0], stager{w.analyzer}.perConflict(set.Args[1], to, s))
	})
	where := stager{w.analyzer}.perConflict(w.condition(c.WhereClause, s, "WHERE"), pgvalue.Builtin(pgvalue.Bool), s)
	return sqltree.DoUpdate.Of(sqltree.Assignments.Of(sets...), sqltree.Where.Of(where))
}

// byColumn repeats the subquery of an assignment to several columns for each of them.
func (w writer) byColumn(set *sqltree.Node) []*sqltree.Node {
	names, rows := set.Args[0], set.Args[1]
	if names.Is(sqltree.Name) {
		return []*sqltree.Node{set}
	}
	if rows.HasEffects() || pgfunc.IsVolatile(typed{Node: rows}) || rows.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.Limit) }) {
		w.unsupported(-1, "LIMIT or a volatile function in a subquery that sets several columns in ON CONFLICT")
	}
	alias := sqltree.Name.With(w.names.add("assigned"))
	return each(names.Args, func(name *sqltree.Node) *sqltree.Node {
		return sqltree.Infix.With("=", name, selectFrom(sqltree.Columns.Of(sqltree.As.Of(rows, alias), names), sqltree.Path.Of(alias, name)))
	})
}

// declareXmax adds the system column that tells inserted rows from updated ones.
func (w writer) declareXmax() {
	if src := w.table.sources[0]; w.pick(src.columns, parse.Xmax, -1) == nil {
		c := &column{Column: pgvalue.Column{Name: parse.Xmax, Type: pgvalue.Builtin(pgvalue.Int8)}, of: src, hidden: true}
		c.node = sqltree.Path.Of(src.alias, sqltree.Name.With(c.Name))
		src.columns = append(slices.Clip(src.columns), c)
		w.scope.columns = src.columns
	}
}

func (w writer) sets(list []*pg.Node, s *scope) *sqltree.Node {
	s.clause = "UPDATE"
	items := w.partialSets(list, s)
	for i, n := range list {
		if isPartial(n) {
			continue
		}
		c, value := w.column(n), n.GetResTarget().Val
		m := value.GetMultiAssignRef()
		if row := m.GetSource().GetRowExpr(); row != nil && len(row.Args) == int(m.Ncolumns) {
			value, m = row.Args[m.Colno-1], nil
		}
		if m == nil {
			items = append(items, sqltree.Infix.With("=", sqltree.Name.With(c.Name), w.assigned(value, c.Column, s)))
		} else if m.Colno == 1 {
			q, columns := new(query), each(list[i:i+int(m.Ncolumns)], w.column)
			if link := m.Source.GetSubLink(); link.GetSubLinkType() == pg.SubLinkType_EXPR_SUBLINK {
				q = w.subquery(link.Subselect, s)
			}
			if len(q.targets) != len(columns) {
				w.fail(location(m.Source), problem.SyntaxError, "number of columns does not match number of values")
			}
			items = append(items, sqltree.Infix.With("=", columnList(columns), sqltree.Group.Of(w.assignedQuery(q, columns))))
		}
	}
	return sqltree.Assignments.Of(items...)
}

func (w writer) returning(list []*pg.Node) *sqltree.Node {
	w.scope.clause = "RETURNING"
	if len(list) == 0 {
		return nil
	}
	q := &query{targets: w.returnedTargets(list)}
	if w.staging.enclosing != nil || w.staging.allowed && (needsQuery(q.selectList()) || differsByRow(q.selectList())) {
		return sqltree.Returning.Of(stager{w.analyzer}.returnedInputs(q.targets, w.scope).selectList())
	}
	return sqltree.Returning.Of(w.result(q).selectList())
}

// write translates an INSERT, UPDATE, DELETE or MERGE. If it sets staging.view, the result is a query.
func (a dmlTranslator) write(n *pg.Node) *sqltree.Node {
	switch s := n.Node.(type) {
	case *pg.Node_InsertStmt:
		return a.insert(s.InsertStmt)
	case *pg.Node_UpdateStmt:
		return a.update(s.UpdateStmt)
	case *pg.Node_DeleteStmt:
		return a.delete(s.DeleteStmt)
	}
	return a.merge(n.GetMergeStmt())
}

func (a dmlTranslator) update(st *pg.UpdateStmt) *sqltree.Node {
	w := a.newWriter(st.Relation, st.WithClause)
	if v, ok := w.onView(triggerdef.Update); ok {
		return v.search(st.FromClause, st.WhereClause, st.TargetList, st.ReturningList)
	}
	others, where := sqltree.From.Of(w.others(st.FromClause, st.ReturningList)...), sqltree.Where.Of(w.found(st.WhereClause, "WHERE"))
	return sqltree.Query.Of(w.with, sqltree.Update.Of(w.table.node), w.sets(st.TargetList, w.scope), others, where, w.returning(st.ReturningList))
}

func (a dmlTranslator) delete(st *pg.DeleteStmt) *sqltree.Node {
	w := a.newWriter(st.Relation, st.WithClause)
	if v, ok := w.onView(triggerdef.Delete); ok {
		return v.search(st.UsingClause, st.WhereClause, nil, st.ReturningList)
	}
	return sqltree.Query.Of(w.with, sqltree.Delete.Of(w.table.node), sqltree.Using.Of(w.others(st.UsingClause, st.ReturningList)...),
		sqltree.Where.Of(w.found(st.WhereClause, "WHERE")), w.returning(st.ReturningList))
}

func (a dmlTranslator) merge(st *pg.MergeStmt) *sqltree.Node {
	w := a.newWriter(st.Relation, st.WithClause)
	source := fromTranslator(a).fromItem(st.SourceRelation, w.scope.within(from{}))
	w.scope.from = fromTranslator(a).beside(source, w.table)
	using := sqltree.Using.Of(sqltree.On.Of(source.node, w.found(st.JoinCondition, "JOIN/ON")))
	clauses := []*sqltree.Node{w.with, sqltree.Clause.With("MERGE INTO", w.table.node), using}
	for _, n := range st.MergeWhenClauses {
		clauses = append(clauses, w.mergeAction(n.GetMergeWhenClause(), source))
	}
	return sqltree.Query.Of(append(clauses, w.returning(st.ReturningList))...)
}

func (w writer) mergeAction(c *pg.MergeWhenClause, source from) *sqltree.Node {
	kind := c.MatchKind - pg.MergeMatchKind_MERGE_WHEN_MATCHED
	s := w.scope.within([]from{w.scope.from, w.table, source}[kind])
	match := sqltree.Word.With([]string{"MATCHED", "NOT MATCHED BY SOURCE", "NOT MATCHED"}[kind])
	test := sqltree.Chain("AND", match, w.condition(c.Condition, s, "WHEN"))
	switch c.CommandType {
	case pg.CmdType_CMD_UPDATE:
		return sqltree.When.Of(test, sqltree.Clause.With("UPDATE", w.sets(c.TargetList, s)))
	case pg.CmdType_CMD_INSERT:
		return sqltree.When.Of(test, sqltree.Clause.With("INSERT", w.mergedValues(c, s)...))
	case pg.CmdType_CMD_DELETE:
		return sqltree.When.Of(test, sqltree.Word.With("DELETE"))
	default:
		return sqltree.When.Of(test, sqltree.DoNothing.With(""))
	}
}

// newValue is expr for the value of a column. See castEach.
func (a *analyzer) newValue(n *pg.Node, column pgvalue.Type, s *scope) typed {
	if c := n.GetTypeCast(); c.GetArg().GetCaseExpr() != nil && !a.defines && a.intercept == nil {
		if to := a.typeName(c.TypeName); to.OID == pgvalue.Float8 || to.OID == pgvalue.Numeric && to.Modifier() >= 0 {
			return a.coerce(exprTranslator{a}.caseExpr(c.Arg.GetCaseExpr(), &to, s), to, pgfunc.Explicit, c.Location)
		}
	}
	return exprTranslator{a}.exprFor(n, column, pgfunc.Assignment, s)
}
