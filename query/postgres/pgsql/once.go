package pgsql

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/callback"
)

// A translation may repeat an operand, as that of BETWEEN does. It then has the same node several times.
// If that node is volatile or has effects, sqltree.Let binds it to a variable. Other operands stay in
// place, where they can select an index.

// once returns x in a form that evaluates each volatile operand only once.
func (a caller) once(x typed, at int32) typed {
	if !a.staging.effects && !a.staging.volatile || !a.varies(x.Node) {
		return x
	}
	tree := x.Node.Rewrite(func(n *sqltree.Node) *sqltree.Node { return a.outsideLambda(n, at) })
	if tree = a.bindRepeated(tree, at); tree != x.Node {
		x.Node, x.Bare, x.Row = tree, nil, nil
	}
	return x
}

// varies reports whether a second evaluation of n could be noticed.
func (a caller) varies(n *sqltree.Node) bool {
	return n.HasEffects() || !a.release04 && pgfunc.IsVolatile(typed{Node: n})
}

func (a caller) bindRepeated(tree *sqltree.Node, at int32) *sqltree.Node {
	if operand := a.repeatedOperand(tree); operand != nil {
		return a.let(operand, tree, at, a.bindRepeated)
	}
	return tree
}

// outsideLambda binds the volatile operands that n would evaluate for each element of an array.
func (a caller) outsideLambda(n *sqltree.Node, at int32) *sqltree.Node {
	lambda := n.Arg(1)
	if !lambda.Is(sqltree.Lambda) || lambda.Text != pgfunc.LambdaItem.Text {
		return n
	}
	operands := outermost(lambda.Args[0], func(n *sqltree.Node) bool {
		isPart := n.Is(sqltree.When) || n.Is(sqltree.Else) || n.Is(sqltree.Field) || n.Is(sqltree.Escape) || n.Is(sqltree.Lambda)
		return !isPart && isClosed(n, nil) && a.varies(n)
	})
	if len(operands) == 0 {
		return n
	}
	return a.let(operands[0], n, at, a.outsideLambda)
}

// isClosed reports whether n reads no variables but its own and the given ones.
func isClosed(n *sqltree.Node, bound []string) bool {
	if n.IsVariable() {
		return slices.Contains(bound, n.Text)
	}
	if n.Is(sqltree.Lambda) {
		bound = append(slices.Clip(bound), n.Text)
	}
	return !slices.ContainsFunc(n.Args, func(arg *sqltree.Node) bool { return !isClosed(arg, bound) })
}

// let binds an operand of a tree to a variable, and applies next to the rest. The parts that cannot be in
// a lambda function are bound with it, as fields of a record. DuckDB evaluates them first in any case.
func (a caller) let(operand, tree *sqltree.Node, at int32, next func(*sqltree.Node, int32) *sqltree.Node) *sqltree.Node {
	variable, values := sqltree.Word.With(a.names.add("pg_once")), []*sqltree.Node{operand}
	for _, n := range outermost(tree, func(n *sqltree.Node) bool { return n == operand || isEvaluatedApart(n) }) {
		if n != operand && n.Contains(func(n *sqltree.Node) bool { return n == operand }) {
			a.check(at, problem.New(problem.Unsupported, "a volatile function is not supported in this operand").WithHint("compute it in a subquery"))
		}
		if !slices.Contains(values, n) {
			values = append(values, n)
		}
	}
	a.staging.skipsSequence = a.staging.skipsSequence || operand.Calls("nextval", "setval") // only a callback can be bound
	value, reads := operand, []*sqltree.Node{variable}
	if len(values) > 1 {
		fields := make([]*sqltree.Node, len(values))
		reads = make([]*sqltree.Node, len(values))
		for i, n := range values {
			fields[i] = sqltree.Field.With(fieldName(i), n)
			reads[i] = sqltree.Call.With("struct_extract", variable, sqltree.String.With(fieldName(i)))
		}
		value = sqltree.Call.With(parse.RecordFunction, fields...)
	}
	body := tree.Replace(func(n *sqltree.Node) *sqltree.Node {
		if i := slices.Index(values, n); i >= 0 {
			return reads[i]
		}
		return nil
	})
	return sqltree.Let(variable, value, next(body, at))
}

// outermost returns the nodes of a tree that satisfy a test and are in no other such node or subquery.
func outermost(n *sqltree.Node, test func(*sqltree.Node) bool) (all []*sqltree.Node) {
	switch {
	case n == nil, n.Is(sqltree.Query):
	case test(n):
		all = append(all, n)
	default:
		for _, arg := range n.Args {
			all = append(all, outermost(arg, test)...)
		}
	}
	return all
}

// isEvaluatedApart reports whether DuckDB computes n as a join, an aggregate or a set.
func isEvaluatedApart(n *sqltree.Node) bool {
	if n.Is(sqltree.Infix) {
		return strings.HasSuffix(n.Text, " ANY") || strings.HasSuffix(n.Text, " ALL") || strings.HasSuffix(n.Text, "IN") && n.Args[1].Arg(0).Is(sqltree.Query)
	}
	return n.Arg(0).Is(sqltree.Query) || isAggregation(n) || isUnnest(n)
}

func isUnnest(n *sqltree.Node) bool { return n.IsCall("unnest") }

// isAggregation reports whether n is the call of an aggregate or window function, with any of its clauses.
func isAggregation(n *sqltree.Node) bool {
	return n.Is(sqltree.Aggregate) || n.Is(sqltree.Filter) || n.Is(sqltree.WithinGroup) || n.Is(sqltree.Over) || n.IsCall("GROUPING")
}

// repeatedOperand returns the first node of a tree that varies and would be evaluated again, or nil. Within
// aggregates and subqueries, which have other rows, only effects count.
func (a caller) repeatedOperand(tree *sqltree.Node) *sqltree.Node {
	seen := map[*sqltree.Node]bool{}
	var find func(n *sqltree.Node, otherRows bool) *sqltree.Node
	find = func(n *sqltree.Node, otherRows bool) *sqltree.Node {
		switch {
		case seen[n] && (n.HasEffects() || !otherRows && a.varies(n)):
			return n
		case n.IsCall("nullif") && !otherRows && a.varies(n.Args[0]) && !n.Args[0].HasEffects():
			return n.Args[0]
		}
		seen[n] = true
		found := repeatedByEngine(n)
		for i := 0; found == nil && !isUnnest(n) && i < len(n.Args); i++ {
			found = find(n.Args[i], otherRows || n.Is(sqltree.Query) || isAggregation(n))
		}
		return found
	}
	return find(tree, false)
}

// repeatedByEngine returns an operand of n that calls a volatile routine and that the engine would repeat,
// as DuckDB's macros do. It returns nil if there is none.
func repeatedByEngine(n *sqltree.Node) *sqltree.Node {
	operands := when(n.IsCall("nullif", "sqrt", "ln", "log", "log10"), n.Args)
	if n.Is(sqltree.Infix) && isComparison(n.Text) && n.Args[0].Is(sqltree.Group) && len(n.Args[0].Args) > 1 { // rows
		operands = slices.Concat(n.Args[0].Args, n.Args[1].Args)
	}
	for _, x := range operands {
		if x.Contains(func(n *sqltree.Node) bool { return strings.HasPrefix(n.Target(), string(callback.Volatile)) }) {
			return x
		}
	}
	return nil
}
