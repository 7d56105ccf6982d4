package bind

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
)

// findLookups matches the conditions that all rows of n must satisfy with the indexes of its
// tables that have expressions or conditions.
func (b *binder) findLookups(n *plan.Node, on []*plan.Condition) {
	switch op := n.Op.(type) {
	case *plan.Join:
		for i, in := range n.Inputs {
			if op.Kind == plan.Inner || op.Kind == plan.Left && i == 0 {
				b.findLookups(in, on)
			}
		}
	case *plan.Scan:
		for _, k := range op.Table.Keys {
			if !k.IsPlain() && op.Table.IsReadable(k) {
				b.findLookup(op, &catalog.Index{ID: k.ID, Name: k.Name}, k, on)
			}
		}
		for _, ix := range op.Table.Indexes {
			if ix.Computed && ix.Usable() && !ix.Partial && len(ix.Columns) == 0 {
				b.findLookup(op, ix, &catalog.Key{Parts: ix.Declared.Parts[:1]}, on)
			}
		}
	}
}

func (b *binder) findLookup(s *plan.Scan, ix *catalog.Index, k *catalog.Key, on []*plan.Condition) {
	if k.Where != nil {
		where := b.indexed(s, k.Where)
		if where == nil || slices.ContainsFunc(expr.Conjuncts(where), func(n expr.Node) bool {
			return !slices.ContainsFunc(on, func(c *plan.Condition) bool { return isSame(c.Node, n) })
		}) {
			return
		}
	}
	lookup := plan.Lookup{Index: ix}
	for _, part := range k.Parts {
		bound := b.equalTo(b.indexed(s, expr.Encode(s.Table.PartNode(part))), on)
		if bound == nil {
			return
		}
		lookup.Parts = append(lookup.Parts, bound)
	}
	s.Lookups = append(s.Lookups, lookup)
}

// equalTo returns the values that some conditions leave for an expression, or nil. n may be nil.
func (b *binder) equalTo(n expr.Node, on []*plan.Condition) (bound *plan.Bound) {
	if n == nil {
		return nil
	}
	t := b.scalar(n).Type()
	for i := 0; bound == nil && i < len(on); i++ {
		switch x := on[i].Node.(type) {
		case expr.Binary:
			if x.Op == "=" && isSame(x.R, n) {
				x.L, x.R = x.R, x.L
			}
			if (x.Op == "=" || x.Op == "= ANY") && isSame(x.L, n) {
				bound = b.boundOf(t, x.Op, []expr.Node{x.R})
			}
		case expr.In:
			if !x.Not && isSame(x.X, n) {
				bound = b.boundOf(t, "=", x.List)
			}
		}
	}
	return bound
}

// indexed binds a stored expression of an index. The result is nil if a query evaluates it by other
// rules, because an earlier release has stored it.
func (b *binder) indexed(s *plan.Scan, encoded []byte) expr.Node {
	n, err := expr.Decode(encoded)
	if err != nil {
		return nil
	}
	n = expr.Unmarked(n)
	if p, err := expr.Compile(n, s.Table.Fields()); err != nil || !bytes.Equal(expr.Encode(p.ToStore(n)), encoded) {
		return nil
	}
	return b.slots(expr.Rewrite(n, func(n expr.Node) expr.Node {
		c, ok := n.(expr.Column)
		if !ok {
			return n
		}
		place, ok := s.Table.Schema().Column(c.Name)
		if !ok {
			refuse("an index names the unknown column %q", c.Name)
		}
		return plan.Ref(s.Columns[place])
	}))
}

// pinPartial keeps the literals that may match the condition of a partial index.
func (b *binder) pinPartial(s *plan.Scan) {
	for _, k := range s.Table.Keys {
		if k.Where == nil || b.Live != nil {
			continue
		}
		if where := b.indexed(s, k.Where); where != nil {
			b.pinned = b.pinned.Union(b.predicate(where).Reads)
		}
	}
}
