// Package evalorder fixes the order in which the conditions of a translated statement are evaluated.
//
// DuckDB evaluates the operands of AND in an order of its own, applies each condition as soon as its
// tables have been read, and turns subqueries and ANY into later joins. Only CASE reliably skips an
// expression. A condition that must wait for others therefore becomes the result of a CASE that tests
// them:
//
//	a = 1 AND f(b)  →  a = 1 AND CASE WHEN a = 1 THEN f(b) END
//
// The copy outside the CASE still selects indexes, join methods and data files. The statement keeps its
// clauses, so the same rule serves queries, writes, aggregates and locking queries.
package evalorder

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/query/parse/sqltree"
)

// maxRepeated is the size up to which a guard is repeated where it could otherwise grow quadratically or
// exponentially.
const maxRepeated = 16 << 10

// Apply returns a query or a write in which:
//
//   - a condition that calls a routine on the current row, or has effects, runs after the other conditions
//     of its query, including those of inner joins;
//   - a condition with a division or a conversion runs after the earlier and the simple conditions on its
//     table;
//   - AND and OR outside of conditions skip such operands once their result is known;
//   - a call in FROM runs after the conditions of WHERE and ON on the row that it receives.
//
// It may add conditions to the steps that the tree reads, so these must be ordered afterwards.
func Apply(tree *sqltree.Node, steps Steps) *sqltree.Node {
	if steps.reaches(tree, isRoutineCall) {
		tree = steps.restrictInputs(tree)
	}
	if !tree.Contains(isSensitive) {
		return tree
	}
	return rewrite(tree, false)
}

// rewrite orders the expressions in n. filters tells that only a true value of n matters, in which case
// both executors already skip the operands of a nested AND or OR.
func rewrite(n *sqltree.Node, filters bool) *sqltree.Node {
	if n.Is(sqltree.OnConflict) { // its target must equal an index, and the write evaluates the rest in order
		return n
	}
	i := -1
	n = n.MapArgs(func(arg *sqltree.Node) *sqltree.Node {
		i++
		return rewrite(arg, passesFilter(n, i, filters))
	})
	switch {
	case n.Is(sqltree.Query):
		return orderQuery(n)
	case n.Is(sqltree.On):
		return orderOn(n)
	case isLogical(n) && !filters:
		return shortCircuit(n)
	}
	return n
}

// passesFilter reports whether only a true value of the argument i of n matters.
func passesFilter(n *sqltree.Node, i int, filters bool) bool {
	switch {
	case n.Is(sqltree.Where), n.Is(sqltree.Having):
		return true
	case n.Is(sqltree.On):
		return i == 1
	case n.Is(sqltree.When):
		return i == 0
	}
	return filters && (isLogical(n) || n.Is(sqltree.Group) && len(n.Args) == 1)
}

func isLogical(n *sqltree.Node) bool {
	return n.Is(sqltree.Infix) && (n.Text == "AND" || n.Text == "OR")
}

func onlyIf(guard []*sqltree.Node, n *sqltree.Node) *sqltree.Node {
	if len(guard) == 0 {
		return n
	}
	return sqltree.Fill("(CASE WHEN $1 THEN $2 END)", sqltree.Chain("AND", guard...), n)
}

// shortCircuit makes the sensitive operands of AND or OR NULL where an earlier operand decides the result.
func shortCircuit(n *sqltree.Node) *sqltree.Node {
	undecided := "IS NOT FALSE"
	if n.Text == "OR" {
		undecided = "IS NOT TRUE"
	}
	var guard []*sqltree.Node
	size := 0
	return n.MapArgs(func(operand *sqltree.Node) *sqltree.Node {
		guarded := operand
		if operand.Contains(isSensitive) {
			guarded = onlyIf(guard, operand)
		}
		size += operand.Size()
		if size <= maxRepeated && isRepeatable(operand) {
			guard = append(guard, sqltree.Postfix.With(undecided, operand))
		}
		return guarded
	})
}

// orderOn orders the conditions of one join among themselves.
func orderOn(on *sqltree.Node) *sqltree.Node {
	own := aliasesOf(on.Arg(0))
	if ordered := own.order(on.Arg(1), nil); ordered != on.Arg(1) {
		return sqltree.On.Of(on.Arg(0), ordered)
	}
	return on
}

// orderQuery orders the WHERE and HAVING clauses of a query or a write.
func orderQuery(q *sqltree.Node) *sqltree.Node {
	own := aliasesOf(q.Args...)
	j := &innerJoins{own: own}
	where := clause(q, sqltree.Where).Arg(0)
	joined := q.MapArgs(j.split)
	all := slices.Concat(j.moved, where.Conjuncts())
	if isMerge := clause(q, sqltree.Clause) != nil; len(j.moved) > 0 && slices.ContainsFunc(all, own.calls) && !isMerge {
		q, where = joined, sqltree.Chain("AND", all...)
	}
	q = withCondition(q, sqltree.Where, own.order(where, j.kept))

	having := clause(q, sqltree.Having).Arg(0)
	var grouped []*sqltree.Node
	if having.HasEffects() { // DuckDB would apply a condition without aggregates to the input rows
		grouped = append(grouped, sqltree.Fill("(count$(*$) >= 0)"))
	}
	return withCondition(q, sqltree.Having, own.order(having, grouped))
}

// clause returns a clause of q, or nil.
func clause(q *sqltree.Node, kind sqltree.Kind) *sqltree.Node {
	for _, n := range q.Args {
		if n.Is(kind) {
			return n
		}
	}
	return nil
}

// withCondition replaces the condition of a clause. If there is none, the clause follows FROM or USING.
func withCondition(q *sqltree.Node, kind sqltree.Kind, condition *sqltree.Node) *sqltree.Node {
	old := clause(q, kind)
	if old.Arg(0) == condition {
		return q
	}
	clauses := slices.Clone(q.Args)
	if old != nil {
		clauses[slices.Index(clauses, old)] = kind.Of(condition)
	} else {
		from := cmp.Or(clause(q, sqltree.From), clause(q, sqltree.Using))
		clauses = slices.Insert(clauses, slices.Index(clauses, from)+1, kind.Of(condition))
	}
	return sqltree.Query.Of(clauses...)
}

// innerJoins collects the conditions of the joins that all rows of a query satisfy.
type innerJoins struct {
	own   aliases
	kept  []*sqltree.Node // stay in ON, and can be repeated
	moved []*sqltree.Node // must be evaluated only once, so a call can wait for them only in WHERE
}

// split returns a clause or an item of FROM without the moved conditions.
func (j *innerJoins) split(n *sqltree.Node) *sqltree.Node {
	switch {
	case n.Is(sqltree.From), n.Is(sqltree.Using), n.Is(sqltree.Group):
		return n.MapArgs(j.split)
	case n.Is(sqltree.Join) && n.Text == "LEFT":
		return sqltree.Join.With(n.Text, j.split(n.Args[0]), n.Args[1])
	case n.Is(sqltree.Join) && n.Text == "RIGHT":
		return sqltree.Join.With(n.Text, n.Args[0], j.split(n.Args[1]))
	case n.Is(sqltree.Join) && n.Text != "FULL":
		return n.MapArgs(j.split)
	case !n.Is(sqltree.On):
		return n
	}
	join := j.split(n.Args[0])
	if !join.Is(sqltree.Join) || join.Text != "INNER" {
		return sqltree.On.Of(join, n.Args[1])
	}
	var kept []*sqltree.Node
	for _, c := range n.Args[1].Conjuncts() {
		if j.own.calls(c) || !isRepeatable(c) || c.Contains(isQuery) {
			j.moved = append(j.moved, c)
		} else {
			kept = append(kept, c)
		}
	}
	j.kept = append(j.kept, kept...)
	return sqltree.On.Of(join, cmp.Or(sqltree.Chain("AND", kept...), sqltree.True))
}

// order returns a condition, which may be nil, with its guards. holds has further conditions that its
// calls must wait for.
func (own aliases) order(condition *sqltree.Node, holds []*sqltree.Node) *sqltree.Node {
	if !condition.Contains(isSensitive) {
		return condition
	}
	given := condition.Conjuncts()
	var early, stable, effects []*sqltree.Node
	for _, c := range given {
		switch {
		case c.HasEffects():
			effects = append(effects, c)
		case own.calls(c) || own.convertsArgument(c, stable):
			stable = append(stable, c)
		default:
			early = append(early, c)
		}
	}
	ordered := own.callsLast(holds, own.guardFailures(early), slices.Concat(stable, effects))
	if slices.Equal(ordered, given) {
		return condition
	}
	return sqltree.Chain("AND", ordered...)
}

// guardFailures guards each condition on one table that can fail. As in PostgreSQL, it waits for the
// earlier and the cheaper conditions on that table, but not for joins, which it should make smaller.
func (own aliases) guardFailures(conditions []*sqltree.Node) []*sqltree.Node {
	guarded := slices.Clone(conditions)
	for i, c := range conditions {
		table := tablesOf(c)
		if len(table) != 1 || !own.canFail(c) || c.Contains(becomesJoin) {
			continue
		}
		var simple, earlier []*sqltree.Node
		size := 0
		for k, other := range conditions {
			if k == i || !slices.Equal(tablesOf(other), table) || other.Contains(isQuery) || !isRepeatable(other) || isVersionTest(other) {
				continue
			}
			if isSimple(other) {
				simple = append(simple, other)
			} else if k < i {
				earlier = append(earlier, other)
			} else {
				continue
			}
			if size += other.Size(); size > maxRepeated {
				break
			}
		}
		guarded[i] = onlyIf(slices.Concat(simple, earlier), c)
	}
	return guarded
}

// callsLast returns the early conditions, followed by the late ones in their order.
func (own aliases) callsLast(holds, early, late []*sqltree.Node) []*sqltree.Node {
	// A subquery is a join above the preceding conditions, so the last ones need no guard.
	end := len(late)
	for end > 0 && late[end-1].Contains(isQuery) && !outsideQueries(late[end-1], own.isCall) {
		end--
	}
	if end == 0 {
		return slices.Concat(early, late)
	}
	// CASE does not skip such a join either, so it can only follow the conditions outside.
	joins := slices.ContainsFunc(late[:end], func(c *sqltree.Node) bool { return c.Contains(becomesJoin) })
	var outside []*sqltree.Node
	guard := slices.Clone(holds)
	for _, c := range early {
		if isVersionTest(c) || isRepeatable(c) && (joins || !c.Contains(isQuery)) {
			outside = append(outside, c)
		}
		if !isVersionTest(c) {
			guard = append(guard, c)
		}
	}
	return slices.Concat(outside, []*sqltree.Node{onlyIf(append(guard, late[:end-1]...), late[end-1])}, late[end:])
}
