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

// storedAggregate binds jsonb_agg, or an aggregate of a stored query. It expresses some by others.
func (b *block) storedAggregate(t parse.Term) expr.Node {
	as := func(name string, args ...expr.Node) expr.Node {
		t.Name, t.Args = name, args
		return b.aggregate(&t, b.bind)
	}
	switch n := len(t.Args); {
	case t.Name == "count":
		return b.aggregate(&t, b.counted)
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

// counted binds the argument of count. A record becomes the list of the texts of its fields.
func (b *block) counted(n expr.Node) expr.Node {
	record, _ := n.(expr.Call)
	if record.Name != parse.RecordFunction {
		return b.bind(n)
	}
	fields := b.bindAll(record.Args)
	for i, field := range fields {
		if t := b.scalar(field).Type(); t.Kind.IsFloat() || t.Kind == datum.Interval || t.Kind == datum.JSONB || t.Kind == datum.List {
			refuse("it counts records with a field of the type %s", t) // equal values can have different texts
		}
		fields[i] = castTo(datum.Text, field)
	}
	return expr.Array{Elems: fields}
}
