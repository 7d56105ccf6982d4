package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// item translates a user's function in FROM. ok is false for any other function.
func (a caller) item(item *pg.RangeFunction, s *scope) (_ from, ok bool) {
	f := item.Functions[0].GetList().Items[0].GetFuncCall()
	if len(item.Functions) > 1 || a.candidates(f) == nil {
		return from{}, false
	}
	locking := len(s.tree.GetLockingClause()) > 0
	s = s.within(s.from)
	s.clause = "functions in FROM"
	used, guarded := s.watchAll(), branchGuard(a).inputGuard(s.parent)
	r := a.resolve(f, exprTranslator(a).arguments(f, s), false)
	if r == nil {
		return from{}, false
	}
	subject := callback.RoutineOf(r.Object)
	columns := a.itemColumns(r, item, f.Location)
	if subject.Rows = true; len(item.Coldeflist) > 0 {
		subject.Columns = callback.TypesOf(columns)
	}
	if item.Ordinality {
		columns = append(columns, pgvalue.Column{Name: "ordinality", Type: pgvalue.Builtin(pgvalue.Int8)})
	}
	var q *query
	if a.mustInline() {
		q = a.inlinedRows(r, columns, f.Location)
	} else if len(used()) == 0 && len(item.Coldeflist) == 0 && !item.Ordinality && !locking {
		q = a.asSubquery(r, columns)
	}
	if q == nil {
		numbers := a.invocation(r, subject, pgvalue.Builtin(pgvalue.Int8).Array()).Node
		if len(used()) == 0 { // both executors evaluate such a subquery once
			numbers = selectFrom(nil, numbers)
		}
		q = stager(a).rows(callback.Returned, guarded(numbers), columns)
	}
	out := numerics(a).derived(r.Name, q, item.Alias)
	out.sources[0].scalar = len(columns) == 1 && !r.Result.IsComposite() && len(item.Coldeflist) == 0
	return out, true
}

// itemColumns returns the columns of a function in FROM.
func (a caller) itemColumns(r *pgfunc.RoutineCall, item *pg.RangeFunction, at int32) []pgvalue.Column {
	switch open := r.Result.OID == pgvalue.Record; {
	case open && len(item.Coldeflist) == 0:
		a.fail(at, problem.SyntaxError, `a column definition list is required for functions returning "record"`)
	case open:
		return each(item.Coldeflist, func(n *pg.Node) pgvalue.Column {
			return pgvalue.Column{Name: n.GetColumnDef().Colname, Type: a.typeName(n.GetColumnDef().TypeName)}
		})
	case len(item.Coldeflist) > 0:
		a.fail(at, problem.SyntaxError, `a column definition list is only allowed for functions returning "record"`)
	case r.Result.IsComposite():
		return slices.Clone(r.Result.Fields)
	}
	name := cmp.Or(item.Alias.GetAliasname(), r.Name)
	for _, p := range r.Outputs() {
		name = cmp.Or(p.Name, name)
	}
	return []pgvalue.Column{{Name: name, Type: r.Result}}
}

// inlinedSet replaces a query that only calls a set-returning function with the body of that, because a
// policy supports no other form. It returns nil for other queries.
func (a caller) inlinedSet(st *pg.SelectStmt, s *scope) *query {
	if !a.mustInline() || len(st.TargetList) != 1 || len(st.FromClause) > 1 || !isBare(st) {
		return nil
	}
	value := st.TargetList[0].GetResTarget()
	if len(st.FromClause) == 1 {
		return a.inlinedColumn(st, s)
	}
	f := value.Val.GetFuncCall()
	if !slices.ContainsFunc(a.candidates(f), func(r *routinedef.Routine) bool { return r.Set }) {
		return nil
	}
	r := a.resolve(f, exprTranslator(a).arguments(f, s), false)
	if r == nil {
		return nil
	}
	return a.inlinedRows(r, []pgvalue.Column{{Name: cmp.Or(value.Name, r.Name), Type: r.Result}}, f.Location)
}

// inlinedColumn is inlinedSet for SELECT column FROM function.
func (a caller) inlinedColumn(st *pg.SelectStmt, s *scope) *query {
	item, value := st.FromClause[0].GetRangeFunction(), st.TargetList[0].GetResTarget()
	names := value.Val.GetColumnRef().GetFields()
	if len(item.GetFunctions()) != 1 || item.Ordinality || len(item.Alias.GetColnames()) > 0 || len(names) != 1 || value.Name != "" {
		return nil
	}
	f := item.Functions[0].GetList().Items[0].GetFuncCall()
	if a.candidates(f) == nil {
		return nil
	}
	r := a.resolve(f, exprTranslator(a).arguments(f, s), false)
	if r == nil {
		return nil
	}
	q := a.inlinedRows(r, a.itemColumns(r, item, f.Location), f.Location)
	if len(q.targets) != 1 || !isStar(names) && q.targets[0].name != lastWord(names) {
		return nil
	}
	return q
}

// isBare reports whether a query has no clauses after FROM, and none before its select list.
func isBare(st *pg.SelectStmt) bool {
	return proto.Equal(st, &pg.SelectStmt{TargetList: st.TargetList, FromClause: st.FromClause, Op: st.Op, LimitOption: st.LimitOption})
}

// ofRow returns the call f(t) for which a reference t.f stands, or nil if no function takes a row of t.
func (a caller) ofRow(ref *pg.ColumnRef, s *scope) *pg.FuncCall {
	last := len(ref.Fields) - 1
	if last == 0 || isStar(ref.Fields) {
		return nil
	}
	src, _ := resolver(a).qualifier(ref, s)
	row := pg.MakeColumnRefNode(append(ref.Fields[:last:last], pg.MakeAStarNode()), ref.Location)
	f := &pg.FuncCall{Funcname: ref.Fields[last:], Args: []*pg.Node{row}, Location: ref.Location}
	return when(slices.ContainsFunc(a.candidates(f), func(r *routinedef.Routine) bool {
		in, own := r.Inputs(), pgvalue.TypeName{Namespace: src.relation.Namespace, Name: src.relation.Name}
		return len(in) > 0 && in[0].Type.IsComposite() && (own.Name == "" || in[0].Type.OID == own.OID())
	}), f)
}
