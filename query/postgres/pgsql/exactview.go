package pgsql

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
)

// The stored query of a plain view rounds its quotients. A reader in this dialect asks for another translation
// of its source, with an alias that also tells which columns it takes as long numbers.

// ViewDigits describes the translation of a plain view that has PostgreSQL's digits for the values within some
// extents. The result is nil if the stored query has them too, or if the view has no valid source.
func ViewDigits(v *catalog.StoredView, o Options, long *extent.Set) *digits.Result {
	c := o.Catalog.Catalog
	if !IsTranslatedView(v.Query) || !mayRound(c, v) && !long.OfView(c, v).IsLong() {
		return nil
	}
	source, form, ok := recordedSource(v, o)
	if !ok {
		return nil
	}
	form.Extents, form.widens, form.longColumns = long, true, parse.LongColumnsAt(nil)
	_, st, err := translateView(v, source, form)
	if err != nil {
		return nil
	}
	return st.digits
}

// mayRound reports whether a view, or one that it reads, has numeric arithmetic that is not built in.
func mayRound(c *catalog.Catalog, v *catalog.StoredView) bool {
	return strings.Contains(v.Query, "pg_numeric_") || slices.ContainsFunc(v.Uses, func(u catalog.ViewUse) bool {
		inner := c.StoredView(u.Namespace, u.Name)
		return inner != nil && mayRound(c, inner)
	})
}

// readExactly gives a source its alias if it is a plain view that would round. It must precede the columns.
func (a numerics) readExactly(src *source) {
	v := a.Catalog.Catalog.StoredView(src.relation.Namespace, src.relation.Name)
	if v == nil || !a.isExact() || a.BeforeConversions || a.ViewDigits == nil {
		return
	}
	if src.digits = a.ViewDigits(v, a.Extents); src.digits != nil {
		src.alias = sqltree.Name.With(parse.LongColumnsAt(src.digits.Parts).Alias(a.names.add("v")))
		a.staging.exact.NoteView(src.alias, v.ColumnNames(), src.digits)
		a.staging.readsExactView = true
	}
}

// exactView returns the tree of a view with the long numbers that Options.longColumns selects.
func (a numerics) exactView(q *query, tree *sqltree.Node) *sqltree.Node {
	exact, result := a.staging.exact.Deliver(tree, func(i, parts int) bool {
		return a.longColumns.Has(i) || a.longColumns == parse.AsNeeded && parts > 0 && hasOwnScale(q.targets[i].Type)
	})
	for i := range result.Parts {
		if !hasOwnScale(q.targets[i].Type) { // its type holds it
			result.Parts[i] = 0
		}
	}
	a.out.digits = when(a.staging.readsExactView || !exact.Equal(tree) || slices.Max(result.Parts) > 0, &result)
	return exact
}

func hasOwnScale(t pgvalue.Type) bool { return t.OID == pgvalue.Numeric && t.Held.Width != 0 }
