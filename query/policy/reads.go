package policy

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/readset"
)

// Restrict makes a read of b's table depend on the columns of the policies, and ignore hidden rows.
func (b *Bound) Restrict(r *readset.Read) { restrict(r, b.Using, b.using) }

// Trace returns what the subqueries of the policies have read. The keys that b looks up are added when it
// evaluates rows, so b must be the caller's own copy.
func (b *Bound) Trace() (all []*readset.Read, err error) {
	using := b.Using
	for _, s := range b.Sets {
		r, traced := s.newRead(), false
		if l := s.read.lookup; l != nil {
			using = expr.Rewrite(using, func(n expr.Node) expr.Node {
				if probe, ok := n.(expr.Probe); ok && probe.Set == expr.ProbeSet(l) {
					probe.Set, traced = &tracedLookup{l, r, s.Columns, map[string]bool{}}, true
					return probe
				}
				return n
			})
		}
		if !traced { // its values are listed, or another subquery looks them up
			r.AddCandidates(predicate.Filtered(s.Table, s.read.filter, ""))
		}
		all = append(all, r)
	}
	if hasLookup(b.Using) {
		b.using, err = expr.CompileWhere(using, b.table.Fields())
	}
	return all, err
}

// newRead returns the read of a subquery, without its spans.
func (s *Set) newRead() *readset.Read {
	r := &readset.Read{Table: s.Table, Columns: []int{}}
	addColumns(r, expr.Array{Elems: s.Columns})
	restrict(r, s.Where, s.read.filter)
	return r
}

// tracedLookup records the tuples that a lookup is asked for.
type tracedLookup struct {
	*lookup
	read    *readset.Read
	columns []expr.Node
	seen    map[string]bool
}

// Contains implements expr.ProbeSet.
func (l *tracedLookup) Contains(tuple []datum.Value) (bool, error) {
	if key := keyOf(tuple); !l.seen[key] {
		l.seen[key] = true
		equal := make([]expr.Node, len(tuple))
		for i, v := range tuple {
			equal[i] = expr.Binary{Op: "=", L: l.columns[i], R: expr.Literal{Value: v}}
		}
		l.read.AddCandidates(predicate.Of(l.read.Table, all(equal), ""))
	}
	return l.lookup.Contains(tuple)
}

func restrict(r *readset.Read, condition expr.Node, compiled expr.Filter) {
	if condition == nil {
		return
	}
	addColumns(r, condition)
	if !hasLookup(condition) {
		r.Filter = append(r.Filter, compiled...)
	}
}

func addColumns(r *readset.Read, n expr.Node) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if place := placeOf(r.Table, n); place >= 0 && r.Columns != nil {
			r.Columns = append(r.Columns, place)
		}
		return n
	})
}
