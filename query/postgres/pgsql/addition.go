package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Addition edits texts in PostgreSQL's dialect so that they keep their meaning when a relation gets more columns.
type Addition struct {
	Before, After Options
	Relation      catalog.ViewUse
	Columns       []string
	// KeepsStars lets stars include the new columns.
	KeepsStars bool
}

var errCaptured = problem.New(problem.Unsupported, "a new column would change its meaning")

// Statement returns a query or a write after the addition. It returns sql if that needs no change.
func (x Addition) Statement(sql string) (next string, _ error) {
	if !succeeds(func() { next = x.edited(sql) }) {
		return "", errCaptured
	}
	return next, nil
}

// Policy is like Rename.Policy.
func (x Addition) Policy(t *catalog.Table, stored string) (string, error) {
	source, functions := InlinedSource(stored)
	if source == "" {
		return stored, nil
	}
	sql, next := "SELECT "+source+" FROM "+quote(t.Namespace)+"."+quote(t.Name), source
	if _, _, err := bind(sql, x.Before); err != nil {
		return stored, nil //nolint:nilerr // it is already invalid, so it cannot be translated again
	}
	if !succeeds(func() {
		if edited := x.edited(sql); edited != sql {
			tree := queryTree(edited)
			require(tree.GetSelectStmt().FromClause[0].GetRangeVar() != nil)
			next = parenthesized(firstItem(tree))
		}
	}) {
		return "", errCaptured
	}
	return strings.Replace(stored, quoteSource(source+functions), quoteSource(next+functions), 1), nil
}

// edited applies one edit after the other until the names have the same meaning in both catalogs.
func (x Addition) edited(sql string) string {
	before := bindingsOf(sql, x.Before)
	for _, edit := range []func(*pg.Node, *bindings){x.expandStars, x.qualify, x.hideColumns} {
		tree, err := Parse(sql)
		require(err == nil && tree != nil)
		if !readsHistory(tree) { // AS OF cannot be printed
			unchanged := deparsed(tree)
			edit(tree, before)
			if text := deparsed(tree); text != unchanged {
				sql, before = text, bindingsOf(text, x.Before)
			}
		}
		if _, after, err := bind(sql, x.After); err == nil && before.equal(after) {
			return sql
		}
	}
	panic(failure{})
}

func (x Addition) expandStars(tree *pg.Node, b *bindings) {
	if x.KeepsStars {
		return
	}
	var items []*source
	b.rowItems(tree, x.Relation, x.Before, func(_ *pg.RangeFunction, src *source) { items = append(items, src) })
	b.expandStars(tree, func(c *column) bool { return c.isOf(x.Relation) || slices.Contains(items, c.of) })
}

// qualify changes the references that a new column could capture.
func (x Addition) qualify(tree *pg.Node, b *bindings) {
	keepingNames(tree, func() {
		b.numberVariables(tree, x.Before.Embedding, x.Columns...)
		visit(tree, func(ref *pg.ColumnRef) {
			if c := b.columns[ref.Location]; c != nil && len(ref.Fields) == 1 && slices.Contains(x.Columns, lastWord(ref.Fields)) {
				ref.Fields = each(c.path(), pg.MakeStrNode)
			}
		})
	})
}

// hideColumns replaces the relation with a subquery that has only its earlier columns.
func (x Addition) hideColumns(tree *pg.Node, _ *bindings) {
	Rename{Before: x.Before, Old: x.Relation}.keepOldName(tree)
}
