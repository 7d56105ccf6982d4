package proposal

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// requireRecentFunctions refuses definitions with expressions or indexes that some nodes could not evaluate.
func (s *Definition) requireRecentFunctions(ctx context.Context, all []mutation.Mutation) error {
	if s.Writer.Has(feature.Conversions) {
		return nil
	}
	var since feature.Version
	for _, t := range catalogstore.DefinedBy(s.Materializer.Catalog(), all) {
		if needsRoutines(t) {
			since = max(since, feature.Routines)
		}
		for _, encoded := range encodedExpressions(t) {
			if n, err := expr.Decode(encoded); err == nil {
				since = max(since, expr.Since(n))
			}
		}
	}
	if since == feature.None {
		return nil
	}
	return s.Writer.Require(ctx, since, "a definition with this function or name")
}

func needsRoutines(t *catalog.Table) bool {
	for _, g := range t.Derived.Generations() {
		if p, err := dataflow.Compile(g.Plan); err == nil && p.CallsRecent {
			return true
		}
	}
	return hasDottedNames(t) || slices.ContainsFunc(t.Indexes, (*catalog.Index).IsInverted)
}

func hasDottedNames(t *catalog.Table) bool {
	return slices.ContainsFunc(t.Keys, func(k *catalog.Key) bool { return strings.Contains(k.Name, ".") }) ||
		slices.ContainsFunc(t.Indexes, func(ix *catalog.Index) bool { return strings.Contains(ix.Name, ".") }) ||
		slices.ContainsFunc(t.Checks, func(k catalog.Constraint) bool { return strings.Contains(k.Name, ".") })
}

// encodedExpressions returns the expressions of t. Some are empty.
func encodedExpressions(t *catalog.Table) (all [][]byte) {
	keys := slices.Clone(t.Keys)
	for _, ix := range t.Indexes {
		keys = append(keys, t.Declaration(ix))
	}
	for _, k := range keys {
		all = append(all, k.Where)
		for _, p := range k.Parts {
			all = append(all, p.Expr)
		}
	}
	for _, k := range t.Checks {
		all = append(all, k.Expr)
	}
	for _, c := range t.Schema().Columns {
		all = append(all, cmp.Or(c.Generated, new(row.Generation)).Expr, cmp.Or(c.Default, new(row.Default)).Expr)
	}
	return all
}
