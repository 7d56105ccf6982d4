package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// barrier is the text before or after a view that keeps the expressions of the query away from the
// rows that the view leaves out; see duck.Behind. It also keeps DuckDB from using most conditions of
// the query to skip rows, so it is only inserted for callers who need the view to read its tables.
type barrier struct {
	readings []reading // of the view, and of the views in it
	text     string
	// past is the view if all of its tables, of which it has several, are read at an earlier moment
	past *catalog.StoredView
}

// barriers returns the scans that mark the beginning and the end of the view v, which r refers to
// and whose plan is in. The closing one has the query's conditions on the view's plain columns.
func barriers(r *references.Table, v *catalog.StoredView, in *Plan) (opening, closing scan) {
	opening.barrier = &barrier{readings: in.readings, text: duck.Barrier(v.ColumnNames())}
	closing.barrier = &barrier{readings: in.readings, text: ")"}
	scans := slices.DeleteFunc(in.scans(false), func(s scan) bool { return s.barrier != nil })
	if len(scans) > 1 && !slices.ContainsFunc(scans, func(s scan) bool { return !s.past }) {
		opening.barrier.past = v
	}
	if len(r.Where) == 0 || len(in.readings) != 1 || in.readings[0].table == nil {
		return opening, closing
	}
	closing.table = in.readings[0].table
	plain := plainColumns(v)
	for _, c := range r.Where {
		if name, ok := columnIn(r, closing.table, c.Column); ok && slices.Contains(plain, name) {
			closing.where = both(closing.where, c.On(name))
		}
	}
	return opening, closing
}

// plainColumns returns the columns of a view over one table that are columns of that table under
// the same name. A condition on any other would make DuckDB compute it for rows that the view hides.
func plainColumns(v *catalog.StoredView) (names []string) {
	q := parse.PlainQuery(v.Query)
	if q == nil {
		return nil
	}
	items := q.Items
	if len(items) > 1 && slices.ContainsFunc(items, func(item parse.SelectItem) bool { return item.Star }) {
		return nil
	}
	for i, c := range v.Columns {
		item := items[min(i, len(items)-1)]
		if column, ok := item.Expr.(expr.Column); ok && column.Name == c.Name || item.Star && c.Source == c.Name {
			names = append(names, c.Name)
		}
	}
	return names
}

// checkPast refuses the past of a view that may decide by one table which rows of another one the
// caller gets. It would restore a membership that has ended.
func (b *barrier) checkPast(c *catalog.Catalog, caller identity.Caller) error {
	if b.past == nil || readsDirectly(c, caller, b.readings) {
		return nil
	}
	if !b.past.NamesCaller() && !slices.ContainsFunc(b.readings, func(r reading) bool {
		if r.table == nil {
			return r.view != nil && r.view.NamesCaller()
		}
		return !authorize.For(c, caller).ShowsAllRows(r.table) || authorize.For(c, authorize.PolicySubject(c, r.within)).HasPoliciesFor(r.table)
	}) {
		return nil
	}
	return problem.New(problem.Forbidden, "permission denied for the past of view %s", b.past.QualifiedName()).
		WithHint("it combines tables and depends on the user, so AS OF needs SELECT on the tables that it reads")
}

// barrierText returns what to insert for the caller at a scan that has a barrier.
func (p *Plan) barrierText(c *call.Call, snap *snapshot, s scan) string {
	if readsDirectly(snap.catalog, c.Caller, s.barrier.readings) {
		return ""
	}
	if s.where != nil {
		if conditions := p.safeConditions(c, s); len(conditions) > 0 {
			return " WHERE " + strings.Join(conditions, " AND ") + s.barrier.text
		}
	}
	return s.barrier.text
}

// readsDirectly reports whether the caller's own rights allow all readings, also those within views.
func readsDirectly(c *catalog.Catalog, caller identity.Caller, readings []reading) bool {
	return !slices.ContainsFunc(readings, func(r reading) bool { return r.check(c, caller) != nil })
}
