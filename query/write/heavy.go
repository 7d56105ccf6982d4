package write

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// maxCarriedNodes is the largest size, in nodes, of an expression that is stored with each mutation of a
// batch. A query evaluates a larger one, and the mutations have the versions of its rows instead.
const maxCarriedNodes = 500

// nodeBytes is the size of a constant that counts as one more node.
const nodeBytes = 64

// isBulky reports whether n exceeds maxCarriedNodes. Large constants are tolerated in steps, which a
// query cannot take.
func (s *statement) isBulky(n expr.Node) bool {
	nodes := 0
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if l, ok := n.(expr.Literal); ok && !s.Steps {
			nodes += l.Value.Size() / nodeBytes
		}
		nodes++
		return n
	})
	return nodes > maxCarriedNodes
}

// isHeavy reports whether many mutations would carry a large condition, such as a list of thousands of keys.
func (s *statement) isHeavy(t *catalog.Table, where expr.Node, e expectation) bool {
	if e.given || !s.isBulky(where) {
		return false
	}
	rows := predicate.Of(t, where, s.Restricted())
	keys, fixed := rows.Keys()
	return !fixed || len(keys) > 1 && rows.NeedsRecheck()
}

// isHeavyValue reports whether n is a large CASE, as ORMs send with a branch for each row.
func (s *statement) isHeavyValue(n expr.Node) bool {
	const many = 8
	branches := 0
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Case); ok {
			branches += len(c.Whens)
		}
		return n
	})
	return branches > many && s.isBulky(n)
}

func (p *patcher) hasHeavyValues() bool {
	return !p.Steps && slices.ContainsFunc(p.values, p.isHeavyValue)
}

// dropHeavyValue removes the last assignment if its value is heavy, and reports whether it did.
func (p *patcher) dropHeavyValue() bool {
	last := len(p.values) - 1
	if last < 0 || !p.isHeavyValue(p.values[last]) {
		return false
	}
	p.places, p.values, p.programs = p.places[:last], p.values[:last], p.programs[:last]
	return true
}
