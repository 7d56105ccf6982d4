package digits

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/parse/sqltree"
)

// WithLargeProducts returns the query of a materialized view, in which a product may exceed its own type if
// it is rounded, cast, divided or compared, also after it was summed. The view would otherwise omit the
// row. Only such rows take the slow path, which computes with texts. widen gives a rounded product the
// greatest precision.
func WithLargeProducts(query *sqltree.Node, widen bool) *sqltree.Node {
	if query.Contains(groupsByProduct) { // the other clauses must repeat the key
		return query
	}
	return query.Rewrite(func(n *sqltree.Node) *sqltree.Node {
		if widen {
			n = widened(n)
		}
		switch slow := withTexts(n); {
		case slow == nil, n.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.Query) }): // try cannot have one
			return n
		case n.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.Aggregate) }): // it would fail outside try
			return slow
		default:
			return orElse(n, slow)
		}
	})
}

// IsRoundedProduct reports whether n is a cast that WithLargeProducts may widen.
func IsRoundedProduct(n *sqltree.Node) bool {
	isProduct := func(n *sqltree.Node) bool { return n.Narrow && n.Is(sqltree.Infix) || n.IsCall("pg_numeric_mul") }
	return n.Is(sqltree.Cast) && n.Narrow && n.Contains(isProduct)
}

// widened gives the cast of a rounded product the greatest precision, and returns other nodes unchanged.
func widened(n *sqltree.Node) *sqltree.Node {
	if !IsRoundedProduct(n) {
		return n
	}
	_, scale, _ := strings.Cut(n.Text, ",")
	return sqltree.Cast.With("DECIMAL(38,"+scale, n.Args[0])
}

// groupsByProduct reports whether a key of GROUP BY, or the item that it numbers, is a product.
func groupsByProduct(query *sqltree.Node) bool {
	var items []*sqltree.Node
	for _, clause := range query.Args {
		if clause.Is(sqltree.Select) {
			items = clause.Args[len(clause.Args)-1].Args
		}
		if clause.Is(sqltree.GroupBy) && hasProductKey(clause, items) {
			return true
		}
	}
	return false
}

func hasProductKey(n *sqltree.Node, items []*sqltree.Node) bool {
	if n.Is(sqltree.GroupBy) || n.Is(sqltree.GroupingSet) || n.Is(sqltree.Group) {
		return slices.ContainsFunc(n.Args, func(key *sqltree.Node) bool { return hasProductKey(key, items) })
	}
	if i, err := strconv.Atoi(n.Text); err == nil && n.Is(sqltree.Constant) && i >= 1 && i <= len(items) {
		n, _ = items[i-1].Unwrap(sqltree.As)
	}
	return largeText(n) != nil
}

func orElse(fast, slow *sqltree.Node) *sqltree.Node {
	return sqltree.Fill("coalesce(try($1), $2)", fast, slow)
}

// withTexts returns an operation that takes its products as texts. It returns nil if n has no such
// operand, or if the result could not be larger than a product.
func withTexts(n *sqltree.Node) *sqltree.Node {
	if !slices.ContainsFunc(n.Args, func(x *sqltree.Node) bool { return largeText(x) != nil }) {
		return nil
	}
	switch {
	case n.Is(sqltree.Cast) && !n.Implied,
		n.IsCall("pg_numeric_div", "pg_numeric_quotient", "pg_numeric_fit", "pg_numeric_sqrt", "pg_numeric_variance", "pg_numeric_stddev"):
		return n.MapArgs(func(x *sqltree.Node) *sqltree.Node { return cmp.Or(largeText(x), x) })
	case n.IsCall("floor", "ceil", "trunc"):
		return sqltree.Cast.With(wholeType, whole(largeText(n.Args[0]), n.Text))
	case isOrdering(n):
		difference := sqltree.Cast.With("DOUBLE", arithmetic("-", operandTexts(n.Args)))
		return sqltree.Infix.With(n.Text, difference, sqltree.Int(0))
	}
	return nil
}

// isOrdering excludes an equality, which may be the key of a join.
func isOrdering(n *sqltree.Node) bool {
	return n.Is(sqltree.Infix) && len(n.Args) == 2 && slices.Contains([]string{"<", "<=", ">", ">=", "<>"}, n.Text)
}

// The types of the two parts of a number. A product has at most 24 decimal places.
const (
	wholeType    = "DECIMAL(38,0)"
	fractionType = "DECIMAL(38,24)"
)

func whole(text *sqltree.Node, mode string) *sqltree.Node {
	return sqltree.Fill("pg_numeric_fit($1, 0, $2)", text, sqltree.String.With(mode))
}

// largeText returns the exact text of n if n has the limit of a narrow product, and otherwise nil.
func largeText(n *sqltree.Node) *sqltree.Node {
	switch x := n.Arg(0); {
	case n.Is(sqltree.Group) && len(n.Args) == 1:
		return largeText(x)
	case n.Implied && x.IsCall("pg_numeric_mul"):
		return arithmetic("*", operandTexts(x.Args[:2]))
	case n.Is(sqltree.Infix) && len(n.Args) == 2 && (n.Text == "+" || n.Text == "-" || n.Text == "*"):
		return largeOperation(n)
	case n.Is(sqltree.Aggregate) && n.Text == "sum" && x.Is(sqltree.List) && len(n.Args) == 1:
		return largeSum(x.Arg(0))
	}
	return nil
}

func largeOperation(n *sqltree.Node) *sqltree.Node {
	left, right := largeText(n.Args[0]), largeText(n.Args[1])
	if !n.Narrow && left == nil && right == nil {
		return nil
	}
	return arithmetic(n.Text, []*sqltree.Node{cmp.Or(left, asText(n.Args[0])), cmp.Or(right, asText(n.Args[1]))})
}

// largeSum adds the whole parts and the fractions of x separately, so that neither sum overflows.
func largeSum(x *sqltree.Node) *sqltree.Node {
	text := largeText(x)
	if text == nil {
		return nil
	}
	sum := func(t string, fast, slow *sqltree.Node) *sqltree.Node {
		return asText(sqltree.Fill("sum$($1$)", orElse(sqltree.Cast.With(t, fast), sqltree.Cast.With(t, slow))))
	}
	return arithmetic("+", []*sqltree.Node{
		sum(wholeType, sqltree.Fill("trunc($1)", x), whole(text, "trunc")),
		sum(fractionType, sqltree.Fill("($1 - trunc($1))", x), arithmetic("-", []*sqltree.Node{text, whole(text, "trunc")})),
	})
}

func asText(n *sqltree.Node) *sqltree.Node { return sqltree.Cast.With("TEXT", n) }

func operandTexts(operands []*sqltree.Node) []*sqltree.Node {
	return []*sqltree.Node{cmp.Or(largeText(operands[0]), asText(operands[0])), cmp.Or(largeText(operands[1]), asText(operands[1]))}
}
