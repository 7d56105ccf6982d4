package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// ViewWrite says that the rows of a query are the input of the INSTEAD OF triggers of a view. Each has
// the old row unless Op is Insert, then the values of Assigned, and then other inputs of RETURNING.
type ViewWrite struct {
	View     *catalog.StoredView
	Op       triggerdef.Events
	Assigned []int // positions in the view

	// Returned has the positions of the inputs of RETURNING. They count the columns of the view first, and
	// then the other inputs.
	Returned []int
}

// viewWriter translates a write to a view into the query of a ViewWrite.
type viewWriter struct {
	writer
	*ViewWrite
}

// onView returns a viewWriter if the target of w is a view with an INSTEAD OF trigger for op.
func (w writer) onView(op triggerdef.Events) (_ viewWriter, ok bool) {
	name := w.table.sources[0].relation
	view := w.Catalog.Catalog.StoredView(name.Namespace, name.Name)
	if view == nil {
		return viewWriter{}, false
	}
	triggers, err := triggerdef.OnView(w.Catalog.Catalog, view)
	w.check(-1, err)
	return viewWriter{w, &ViewWrite{View: view, Op: op}}, triggerdef.Replaced(triggers)&op != 0
}

// assign adds a column to Assigned, and reports whether it is new there.
func (w viewWriter) assign(c *column) bool {
	place := slices.Index(w.table.columns, c)
	isNew := !slices.Contains(w.Assigned, place)
	w.Assigned = append(w.Assigned, place)
	return isNew
}

// passed converts the new value of a column. A number becomes text, which keeps its digits. q is the query
// that has x in its select list, or nil.
func (w viewWriter) passed(x typed, c *column, q *query, at int32) typed {
	if !pgfunc.Assignable(x.Type, c.Type) {
		w.must(at)(w.env.Assign(x, c.Column)) // it has the error
	}
	to := c.Type
	if hasOwnScale(to) && to.Domain == nil { // its scale is no limit
		to = pgvalue.Builtin(pgvalue.Numeric)
	}
	if x = w.coerce(x, to, pgfunc.Assignment, at); c.Type.OID != pgvalue.Numeric {
		return x
	}
	if text := spelled(x, q, digits.Passed); text != nil {
		return of(pgvalue.Text, text)
	}
	return w.coerce(x, pgvalue.Builtin(pgvalue.Text), pgfunc.Explicit, at)
}

// value translates the new value of a column. The columns of a view have no defaults.
func (w viewWriter) value(n *pg.Node, c *column, s *scope) typed {
	if n.GetSetToDefault() != nil {
		return w.passed(null, c, nil, -1)
	}
	return w.passed(w.newValue(n, c.Type, s), c, nil, location(n))
}

// insertedColumns is writer.inserted, and sets Assigned.
func (w viewWriter) insertedColumns(named []*pg.Node, n int) []*column {
	columns := w.inserted(named, n)
	for _, c := range columns {
		if !w.assign(c) {
			w.fail(-1, problem.DuplicateColumn, "column %q specified more than once", c.Name)
		}
	}
	return columns
}

func (w viewWriter) insertInto(st *pg.InsertStmt) *sqltree.Node {
	if c := st.OnConflictClause; c != nil && (c.Infer != nil || c.Action != pg.OnConflictAction_ONCONFLICT_NOTHING) {
		w.invalid(-1, "42P10", "there is no unique or exclusion constraint matching the ON CONFLICT specification")
	}
	q, outer := new(query), w.scope.within(from{})
	switch sel := st.SelectStmt.GetSelectStmt(); {
	case sel == nil:
	case isPlainValues(sel):
		q = w.listedRows(st.Cols, queryTranslator{w.analyzer}.valueRows(sel.ValuesLists, outer), outer)
	default:
		given := w.query(sel, &scope{parent: outer})
		columns := w.insertedColumns(st.Cols, len(given.targets))
		q = w.convert(given, func(i int, x typed) typed { return w.passed(x, columns[i], given, -1) }, false)
		if w.with != nil {
			q = w.wrap(q)
		}
	}
	return w.complete(q, st.ReturningList)
}

// listedRows returns the query for VALUES.
func (w viewWriter) listedRows(named []*pg.Node, rows [][]*pg.Node, s *scope) *query {
	s.clause = "VALUES"
	columns, q := w.insertedColumns(named, len(rows[0])), new(query)
	groups := each(rows, func(row []*pg.Node) *sqltree.Node {
		q.targets = nil
		for i, n := range row {
			q.targets = append(q.targets, target{typed: w.value(n, columns[i], s), name: fieldName(i)})
		}
		return sqltree.Group.Of(pgfunc.Nodes(valuesOf(q.targets))...)
	})
	if len(rows) == 1 {
		return q
	}
	f := w.derived(sqltree.Group.Of(sqltree.Query.Of(sqltree.Values.Of(groups...))), "", q, nil)
	return &query{targets: each(f.columns, columnTarget), from: []*sqltree.Node{sqltree.Columns.Of(f.node, sqltree.Group.Of(q.labels()...))}}
}

// search returns the query for an UPDATE or a DELETE.
func (w viewWriter) search(others []*pg.Node, where *pg.Node, sets, returning []*pg.Node) *sqltree.Node {
	q := &query{targets: each(w.table.columns, columnTarget)}
	q.from = append([]*sqltree.Node{w.table.node}, fromTranslator{w.analyzer}.fromClause(others, w.scope)...)
	q.where = w.found(where, "WHERE")
	w.scope.clause = "UPDATE"
	set := func(c *column, x typed) {
		if !w.assign(c) {
			w.fail(-1, problem.SyntaxError, "multiple assignments to same column %q", c.Name)
		}
		q.targets = append(q.targets, target{typed: x, name: c.Name})
	}
	columns, values := w.partialValues(sets, w.scope)
	for _, c := range columns {
		set(c, w.passed(values[c], c, nil, -1))
	}
	for _, n := range slices.DeleteFunc(slices.Clone(sets), isPartial) {
		c, value := w.column(n), n.GetResTarget().Val
		if m := value.GetMultiAssignRef(); m != nil {
			if row := m.Source.GetRowExpr(); row == nil {
				w.unsupported(location(m.Source), "a subquery that sets several columns of a view")
			} else if len(row.Args) != int(m.Ncolumns) {
				w.fail(location(m.Source), problem.SyntaxError, "number of columns does not match number of values")
			}
			value = m.Source.GetRowExpr().Args[m.Colno-1]
		}
		set(c, w.value(value, c, w.scope))
	}
	return w.complete(q, returning)
}

// complete adds WITH and the other inputs of RETURNING to the query, and records the ViewWrite.
func (w viewWriter) complete(q *query, returning []*pg.Node) *sqltree.Node {
	if !w.staging.allowed {
		w.unsupported(-1, "a write to a view in this statement")
	}
	if w.with != nil {
		q.with = w.with
	}
	if w.scope.clause = "RETURNING"; len(returning) > 0 {
		next := len(w.table.columns)
		for _, t := range (stager{w.analyzer}).returnedInputs(w.returnedTargets(returning), w.scope).targets {
			place := slices.IndexFunc(w.table.columns, func(c *column) bool { return c.node.Equal(t.Node) })
			if place < 0 {
				q.targets, place, next = append(q.targets, t), next, next+1
			}
			w.Returned = append(w.Returned, place)
		}
	}
	w.staging.view, w.staging.calls, w.staging.transacts = w.ViewWrite, true, true
	return q.node()
}
