package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
)

// maxScalars bounds the correlated scalar subqueries of a condition, because each can copy nested ones.
const maxScalars = 100

// filter is expand for a WHERE clause, in which NULL counts as false. It moves a condition on a correlated
// scalar subquery into that subquery: p((SELECT x FROM t WHERE w)) becomes
// EXISTS (SELECT FROM t WHERE w AND p(x)) OR p(NULL) AND NOT EXISTS (SELECT FROM t WHERE w).
func (b *block) filter(n expr.Node) expr.Node {
	if x, ok := n.(expr.Binary); ok && (x.Op == "AND" || x.Op == "OR") {
		x.L, x.R = b.filter(x.L), b.filter(x.R)
		return x
	}
	var l *plan.Lazy
	if b.scalars >= maxScalars || !contains(n, func(n expr.Node) bool {
		l = b.LazyOf(n)
		return l != nil && l.Kind == plan.Single && !l.Reads.Within(nil)
	}) {
		return b.expand(n)
	}
	b.scalars++
	with := func(value expr.Node) expr.Node {
		return expr.Rewrite(n, func(n expr.Node) expr.Node {
			if b.LazyOf(n) == l {
				return value
			}
			return n
		})
	}
	rows := b.open(l.Rows, l.Value)
	b.keyed = append(b.keyed, block{lowering: b.lowering, scans: slices.Clone(rows.scans), where: rows.where})
	if !b.stored && b.err == nil && !rows.isUnique(nil) {
		rows.refuse("a scalar subquery of a policy that refers to the row must compare all columns of a unique key",
			"write EXISTS (SELECT 1 FROM t WHERE t.column = x AND ...)")
	}
	rows.where = all(append(expr.Conjuncts(rows.where), rows.expand(with(rows.item))))
	rows.checkPositive(rows.where)
	found, ofNull := b.add(rows, plan.Exists, nil), with(expr.Literal{})
	if isNeverTrue(ofNull) {
		return found
	}
	missing := expr.Unary{Op: "NOT", X: b.add(b.open(l.Rows, l.Value), plan.Exists, nil)}
	return some([]expr.Node{found, all([]expr.Node{b.expand(ofNull), missing})})
}

// isNeverTrue reports whether a condition is an equality with NULL, or a constant other than true.
func isNeverTrue(n expr.Node) bool {
	isNull := func(n expr.Node) bool {
		l, ok := n.(expr.Literal)
		return ok && l.Value.IsNull()
	}
	if x, ok := n.(expr.Binary); ok && x.Op == "=" && (isNull(x.L) || isNull(x.R)) {
		return true
	}
	v, err := expr.Constant(n)
	return err == nil && !expr.Calls(n, funckind.Caller) && (v.IsNull() || v.Kind() == datum.Bool && !v.Bool())
}

// isUnique reports whether keys ensure that b has at most one row for each outer row. If altered is
// not nil, its keys replace those of its table.
func (b *block) isUnique(altered *catalog.Table) bool {
	open := slices.Clone(b.scans)
	for len(open) > 0 {
		i := slices.IndexFunc(open, func(s *plan.Scan) bool { return b.fixesKey(s, open, altered) })
		if i < 0 {
			return false
		}
		open = slices.Delete(open, i, i+1)
	}
	return true
}

// fixesKey reports whether WHERE equates a unique key of s with values that read none of the open scans.
func (b *block) fixesKey(s *plan.Scan, open []*plan.Scan, altered *catalog.Table) bool {
	fixed := map[uint32]bool{}
	fix := func(column, value expr.Node) {
		if c, ok := plan.ColumnOf(column); ok && slices.Contains(s.Columns, c) && !b.reads(value, open...) {
			fixed[s.Table.Schema().Columns[slices.Index(s.Columns, c)].ID] = true
		}
	}
	for _, n := range expr.Conjuncts(b.where) {
		if x, ok := n.(expr.Binary); ok && x.Op == "=" {
			fix(x.L, x.R)
			fix(x.R, x.L)
		}
	}
	t := s.Table
	if altered != nil && altered.ID == t.ID {
		t = altered
	}
	return slices.ContainsFunc(t.DeclaredKeys(), func(k *catalog.Key) bool {
		return k.References == nil && k.Where == nil && !slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool { return !fixed[p.Column] })
	})
}
