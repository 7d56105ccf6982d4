package policy

import (
	"sync"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
)

// Paths returns limited paths that have all rows of t that satisfy the conjuncts of a bound policy, or
// nil. It uses what an expr.Filter does not show: the operands of OR, indexed expressions, and each
// ValueSet of at most maxValues tuples. user is that of exec.Env.
func Paths(c *catalog.Catalog, t *catalog.Table, conjuncts []expr.Node, user string, maxValues int) []*access.Path {
	var opaque []expr.Node
	for _, n := range conjuncts {
		b, _ := n.(expr.Binary)
		if set, _ := valueSetOf(n); set != nil || b.Op == "OR" || attemptOf(n) != nil {
			opaque = append(opaque, n)
		}
	}
	// The planner would prefer an index on a simple conjunct, which the reader already has.
	for _, parts := range [][]expr.Node{opaque, conjuncts} {
		where := searchable(all(parts), maxValues)
		if isTruth(where, true) {
			break
		}
		s := exec.Search{Table: t, User: user, Plan: bind.Search(c, t, where, nil)}
		if paths, _ := s.Paths(nil); access.AreLimited(paths) {
			return paths
		}
		if len(opaque) == len(conjuncts) {
			break
		}
	}
	return nil
}

// searchable returns a condition without probes that is true wherever n is. It may fail on a row, and
// therefore serves only to choose paths.
func searchable(n expr.Node, maxValues int) expr.Node {
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		return join(b.Op, b.Op == "AND", []expr.Node{searchable(b.L, maxValues), searchable(b.R, maxValues)})
	}
	if operand := attemptOf(n); operand != nil {
		return searchable(operand, maxValues)
	}
	if set, args := valueSetOf(n); set != nil && set.found.size <= min(maxValues, predicate.MaxLookups) {
		n = set.lists(args)
	}
	if contains(n, isProbe) {
		return truth(true)
	}
	return n
}

// withLists returns the conjuncts of n, with lists in place of probes. Like the result of searchable, they
// may admit more rows.
func withLists(n expr.Node) []expr.Node {
	parts := expr.Conjuncts(n)
	for i, part := range parts {
		if isProbe(part) {
			parts[i] = searchable(part, predicate.MaxLookups)
		}
	}
	return parts
}

func isProbe(n expr.Node) bool {
	_, ok := n.(expr.Probe)
	return ok
}

// attemptOf returns the operand of an expr.Attempt, or nil if n is none.
func attemptOf(n expr.Node) expr.Node {
	attempt, _ := expr.Attempt(n).(expr.Call)
	if call, _ := n.(expr.Call); call.Name == attempt.Name {
		return call.Args[0]
	}
	return nil
}

// boundPaths caches the Paths of a Bound.
type boundPaths struct {
	catalog *catalog.Catalog
	user    string
	once    sync.Once
	paths   []*access.Path
}

// Paths implements exec.Guard.
func (b *Bound) Paths(t *catalog.Table, user string) []*access.Path {
	p := b.paths
	if p.catalog.TableByID(t.ID) != t || t.Kind == catalog.User && user != p.user {
		return nil
	}
	p.once.Do(func() { p.paths = Paths(p.catalog, t, expr.Conjuncts(b.Using), user, predicate.MaxLookups) })
	return p.paths
}

// Narrow adds the policies to a condition, which may be nil. The result serves only to choose paths.
func (b *Bound) Narrow(where expr.Node) expr.Node {
	return all(append(expr.Conjuncts(where), searchable(b.Using, predicate.MaxLookups)))
}
