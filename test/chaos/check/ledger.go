package check

import (
	"slices"

	"kalamlog.dev/kalam/test/chaos/history"
)

// Ledger checks that a node never showed a broken invariant, and that it has the payments of the
// committed transactions but not those of the rejected ones.
func Ledger(ops []history.Op, node int, final history.Ledger) []Violation {
	var f findings
	for _, invariant := range final.Broken {
		f.add("constraints", "node %d violates %q", node, invariant)
	}
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == history.Inspect && op.Node == node && op.Value != "":
			f.add("constraints", "%s found violations", name(op))
		case op.Kind != history.Pay && op.Kind != history.Deliver:
		case op.Outcome == history.OK && !slices.Contains(final.Payments, op.Value):
			f.add("durability", "node %d lacks %s", node, name(op))
		case op.Outcome == history.Fail && slices.Contains(final.Payments, op.Value):
			f.add("rollback", "node %d has %s", node, name(op))
		}
	}
	return f.done()
}
