package proposal

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// CharColumns returns the char(n) columns of the query of a new relation.
func (s *Definition) CharColumns() map[int]row.Char {
	if !s.Writer.Has(feature.Safeguards) {
		return nil
	}
	return s.Chars
}

// requireRichTypes refuses definitions with JSONB or INTERVAL until all nodes know these types.
func (s *Definition) requireRichTypes(ctx context.Context, c *catalog.Catalog, all []mutation.Mutation) error {
	if s.Writer.Has(feature.Transactions) || !slices.ContainsFunc(catalogstore.DefinedBy(c, all), hasRichTypes) {
		return nil
	}
	return s.Writer.Require(ctx, feature.Transactions, "a definition with JSONB or INTERVAL")
}

func hasRichTypes(t *catalog.Table) bool {
	fields := t.Schema().Fields()
	for _, k := range t.Checks {
		n, _ := k.Node() // the definition is valid
		if p, err := expr.CompileStored(n, fields); err == nil && p.UsesRichTypes() {
			return true
		}
	}
	for _, g := range t.Derived.Generations() {
		if p, err := dataflow.Compile(g.Plan); err == nil && p.UsesRichTypes {
			return true
		}
		for _, c := range g.Added {
			fields = append(fields, datum.Field{Type: c.Type})
		}
	}
	return slices.ContainsFunc(fields, func(f datum.Field) bool { return f.Type.IsRich() })
}
