package digits

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// An array or a row value has DECIMALs. If it is only printed or returned, it gets its long numbers instead.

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
	return mapIndexed(n, func(i int, arg *sqltree.Node) *sqltree.Node {
		if i == 0 {
			return x
		}
		return r.fixed(arg)
	})
}

// returned is fixed for a column of a client's result. An array gets long numbers, which the driver converts.
func (r *rewriter) returned(n *sqltree.Node) *sqltree.Node {
	if x := r.container(n, func(number *sqltree.Node) *sqltree.Node { return number }); x != nil {
		return x
	}
	return r.fixed(n)
}

// contained is fixed for a value in a container that keeps its DECIMALs. The digits of a stored value then
// remain in Go, and cause an error in DuckDB.
func (r *rewriter) contained(n *sqltree.Node) *sqltree.Node {
	if !r.hasOwnScale(n) || r.IsStored(n) || r.isComputed(n) {
		return r.fixed(n)
	}
	t, _ := r.typeOf(n)
	return sqltree.Cast.With(t.String(), long("guard", trimmedText(r.asLong(n)), sqltree.Int(int(t.Scale)), sqltree.True))
}

// isComputed reports whether n reads the result of a call that IsInexact.
func (r *rewriter) isComputed(n *sqltree.Node) bool {
	is, known := r.computed[n]
	if known || !r.hasQuotient {
		return is
	}
	is = isInexactCast(n) || slices.ContainsFunc(n.Args, r.isComputed)
	if n.Is(sqltree.Path) {
		from, i := r.column(n)
		is = from != nil && (from.view != nil && from.view.HasQuotient || from.view == nil && slices.ContainsFunc(itemsAt(from.query, i), r.isComputed))
	}
	r.computed[n] = is
	return is
}
