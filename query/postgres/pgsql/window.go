package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// window translates an OVER clause, with named windows inlined.
func (a orderTranslator) window(w *pg.WindowDef, s *scope) *sqltree.Node {
	named := s.windows
	find := func(name string) (found *pg.WindowDef) {
		i := slices.IndexFunc(named, func(n *pg.Node) bool { return n.GetWindowDef().Name == name })
		if i < 0 {
			a.invalid(w.Location, "42704", "window %q does not exist", name)
		}
		found, named = named[i].GetWindowDef(), named[:i]
		return found
	}
	if w.Name != "" {
		w = find(w.Name)
	}
	partition, order := w.PartitionClause, w.OrderClause
	for base := w; base.Refname != ""; {
		if base = find(base.Refname); len(partition) > 0 || len(order) > 0 && len(base.OrderClause) > 0 || parse.FrameOf(base) != nil {
			a.invalid(w.Location, "42P20", "cannot override a clause of window %q", base.Name)
		}
		partition, order = base.PartitionClause, slices.Concat(order, base.OrderClause)
	}
	defer func(windows []*pg.Node) { s.windows = windows }(s.windows)
	s.windows = nil // a window must not refer to itself
	sorts := a.sortList(order, s)
	for _, by := range sorts {
		if pgfunc.IsVolatile(by.Expr) {
			s.windowKeys = append(s.windowKeys, by.Expr)
		}
		if by.Node.Contains(perRow.Equal) {
			a.unsupported(w.Location, "ordering a window by a subquery that refers to an outer interval")
		}
	}
	partitionBy := sqltree.PartitionBy.Of(pgfunc.Nodes(each(each(a.exprs(partition, s), a.known), pgfunc.Folded))...)
	orderBy := sqltree.OrderBy.Of(each(sorts, func(s pgfunc.Sort) *sqltree.Node { return s.Apply(pgfunc.Ordered(s.Expr).Node) })...)
	frame, exclude := a.frame(w, sorts, s)
	return sqltree.Window.With("", partitionBy, orderBy, frame, exclude)
}

func (a orderTranslator) frame(w *pg.WindowDef, order []pgfunc.Sort, s *scope) (frame, exclude *sqltree.Node) {
	f := parse.FrameOf(w)
	if f == nil {
		return nil, nil
	}
	unit := pgvalue.Builtin(pgvalue.Int8)
	if f.Unit == "RANGE" && len(order) > 0 && !order[0].Type.Held.Kind.IsInteger() {
		if unit = pgvalue.Builtin(order[0].Type.OID); unit.Definition().Category == 'D' {
			unit = pgvalue.Builtin(pgvalue.Interval)
		}
	}
	bound := func(end parse.FrameEnd, offset *pg.Node) *sqltree.Node {
		distance := sqltree.Word.With("UNBOUNDED")
		if offset != nil {
			d := a.coerce(a.expr(offset, s), unit, pgfunc.Implicit, location(offset))
			distance = d.Node
			if unit.OID == pgvalue.Interval && order[0].Type.OID == pgvalue.TimestampTZ {
				distance = a.localDistance(order[0], d, end.Direction)
			}
		}
		return []*sqltree.Node{sqltree.Preceding.Of(distance), sqltree.Word.With("CURRENT ROW"), sqltree.Following.Of(distance)}[end.Direction+1]
	}
	frame = sqltree.Frame.With(f.Unit, bound(f.Ends[0], w.StartOffset), bound(f.Ends[1], w.EndOffset))
	return frame, when(f.Exclude != "", sqltree.Exclude.With(f.Exclude))
}

// localDistance returns the distance to the end of a RANGE, whose days have their lengths in the session's
// time zone. Package bind recognizes this form.
func (a orderTranslator) localDistance(by pgfunc.Sort, distance typed, direction int) *sqltree.Node {
	op, elapsed := "-", "pg_time_diff($1, $2)"
	if by.Desc == (direction < 0) {
		op, elapsed = "+", "pg_time_diff($2, $1)"
	}
	end := a.must(-1)(a.env.Operator(op, by.Expr, distance))
	if !end.Node.IsCall("pg_add_interval_in_zone") {
		return distance.Node
	}
	return sqltree.Fill("(CASE WHEN isfinite($1) THEN "+elapsed+" ELSE $3 END)", by.Node, end.Node, distance.Node)
}
