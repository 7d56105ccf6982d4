package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan"
)

// separateAliases gives each name of a value its own column, because a grouping set may have only one.
func (b *block) separateAliases() {
	written := b.rel.columns
	b.rel.columns = slices.Clone(written)
	for i, c := range written {
		if slices.ContainsFunc(written[:i], func(o column) bool { return o.id == c.id && !sameName(o.name, c.name) }) {
			p := &plan.Project{Column: b.newColumn(b.Fields[c.id].Type), Value: b.scalar(plan.Ref(c.id))}
			b.rel.add(p)
			b.rel.columns[i].id = p.Column
		}
	}
}

// grouping returns the column for a call of GROUPING, which addGroup computes.
func (b *block) grouping(args []expr.Node) expr.Node {
	keys := expr.Array{Elems: b.bindAll(args)}
	i := slices.IndexFunc(b.groupings, func(it item) bool { return isSame(it.value, keys) })
	if i < 0 {
		i, b.groupings = len(b.groupings), append(b.groupings, item{value: keys, id: b.newColumn(bigint)})
	}
	return plan.Ref(b.groupings[i].id)
}

// addGroup adds the Group, and the results of GROUPING.
func (b *block) addGroup() {
	g := &plan.Group{Keys: b.computeAll(b.keys), Aggregates: b.aggregates}
	for _, places := range b.GroupingSets {
		var set plan.Set
		for _, i := range places {
			if _, constant := b.keys[i].(expr.Literal); constant { // the select list would not read its column
				refuse("a grouping set contains a constant")
			}
			set = set.With(g.Keys[i])
		}
		g.Sets = append(g.Sets, set)
	}
	if g.Sets != nil {
		g.SetNumber = b.newColumn(bigint)
	}
	b.rel.add(g)
	for _, it := range b.groupings {
		b.rel.add(&plan.Project{Column: it.id, Value: b.scalar(castTo(datum.BigInt, b.omitted(g, it.value.(expr.Array).Elems)))})
	}
}

// omitted returns a number with a bit for each of the keys that the current set of g lacks.
func (b *block) omitted(g *plan.Group, keys []expr.Node) expr.Node {
	number := func(n int) expr.Node { return expr.Literal{Value: datum.IntOf(datum.BigInt, int64(n))} }
	if g.Sets == nil {
		return number(0)
	}
	choice := expr.Case{Operand: plan.Ref(g.SetNumber)}
	for i, set := range g.Sets {
		bits := 0
		for _, key := range keys {
			c, ok := plan.ColumnOf(b.substitute(key))
			if !ok || !slices.Contains(g.Keys, c) {
				refuse("an argument of GROUPING is not in GROUP BY")
			}
			bits *= 2
			if !set.Has(c) {
				bits++
			}
		}
		choice.Whens = append(choice.Whens, expr.When{Cond: number(i + 1), Then: number(bits)})
	}
	return choice
}
