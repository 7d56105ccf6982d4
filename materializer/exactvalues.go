package materializer

import (
	"cmp"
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
		t, hasRow := c.TableByID(m.Partition.Table), m.Op == mutation.Insert || m.Op == mutation.Upsert
		if t != nil && hasRow && slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Type.HoldsJSONB() }) {
			mapValues(t, m, datum.WithoutScales)
		}
	}
}

// mapValues applies f to the row of m. It leaves an invalid row or a missing table for apply to refuse.
func mapValues(t *catalog.Table, m *mutation.Mutation, f func(datum.Value) datum.Value) {
	if t == nil {
		return
	}
	s := t.Schema()
	r, err := t.DecodeRow(m.Row)
	if err != nil {
		return
	}
	values := r.Values()
	for i, v := range values {
		values[i] = f(v)
	}
	if raw, err := row.Encode(nil, s, values); err == nil {
		m.Schema, m.Row = s.Version, raw
	}
}

// dropOwnDigits removes the recorded scales of decimals from b, for nodes without feature.Conversions. It
// fails at a long value.
func dropOwnDigits(c *catalog.Catalog, b *mutation.Batch) (err error) {
	narrow := func(v datum.Value) datum.Value {
		plain, refused := datum.WithoutOwnDigits(v)
		if err = cmp.Or(err, refused); refused != nil {
			return v
		}
		return plain
	}
	narrowLiterals := func(n expr.Node) expr.Node {
		return expr.Rewrite(n, func(n expr.Node) expr.Node {
			if l, ok := n.(expr.Literal); ok && l.Value.HasOwnDigits() {
				return expr.Literal{Value: narrow(l.Value)}
			}
			return n
		})
	}
	for i := 0; i < len(b.Mutations) && err == nil; i++ {
		m := &b.Mutations[i]
		if m.Where != nil || m.Set != nil {
			m.Where, m.Set = narrowLiterals(m.Where), slices.Clone(m.Set)
		}
		for j := range m.Set {
			m.Set[j].Expr = narrowLiterals(m.Set[j].Expr)
		}
		if (m.Op == mutation.Insert || m.Op == mutation.Upsert) && row.HasOwnDigits(m.Row) {
			mapValues(c.TableByID(m.Partition.Table), m, narrow)
		}
	}
	return err
}
