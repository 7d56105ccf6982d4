package materializer

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// dropExactValues changes b so that nodes without feature.Safeguards apply it like this one. Those
// compare JSONB by its text, and lack the rules of expr.CastExact.
func dropExactValues(c *catalog.Catalog, b *mutation.Batch) {
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if m.Partition.Table < catalog.FirstUserTable {
			continue
		}
		if m.Where != nil || m.Set != nil {
			m.Where, m.Set = expr.WithoutExactCasts(m.Where), slices.Clone(m.Set)
		}
		for j := range m.Set {
			m.Set[j].Expr = expr.WithoutExactCasts(m.Set[j].Expr)
		}
		if t := c.TableByID(m.Partition.Table); t != nil && (m.Op == mutation.Insert || m.Op == mutation.Upsert) {
			dropScales(t, m)
		}
	}
}

// dropScales applies expr.WithoutScales to the row of m. It leaves an invalid row for apply to refuse.
func dropScales(t *catalog.Table, m *mutation.Mutation) {
	s := t.Schema()
	if !slices.ContainsFunc(s.Columns, func(c row.Column) bool { return c.Type.HoldsJSONB() }) {
		return
	}
	r, err := t.DecodeRow(m.Row)
	if err != nil {
		return
	}
	values := r.Values()
	for i, v := range values {
		values[i] = datum.WithoutScales(v)
	}
	if raw, err := row.Encode(nil, s, values); err == nil {
		m.Schema, m.Row = s.Version, raw
	}
}
