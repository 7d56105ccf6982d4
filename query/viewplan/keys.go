package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// maxKeys limits the keys that are tracked for a join.
const maxKeys = 16

// keys returns sets of columns in which no two rows of r are equal, counting NULLs as equal.
func (p *planner) keys(r *relation) (all [][]string) {
	switch r.Op {
	case dataflow.Source:
		if r.table.Kind == catalog.Stream {
			return nil
		}
		var key []string
		for _, place := range r.table.Schema().Key {
			key = append(key, r.symbols[place])
		}
		return [][]string{key}
	case dataflow.Group:
		return [][]string{r.Keys}
	case dataflow.Unit:
		return [][]string{nil}
	case dataflow.Top:
		if p.Queue { // a new first row is a new job, also after a join
			return p.keys(r.inputs[0])
		}
		if r.Limit == 1 {
			all = [][]string{r.Keys}
		}
		if all = append(all, p.keys(r.inputs[0])...); r.Name != "" {
			all = append(all, union(r.Keys, r.Name))
		}
		return all
	case dataflow.InnerJoin, dataflow.LeftJoin:
		return p.joinKeys(r)
	case dataflow.Admit:
		return p.admittedKeys(r)
	case dataflow.Filter, dataflow.Freeze, dataflow.Project, dataflow.Temporal, dataflow.MarkJoin, dataflow.Window, dataflow.AsOf, dataflow.Collect:
		return p.keys(r.inputs[0])
	case dataflow.Union, dataflow.Expand:
	}
	return nil
}

// isUnique reports whether no two rows of r are equal in some columns.
func (p *planner) isUnique(r *relation, symbols []string) bool {
	return slices.ContainsFunc(p.keys(r), func(key []string) bool { return subset(key, symbols) })
}

// minimalKeys returns the keys of r without the other columns of a table whose primary key they include.
func (p *planner) minimalKeys(r *relation) (all [][]string) {
	for _, key := range p.keys(r) {
		all = append(all, p.withoutDependent(r, key))
	}
	return all
}

func (p *planner) withoutDependent(r *relation, key []string) []string {
	if r.Op == dataflow.Union || r.Op == dataflow.Admit || r.Op == dataflow.Freeze { // a key can then have several rows
		return key
	}
	if r.Op == dataflow.Source {
		for _, own := range p.keys(r) {
			if subset(own, key) {
				key = slices.DeleteFunc(slices.Clone(key), func(s string) bool { return slices.Contains(r.symbols, s) && !slices.Contains(own, s) })
			}
		}
	}
	for _, in := range r.inputs {
		key = p.withoutDependent(in, key)
	}
	return key
}

// matchesOnce reports whether a join finds at most one row of an input, which has the given keys.
func (p *planner) matchesOnce(r *relation, side int, keys [][]string) bool {
	equalities, _ := p.equalities(r)
	fixed := p.constants(r.inputs[side])
	for _, e := range equalities {
		if c, ok := e.sides[side].(expr.Column); ok && e.exact {
			fixed = append(fixed, c.Name)
		}
	}
	return slices.ContainsFunc(keys, func(key []string) bool { return subset(key, fixed) })
}

// constants returns columns that a filter restricts to one value.
func (p *planner) constants(r *relation) (all []string) {
	for ; r.rowwise(); r = r.inputs[0] {
		for _, n := range r.conditions {
			b, _ := n.(expr.Binary)
			if _, swapped := b.R.(expr.Column); swapped {
				b.L, b.R = b.R, b.L
			}
			c, plain := b.L.(expr.Column)
			if b.Op != "=" || !plain || symbolsIn(b.R) != nil {
				continue
			}
			literal, _ := b.R.(expr.Literal) // a string is converted to the type of the column
			if literal.Value.Kind() == datum.Text || comparesExactly(p.typeOf(c).Plain(), p.typeOf(b.R).Plain()) {
				all = append(all, c.Name)
			}
		}
	}
	return all
}

// identity returns Node.Identity for a join. A row remains the same when it finds another partner.
func (p *planner) identity(r *relation) int {
	switch {
	case p.matchesOnce(r, 1, p.keys(r.inputs[1])):
		return 1
	case r.Op == dataflow.InnerJoin && p.matchesOnce(r, 0, p.keys(r.inputs[0])):
		return 2
	}
	return 0
}

// checkJobs refuses an operator whose rows have no identity that users could predict.
func checkJobs(r *relation) {
	if r.Op == dataflow.Expand && r.isUpdatable() {
		refuse("a queue can expand only the rows of streams, topics and event tables")
	}
	if t := r.table; t != nil && t.Derived != nil && t.Derived.Salt != nil {
		refuse("a queue cannot tell new rows of %s from changed ones, because it has no primary key", t.QualifiedName())
	}
}

// isUpdatable reports whether the values of a row of r can change.
func (r *relation) isUpdatable() bool {
	if r.table != nil {
		return r.table.Kind != catalog.Stream && r.table.Kind != catalog.Events
	}
	return r.Op == dataflow.Group || r.Op == dataflow.Window || r.Op == dataflow.AsOf || slices.ContainsFunc(r.inputs, (*relation).isUpdatable)
}

func (p *planner) joinKeys(r *relation) (all [][]string) {
	keys := [2][][]string{p.keys(r.inputs[0]), p.keys(r.inputs[1])}
	if p.matchesOnce(r, 1, keys[1]) {
		all = append(all, keys[0]...)
	}
	if r.Op == dataflow.InnerJoin && p.matchesOnce(r, 0, keys[0]) {
		all = append(all, keys[1]...)
	}
	for _, left := range keys[0] {
		for _, right := range keys[1] {
			all = append(all, union(left, right...))
		}
	}
	return all[:min(len(all), maxKeys)]
}
