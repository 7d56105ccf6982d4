package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// keyFinder derives the unique keys of relations and the keys of joins. It modifies no relation.
type keyFinder struct {
	symbols *symbolTable
	queue   bool // each new row ID becomes a job
}

// maxKeys limits the keys that are tracked for a join.
const maxKeys = 16

// of returns sets of columns in which no two rows of r are equal, counting NULLs as equal.
func (k keyFinder) of(r *relation) (all [][]string) {
	switch r.Op {
	case flowplan.Source:
		if r.table.Kind == catalog.Stream {
			return nil
		}
		var key []string
		for _, place := range r.table.Schema().Key {
			key = append(key, r.symbols[place])
		}
		return [][]string{key}
	case flowplan.Group:
		return [][]string{r.Keys}
	case flowplan.Unit:
		return [][]string{nil}
	case flowplan.Top:
		if k.queue { // a new first row is a new job, also after a join
			return k.of(r.inputs[0])
		}
		if r.Limit == 1 {
			all = [][]string{r.Keys}
		}
		if all = append(all, k.of(r.inputs[0])...); r.Name != "" {
			all = append(all, union(r.Keys, r.Name))
		}
		return all
	case flowplan.InnerJoin, flowplan.LeftJoin:
		return k.joinKeys(r)
	case flowplan.Admit:
		return k.admittedKeys(r)
	case flowplan.Filter, flowplan.Freeze, flowplan.Project, flowplan.Temporal, flowplan.Tick,
		flowplan.MarkJoin, flowplan.Window, flowplan.AsOf, flowplan.Collect:
		return k.of(r.inputs[0])
	case flowplan.Union, flowplan.Expand:
	}
	return nil
}

// isUnique reports whether no two rows of r are equal in some columns.
func (k keyFinder) isUnique(r *relation, symbols []string) bool {
	return slices.ContainsFunc(k.of(r), func(key []string) bool { return subset(key, symbols) })
}

// minimal returns the keys of r without the other columns of a table whose primary key they include.
func (k keyFinder) minimal(r *relation) (all [][]string) {
	for _, key := range k.of(r) {
		all = append(all, k.withoutDependent(r, key))
	}
	return all
}

func (k keyFinder) withoutDependent(r *relation, key []string) []string {
	if r.Op == flowplan.Union || r.Op == flowplan.Admit || r.Op == flowplan.Freeze { // a key can then have several rows
		return key
	}
	if r.Op == flowplan.Source {
		for _, own := range k.of(r) {
			if subset(own, key) {
				key = slices.DeleteFunc(slices.Clone(key), func(s string) bool { return slices.Contains(r.symbols, s) && !slices.Contains(own, s) })
			}
		}
	}
	for _, in := range r.inputs {
		key = k.withoutDependent(in, key)
	}
	return key
}

// matchesOnce reports whether a join finds at most one row of an input, which has the given keys.
func (k keyFinder) matchesOnce(r *relation, side int, keys [][]string) bool {
	equalities, _ := k.equalities(r)
	fixed := k.constants(r.inputs[side])
	for _, e := range equalities {
		if c, ok := e.sides[side].(expr.Column); ok && e.exact {
			fixed = append(fixed, c.Name)
		}
	}
	return slices.ContainsFunc(keys, func(key []string) bool { return subset(key, fixed) })
}

// constants returns columns that a filter restricts to one value.
func (k keyFinder) constants(r *relation) (all []string) {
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
			if literal.Value.Kind() == datum.Text || comparesExactly(k.symbols.typeOf(c).Plain(), k.symbols.typeOf(b.R).Plain()) {
				all = append(all, c.Name)
			}
		}
	}
	return all
}

// identity returns Node.Identity for a join. A row remains the same when it finds another partner.
func (k keyFinder) identity(r *relation) int {
	switch {
	case k.matchesOnce(r, 1, k.of(r.inputs[1])):
		return 1
	case r.Op == flowplan.InnerJoin && k.matchesOnce(r, 0, k.of(r.inputs[0])):
		return 2
	}
	return 0
}

// isUpdatable reports whether the values of a row of r can change.
func (r *relation) isUpdatable() bool {
	if r.table != nil {
		return r.table.Kind != catalog.Stream && r.table.Kind != catalog.Events
	}
	return r.Op == flowplan.Group || r.Op == flowplan.Window || r.Op == flowplan.AsOf || slices.ContainsFunc(r.inputs, (*relation).isUpdatable)
}

func (k keyFinder) joinKeys(r *relation) (all [][]string) {
	keys := [2][][]string{k.of(r.inputs[0]), k.of(r.inputs[1])}
	if k.matchesOnce(r, 1, keys[1]) {
		all = append(all, keys[0]...)
	}
	if r.Op == flowplan.InnerJoin && k.matchesOnce(r, 0, keys[0]) {
		all = append(all, keys[1]...)
	}
	for _, left := range keys[0] {
		for _, right := range keys[1] {
			all = append(all, union(left, right...))
		}
	}
	return all[:min(len(all), maxKeys)]
}

// admittedKeys returns the keys of an Admit operator. If the time of a row changes after the watermark
// has passed it, both versions remain.
func (k keyFinder) admittedKeys(r *relation) (all [][]string) {
	for _, key := range k.of(r.inputs[0]) {
		if r.Identity == 0 {
			key = union(key, r.Bounds[0].Column)
		}
		all = append(all, key)
	}
	return all
}

// hasOneRow reports whether r always has exactly one row.
func (k keyFinder) hasOneRow(r *relation) bool {
	if r.Op == flowplan.Project || r.Op == flowplan.MarkJoin || r.Op == flowplan.LeftJoin && k.identity(r) == 1 {
		return k.hasOneRow(r.inputs[0])
	}
	return r.Op == flowplan.Unit || r.isTotal()
}
