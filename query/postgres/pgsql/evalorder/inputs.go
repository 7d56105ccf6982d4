package evalorder

import (
	"cmp"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/routine/callback"
)

// Steps has the queries that a statement runs separately, by the names of their relations.
type Steps map[string]**sqltree.Node

// restrictInputs makes the calls in the FROM clauses of n wait for WHERE and ON. DuckDB would apply many
// conditions only to the result of a subquery or a join.
func (s Steps) restrictInputs(n *sqltree.Node) *sqltree.Node {
	if isQuery(n) {
		n = s.restrictByOn(s.restrictByWhere(n))
	}
	return n.MapArgs(s.restrictInputs)
}

func (s Steps) restrictByWhere(q *sqltree.Node) *sqltree.Node {
	where := clause(q, sqltree.Where).Arg(0).Conjuncts()
	own := preservedAliases(q.Args...)
	for _, alias := range aliasesOf(q.Args...) {
		if !slices.Contains(own, alias) && slices.ContainsFunc(aliases{alias}.about(where), rejectsNulls) {
			own = append(own, alias) // the rows that an outer join adds for this item fail that condition
		}
	}
	conditions := own.cheap(where)
	if len(conditions) == 0 {
		return q
	}
	return s.restrictItems(q, own, conditions).MapArgs(func(c *sqltree.Node) *sqltree.Node {
		if c.Is(sqltree.From) || c.Is(sqltree.Using) {
			return guardCalls(c, conditions)
		}
		return c
	})
}

// restrictByOn applies the conditions of each join to those sides whose rows need a match.
func (s Steps) restrictByOn(q *sqltree.Node) *sqltree.Node {
	from := cmp.Or(clause(q, sqltree.From), clause(q, sqltree.Using))
	if from == nil {
		return q
	}
	outsideQueries(from, func(n *sqltree.Node) bool {
		join := n.Arg(0)
		if !n.Is(sqltree.On) || !join.Is(sqltree.Join) {
			return false
		}
		var own aliases
		switch join.Text {
		case "INNER":
			own = preservedAliases(join)
		case "LEFT":
			own = preservedAliases(join.Args[1])
		case "RIGHT":
			own = preservedAliases(join.Args[0])
		}
		q = s.restrictItems(q, own, own.cheap(n.Arg(1).Conjuncts()))
		return false
	})
	return q
}

func (s Steps) restrictItems(q *sqltree.Node, own aliases, conditions []*sqltree.Node) *sqltree.Node {
	for _, alias := range own {
		q = s.restrictItem(q, alias, aliases{alias}.about(conditions))
	}
	return q
}

// preservedAliases is like aliasesOf for FROM and USING, but omits the items that an outer join can replace
// with NULLs. The loss of one of their rows could add a row to the result.
func preservedAliases(items ...*sqltree.Node) (all aliases) {
	for _, n := range items {
		switch {
		case n.Is(sqltree.On), n.Is(sqltree.Join) && n.Text == "LEFT":
			all = append(all, preservedAliases(n.Args[0])...)
		case n.Is(sqltree.Join) && n.Text == "RIGHT":
			all = append(all, preservedAliases(n.Args[1])...)
		case n.Is(sqltree.Join) && n.Text != "FULL", n.Is(sqltree.From), n.Is(sqltree.Using), n.Is(sqltree.Group):
			all = append(all, preservedAliases(n.Args...)...)
		case n.Is(sqltree.As), n.Is(sqltree.Path), n.Is(sqltree.Columns), n.Is(sqltree.Lateral):
			all = append(all, aliasesOf(n)...)
		}
	}
	return all
}

// cheap returns the conditions on these tables that wait for no call and can be repeated elsewhere.
func (own aliases) cheap(conditions []*sqltree.Node) (all []*sqltree.Node) {
	calls := slices.DeleteFunc(slices.Clone(conditions), func(c *sqltree.Node) bool { return !c.Contains(isRoutineCall) })
	isBound := func(n *sqltree.Node) bool {
		return isQuery(n) || n.Is(sqltree.Opaque) || n.Target() != "" && (!isStableCall(n) || n.Contains(isPath))
	}
	size := 0
	for _, c := range own.about(conditions) {
		if size+c.Size() <= maxRepeated && isRepeatable(c) && !c.Contains(isBound) && !own.convertsArgument(c, calls) {
			all, size = append(all, c), size+c.Size()
		}
	}
	return all
}

// about returns the conditions that read some of these tables, and no other.
func (own aliases) about(conditions []*sqltree.Node) []*sqltree.Node {
	return slices.DeleteFunc(slices.Clone(conditions), func(c *sqltree.Node) bool {
		tables := tablesOf(c)
		return len(tables) == 0 || slices.ContainsFunc(tables, func(name string) bool { return !slices.Contains(own, name) })
	})
}

// guardCalls makes each call in a lateral item or in ON return NULL where a condition on the tables of its
// arguments fails.
func guardCalls(from *sqltree.Node, conditions []*sqltree.Node) *sqltree.Node {
	return from.Replace(func(n *sqltree.Node) *sqltree.Node {
		// DuckDB turns ANY and long lists into joins. A lambda cannot have one, and a join on one would try
		// all pairs of rows.
		if n.Is(sqltree.Lambda) || n.Is(sqltree.Infix) && !isLogical(n) && len(tablesOf(n)) > 1 {
			return n
		}
		if !n.Is(sqltree.Cast) || !isRoutineCall(n.Arg(0)) {
			return nil
		}
		read := aliases(tablesOf(n))
		if guard := read.about(conditions); len(guard) > 0 {
			return onlyIf(read.guardFailures(guard), n)
		}
		return nil
	})
}

// restrictItem copies conditions into the subquery or the WITH query of q that has an alias, if that has calls.
func (s Steps) restrictItem(q *sqltree.Node, alias string, conditions []*sqltree.Node) *sqltree.Node {
	if len(conditions) == 0 {
		return q
	}
	item := named(clause(q, sqltree.From), alias)
	if item == nil {
		item = named(clause(q, sqltree.Using), alias)
	}
	if item.Is(sqltree.Name) {
		item = privateQuery(q, item)
	}
	if !item.Is(sqltree.Group) || !s.reaches(item, isRoutineCall) {
		return q
	}
	// The effects belong to the rows that pass a limit or a window, which may be in an inner query by now.
	if s.reaches(item, hasEffects) && s.reaches(item, selectsByPosition) {
		return q
	}
	restricted := sqltree.Group.Of(s.restrict(item.Arg(0), conditions))
	return q.Replace(func(n *sqltree.Node) *sqltree.Node {
		if n == item {
			return restricted
		}
		return nil
	})
}

// named returns the item of FROM that has an alias, or nil.
func named(from *sqltree.Node, alias string) (item *sqltree.Node) {
	if from != nil {
		outsideQueries(from, func(n *sqltree.Node) bool {
			if n.Is(sqltree.As) && n.Args[1].Text == alias {
				item = n.Args[0]
			}
			return item != nil
		})
	}
	return item
}

// privateQuery returns a WITH query of q that PostgreSQL treats as a subquery, or nil. That is one which is
// read once and has no effects. Several steps can have copies of it, so it must not read a step either.
func privateQuery(q, name *sqltree.Node) *sqltree.Node {
	with, uses := clause(q, sqltree.With), 0
	if with == nil {
		return nil
	}
	q.Contains(func(n *sqltree.Node) bool {
		if n == name {
			uses++
		}
		return false
	})
	for _, definition := range with.Args {
		body := definition.Args[1]
		if definition.Args[0] == name && uses == 2 && !body.Contains(func(n *sqltree.Node) bool { return n.Target() != "" && !isStableCall(n) }) {
			return body
		}
	}
	return nil
}

// restrict adds those conditions on the result of q that read only plain columns. If q stands for the rows of
// a step, that step gets them instead.
func (s Steps) restrict(q *sqltree.Node, conditions []*sqltree.Node) *sqltree.Node {
	if !isPlain(q) {
		return q
	}
	target, columns := &q, map[string]*sqltree.Node{}
	for _, item := range selectList(q) {
		value, _ := item.Unwrap(sqltree.As)
		if step := s.readBy(value.Arg(0)); step != nil && value.Is(sqltree.Cast) && isPlain(*step) {
			place, _ := strconv.Atoi(value.Arg(0).Arg(2).Text)
			target = step
			value, _ = selectList(*step)[place-1].Unwrap(sqltree.As)
		}
		columns[item.Args[1].Text] = value
	}
	where := clause(*target, sqltree.Where).Arg(0)
	filters := where != nil || clause(*target, sqltree.From).Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.On) })
	all := where.Conjuncts()
	for _, c := range conditions {
		isComputed := c.Contains(func(n *sqltree.Node) bool { return isPath(n) && !isPath(columns[n.Args[1].Text]) })
		if isComputed || filters && c.Contains(failsForSomeRows) { // the subquery may exclude the rows for which it fails
			continue
		}
		all = append(all, c.Replace(func(n *sqltree.Node) *sqltree.Node {
			if isPath(n) {
				return columns[n.Args[1].Text]
			}
			return nil
		}))
	}
	if len(all) > len(where.Conjuncts()) {
		*target = withCondition(*target, sqltree.Where, sqltree.Chain("AND", all...))
	}
	return q
}

// isPlain reports whether each row of q is computed from one row of its FROM clause, whatever the others are.
func isPlain(q *sqltree.Node) bool {
	head := clause(q, sqltree.Select)
	return head != nil && head.Arg(0).Is(sqltree.List) && clause(q, sqltree.From) != nil && !slices.ContainsFunc(q.Args, func(c *sqltree.Node) bool {
		return c.Is(sqltree.GroupBy) || c.Is(sqltree.Having) || c.Is(sqltree.Locking) ||
			outsideQueries(c, func(n *sqltree.Node) bool { return n.Is(sqltree.Aggregate) || selectsByPosition(n) })
	})
}

func selectsByPosition(n *sqltree.Node) bool {
	return n.Is(sqltree.Limit) || n.Is(sqltree.Offset) || n.Is(sqltree.Over) || n.Is(sqltree.DistinctOn)
}

func selectList(q *sqltree.Node) []*sqltree.Node { return clause(q, sqltree.Select).Arg(0).Args }

// readBy returns the step of which n reads a value, or nil.
func (s Steps) readBy(n *sqltree.Node) **sqltree.Node {
	if kind, name := callback.Split(n.Target()); kind == callback.Field {
		return s[name]
	}
	return nil
}

// reaches is like Contains, but includes the steps that a tree reads.
func (s Steps) reaches(tree *sqltree.Node, test func(*sqltree.Node) bool) bool {
	seen := map[**sqltree.Node]bool{nil: true}
	var visit func(*sqltree.Node) bool
	visit = func(n *sqltree.Node) bool {
		if step := s.readBy(n); !seen[step] {
			seen[step] = true
			return (*step).Contains(visit)
		}
		return test(n)
	}
	return tree.Contains(visit)
}
