package digits

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// An array or a row value has DECIMALs. If it is only printed, returned or taken apart, it gets its long
// numbers instead.

// container rewrites an array or a row value that is built in place, and converts its long numbers with
// spell. It returns nil if n has none, or if the query also compares it.
func (r *rewriter) container(n *sqltree.Node, spell conversion) *sqltree.Node {
	if len(r.keys) > 0 && r.keys[ungrouped(n).String()] {
		return nil
	}
	inner := func(x *sqltree.Node) *sqltree.Node { return r.element(x, spell) }
	switch call := aggregateOf(n); {
	case n.Is(sqltree.Group) && len(n.Args) == 1:
		return replaced(n, r.container(n.Args[0], spell))
	case n.Is(sqltree.Array) && slices.ContainsFunc(n.Args, r.hasOwnScale):
		return n.MapArgs(func(x *sqltree.Node) *sqltree.Node { return spell(r.asLong(x)) })
	case n.Is(sqltree.Array) && len(n.Args) == 1:
		return replaced(n, inner(n.Args[0]))
	case n.Is(sqltree.ArrayQuery) && len(r.columns(n.Args[0])) == 1 && isPlainScan(n.Args[0]) && !r.isKey(n.Args[0]):
		if x := inner(rowsOf(n.Args[0])[0][0]); x != nil {
			return replaced(n, r.delivered(n.Args[0], nil, func(*sqltree.Node) *sqltree.Node { return x }))
		}
	case collects(call) && clause(call, sqltree.Distinct) == nil:
		if x := inner(clause(call, sqltree.List).Args[0]); x != nil {
			return r.called(n, call.Text, x)
		}
	case n.IsCall(parse.RecordFunction):
		return r.record(n)
	case n.Is(sqltree.Case) && len(n.Args) == 1: // the row of an outer join
		if x := r.container(n.Args[0].Args[1], spell); x != nil {
			return sqltree.Case.Of(sqltree.When.Of(r.fixed(n.Args[0].Args[0]), x))
		}
	}
	return nil
}

func (r *rewriter) isKey(query *sqltree.Node) bool {
	return r.keys[ungrouped(rowsOf(query)[0][0]).String()]
}

// record is container for a row value. Its numbers become texts, because DuckDB passes it as a JSON object.
func (r *rewriter) record(n *sqltree.Node) *sqltree.Node {
	found := false
	out := n.MapArgs(func(field *sqltree.Node) *sqltree.Node {
		x := r.element(field.Args[0], trimmedText)
		if x == nil {
			return r.fixed(field)
		}
		found = true
		return replaced(field, x)
	})
	return when(found, out)
}

// element is container for any value.
func (r *rewriter) element(n *sqltree.Node, spell conversion) *sqltree.Node {
	if r.hasOwnScale(n) {
		return spell(r.asLong(n))
	}
	return r.container(n, spell)
}

// hasOwnScale reports whether n is a long number that its type may not hold.
func (r *rewriter) hasOwnScale(n *sqltree.Node) bool {
	if !r.natural(n).isLong() {
		return false
	}
	t, known := r.types[ungrouped(r.uncast(n)).String()]
	return !known || t.Held.Width != 0
}

// replaced returns n with another only argument, or nil if that is nil.
func replaced(n, arg *sqltree.Node) *sqltree.Node {
	if arg == nil {
		return nil
	}
	return n.MapArgs(func(*sqltree.Node) *sqltree.Node { return arg })
}

func trimmedText(number *sqltree.Node) *sqltree.Node { return long("text", number, sqltree.True) }

func asJSON(number *sqltree.Node) *sqltree.Node {
	return sqltree.Cast.With("JSON", trimmedText(number))
}

// collects reports whether a call is that of an aggregate that returns the array of its inputs.
func collects(call *sqltree.Node) bool {
	return call.Is(sqltree.Aggregate) && (call.Text == "array_agg" || call.Text == "list")
}

// elementsOf returns the expressions of the elements of an array that is built in place.
func elementsOf(array *sqltree.Node) []*sqltree.Node {
	array = ungrouped(array)
	switch call := aggregateOf(array); {
	case array.Is(sqltree.Array):
		return array.Args
	case collects(call):
		return clause(call, sqltree.List).Args[:1]
	}
	return nil
}

// numberArray is container for an array of numbers, and returns nil for any other.
func (r *rewriter) numberArray(n *sqltree.Node, spell conversion) *sqltree.Node {
	if !slices.ContainsFunc(elementsOf(n), r.hasOwnScale) {
		return nil
	}
	return r.container(n, spell)
}

// field returns the expression of a field, if a row value is built in place and has a long number. Otherwise it
// returns nil.
func (r *rewriter) field(row *sqltree.Node, name string) *sqltree.Node {
	row = ungrouped(row)
	if row.Is(sqltree.Case) && len(row.Args) == 1 { // the row of an outer join
		x := r.field(row.Args[0].Args[1], name)
		return when(x != nil, sqltree.Group.Of(sqltree.Case.Of(sqltree.When.Of(row.Args[0].Args[0], x))))
	}
	if !row.IsCall(parse.RecordFunction) || r.record(row) == nil || r.isUnrepeatable(row) {
		return nil
	}
	for _, f := range row.Args {
		if f.Text == name {
			return f.Args[0]
		}
	}
	return nil
}

// takenApart rewrites a call that returns a field, or the elements or the length of a numberArray. Percentiles are
// computed in this way. It returns the zero form for any other call.
func (r *rewriter) takenApart(n *sqltree.Node) form {
	if n.IsCall("struct_extract") {
		if x := r.field(n.Args[0], n.Args[1].Text); x != nil {
			return r.natural(x)
		}
	}
	spell := func(number *sqltree.Node) *sqltree.Node { return number }
	if n.IsCall("list_aggregate") && n.Args[1].Text == "mode" { // it would tell scales apart
		spell = func(number *sqltree.Node) *sqltree.Node { return long("column", trimmedText(number), sqltree.Int(0)) }
	} else if !n.IsCall("list_extract", "unnest", "len") {
		return form{}
	}
	array := r.numberArray(n.Args[0], spell)
	if array == nil {
		return form{}
	}
	f := form{node: r.withFirst(n, array)}
	if n.Text != "len" {
		f.parts = r.partsOf(elementsOf(n.Args[0])...)
	}
	return f
}

// withFirst replaces the first argument of a call, and rewrites the others.
func (r *rewriter) withFirst(call, first *sqltree.Node) *sqltree.Node {
	return mapIndexed(call, func(i int, arg *sqltree.Node) *sqltree.Node {
		if i == 0 {
			return first
		}
		return r.fixed(arg)
	})
}

// buildsArray reports whether a call may take the elements of an array.
func buildsArray(call *sqltree.Node) bool {
	return strings.HasPrefix(call.Text, "list_") || strings.HasPrefix(call.Text, "array_") || strings.HasPrefix(call.Text, "pg_array_")
}

// printed rewrites a call that prints a container. It returns nil for any other.
func (r *rewriter) printed(n *sqltree.Node) *sqltree.Node {
	spell := trimmedText
	switch {
	case strings.HasPrefix(n.Text, "pg_to_json"):
		spell = asJSON
	case n.IsCall("pg_output"):
	case n.IsCall("list_transform") && n.Args[1].Arg(0).Arg(0).Arg(1).IsCall("pg_record_output"):
	default:
		return nil
	}
	x := r.container(n.Args[0], spell)
	if x == nil {
		return nil
	}
	return r.withFirst(n, x)
}

// returned is fixed for a column of a client's result. An array gets long numbers, which the driver converts.
func (r *rewriter) returned(n *sqltree.Node) *sqltree.Node {
	if x := r.container(n, func(number *sqltree.Node) *sqltree.Node { return number }); x != nil {
		return x
	}
	return r.fixed(n)
}

// packed is fixed for a field of a named composite type, whose values are texts.
func (r *rewriter) packed(n *sqltree.Node) *sqltree.Node {
	if r.hasOwnScale(n) {
		return trimmedText(r.asLong(n))
	}
	return r.fixed(n)
}

// contained is fixed for a value in a container that keeps its DECIMALs. Further digits then remain in Go, and
// cause an error in DuckDB.
func (r *rewriter) contained(n *sqltree.Node) *sqltree.Node {
	if !r.hasOwnScale(n) {
		return r.fixed(n)
	}
	t, _ := r.typeOf(n)
	return keepingDigits(r.asLong(n), t, true)
}

// keepingDigits converts a number to a DECIMAL, which carries further digits in Go. If it has any, DuckDB fails
// with strict, and otherwise rounds it to an odd last digit.
func keepingDigits(number *sqltree.Node, t datum.Type, strict bool) *sqltree.Node {
	return sqltree.Cast.With(t.String(), long("guard", trimmedText(number), sqltree.Int(int(t.Scale)), sqltree.Bool(strict)))
}
