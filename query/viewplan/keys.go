package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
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
	case dataflow.Top:
		if r.Limit == 1 {
			all = [][]string{r.Keys}
		}
		if all = append(all, p.keys(r.inputs[0])...); r.Name != "" {
			all = append(all, union(r.Keys, r.Name))
		}
		return all
	case dataflow.InnerJoin, dataflow.LeftJoin:
		return p.joinKeys(r)
	case dataflow.Filter, dataflow.Project, dataflow.Temporal, dataflow.MarkJoin:
		return p.keys(r.inputs[0])
	case dataflow.Union, dataflow.Expand:
	}
	return nil
}

func (p *planner) joinKeys(r *relation) (all [][]string) {
	keys := [2][][]string{p.keys(r.inputs[0]), p.keys(r.inputs[1])}
	equalities, _ := p.equalities(r)
	matchesOnce := func(side int) bool {
		var fixed []string
		for _, e := range equalities {
			if c, ok := e.sides[side].(expr.Column); ok && e.exact {
				fixed = append(fixed, c.Name)
			}
		}
		return slices.ContainsFunc(keys[side], func(key []string) bool { return subset(key, fixed) })
	}
	if matchesOnce(1) {
		all = append(all, keys[0]...)
	}
	if r.Op == dataflow.InnerJoin && matchesOnce(0) {
		all = append(all, keys[1]...)
	}
	for _, left := range keys[0] {
		for _, right := range keys[1] {
			all = append(all, union(left, right...))
		}
	}
	return all[:min(len(all), maxKeys)]
}
