package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

func callOf(name string, args ...expr.Node) expr.Node { return expr.Call{Name: name, Args: args} }

func textOf(s string) expr.Node { return expr.Literal{Value: datum.TextOf(s)} }

func castTo(k datum.Kind, n expr.Node) expr.Node { return expr.Cast{X: n, Type: datum.Type{Kind: k}} }

// storedAggregate binds an aggregate of a stored query. It expresses some by others.
func (b *block) storedAggregate(t parse.Term) expr.Node {
	as := func(name string, args ...expr.Node) expr.Node {
		t.Name, t.Args = name, args
		return b.aggregate(&t, b.bind)
	}
	switch n := len(t.Args); {
	case t.Name == "jsonb_agg" && n == 1:
		return callOf("to_jsonb", as("list", t.Args...))
	case t.Name == "jsonb_object_agg" && n == 2:
		return callOf("kalam_jsonb_merge", callOf("to_jsonb", as("list", callOf("jsonb_build_object", t.Args...))))
	case slices.Contains([]string{"string_agg", "group_concat", "listagg"}, t.Name) && n > 0:
		return as("string_agg", append(slices.Clip(t.Args), textOf(","))[:2]...)
	case t.Name == "last" && len(t.Order) > 0:
		t.Order = slices.Clone(t.Order)
		for i, by := range t.Order {
			t.Order[i].Desc, t.Order[i].NullsFirst = !by.Desc, !by.NullsFirst
		}
		return as("first", t.Args...)
	}
	return as(t.Name, t.Args...)
}

// jsonGroup binds json_group_array(value) and json_group_object(name, value), which are macros in DuckDB.
func (b *block) jsonGroup(c expr.Call) expr.Node {
	concat := func(l, middle, r expr.Node) expr.Node {
		return expr.Binary{Op: "||", L: expr.Binary{Op: "||", L: l, R: middle}, R: r}
	}
	json := func(n expr.Node) expr.Node {
		if k := b.scalar(b.bind(n)).Type().Base().Kind; k == datum.JSON || k == datum.JSONB {
			n = callOf("json_extract", castTo(datum.JSON, n), textOf("$")) // removes white space
		}
		// Only within a list is a text quoted rather than parsed.
		list := castTo(datum.Text, castTo(datum.JSON, expr.Array{Elems: []expr.Node{n}}))
		one := expr.Literal{Value: datum.IntOf(datum.Integer, -1)}
		return callOf("left", callOf("right", list, one), one)
	}
	member, brackets := json(c.Args[len(c.Args)-1]), "[]"
	if len(c.Args) == 2 {
		member, brackets = concat(json(castTo(datum.Text, c.Args[0])), textOf(":"), member), "{}"
	}
	members := b.storedAggregate(parse.Term{Name: "string_agg", Args: []expr.Node{member}})
	return castTo(datum.JSON, concat(textOf(brackets[:1]), members, textOf(brackets[1:])))
}
