package sqltree

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/callback"
)

// Write converts a write for parse.Piece.WithTree. It returns nil for other trees, and for a write that has
// a locking clause or syntax that only DuckDB has, or that the parser would reject.
func Write(n *Node) (st parse.Statement) {
	if n == nil || n.Contains(func(n *Node) bool { return n.Kind == Opaque || n.Kind == Locking }) {
		return nil
	}
	head := cmp.Or(n.part(Insert), n.part(Update), n.part(Delete))
	if head == nil {
		return merge(n)
	}
	n = n.Rewrite(comparedByFields)
	c := converter{current: new(parse.Relational)}
	c.target = c.relation(head.Args[0])
	table, returning := c.target.Table, c.items(n.part(Returning))
	switch head.Kind {
	case Insert:
		in := parse.Insert{Table: table, With: clauseOf(n.with()), Returning: returning}
		c.rows(&in, n)
		c.onConflict(&in, n.part(OnConflict))
		st = in
	case Update:
		u := parse.Update{Table: table, Returning: returning}
		u.Search, u.Where = c.search(head, n)
		u.Set = c.searchedSets(&u.Search, n)
		st = u
	default:
		d := parse.Delete{Table: table, Returning: returning}
		d.Search, d.Where = c.search(head, n)
		st = d
	}
	if c.err != nil || len(c.current.Terms) > 0 {
		return nil
	}
	return st
}

// evaluable converts an optional expression. ok is false if only a query can evaluate it.
func (c *converter) evaluable(n *Node) (_ expr.Node, ok bool) {
	if n.Contains(func(n *Node) bool {
		return n.Kind == Query || n.IsCall(callback.Function, pgeval.RowVersion)
	}) {
		return nil, false
	}
	inner := converter{current: new(parse.Relational), target: c.target}
	x := inner.value(n)
	if inner.err == nil && len(inner.current.Terms) == 0 {
		return x, true
	}
	if !problem.Is(inner.err, problem.Unsupported) {
		c.err = cmp.Or(c.err, inner.err)
	}
	return nil, false
}

// search converts the clauses that find the rows of an UPDATE or DELETE.
func (c *converter) search(head, n *Node) (parse.Search, expr.Node) {
	condition, others := n.part(Where).Arg(0), cmp.Or(n.part(From), n.part(Using))
	s := parse.Search{
		Name: c.target.Alias, With: clauseOf(n.with()), Target: clauseOf(head.Args[0]),
		From: clauseOf(List.Of(others.args()...)), Where: clauseOf(condition),
	}
	where, ok := c.evaluable(condition)
	if !ok {
		s.Known = c.known(condition)
	}
	s.Beyond = !ok || others != nil || n.with() != nil
	return s, where
}

// known returns the conjuncts of a condition that package expr can evaluate, or nil.
func (c *converter) known(condition *Node) (all expr.Node) {
	if condition = condition.ungrouped(); !condition.Is(Infix) || condition.Text != "AND" {
		all, _ = c.evaluable(condition)
		return all
	}
	for _, operand := range condition.chained() {
		switch x := c.known(operand); {
		case all == nil:
			all = x
		case x != nil:
			all = expr.Binary{Op: "AND", L: all, R: x}
		}
	}
	return all
}

// searchedSets converts the SET clause of an UPDATE.
func (c *converter) searchedSets(search *parse.Search, n *Node) (sets []parse.Set) {
	for _, item := range n.part(Assignments).args() {
		value, ok := c.evaluable(item.Args[1])
		search.Beyond = search.Beyond || !ok
		set := parse.Set{Column: item.Args[0].Text, Value: value, Beyond: !ok, Text: clauseOf(item.Args[1])}
		columns := item.Args[0].names()
		if len(columns) == 0 {
			sets = append(sets, set)
		}
		for i, name := range columns {
			set.Column, set.Place, set.Of = name, i+1, len(columns)
			sets = append(sets, set)
		}
	}
	return sets
}

// merge returns the trees of the clauses of a MERGE, or nil for another statement.
func merge(n *Node) parse.Statement {
	on := n.part(Using).Arg(0)
	if !n.Arg(0).Is(Clause) {
		return nil
	}
	m := parse.Merge{Target: clauseOf(n.Args[0].Args[0]), Source: clauseOf(on.Args[0]), On: clauseOf(on.Args[1])}
	for _, when := range n.Args {
		if !when.Is(When) {
			continue
		}
		a, action := parse.MergeAction{Condition: clauseOf(when.Args[0].Arg(1))}, when.Args[1]
		values := action.part(Values).Arg(0).args()
		for _, item := range action.part(Assignments).args() {
			values = append(values, item.Args[1])
		}
		for _, value := range values {
			a.Sets = append(a.Sets, parse.MergeSet{Value: clauseOf(value)})
		}
		m.Actions = append(m.Actions, a)
	}
	return m
}

// column converts a Path or a Name. A write does not qualify the columns of its own table.
func (c *converter) column(n *Node) expr.Node {
	switch {
	case c.target == nil && n.Is(Path):
		return parse.ColumnAt(n.names()...)
	case c.target == nil:
		return parse.ColumnAt(n.Text)
	case n.Is(Name):
		return expr.Column{Name: n.Text}
	case n.Args[0].Text == c.target.Alias:
		return c.column(n.Args[1])
	}
	return expr.Column{Name: strings.Join(n.names(), ".")}
}

// value converts the new value of a column.
func (c *converter) value(n *Node) expr.Node {
	if n.Equal(Default) {
		return nil
	}
	return c.scalar(n)
}

func (c *converter) sets(n *Node) (sets []parse.Set) {
	for _, set := range n.part(Assignments).args() {
		sets = append(sets, parse.Set{Column: set.Args[0].Text, Value: c.value(set.Args[1])})
	}
	return sets
}

func (c *converter) rows(in *parse.Insert, n *Node) {
	if n.part(DefaultValues) != nil {
		in.Rows = [][]expr.Node{{}}
		return
	}
	in.Columns = n.part(Group).names()
	if o := n.part(Overriding); o != nil {
		in.OverridesSystem, in.OverridesUser = o.Text == "SYSTEM", o.Text == "USER"
	}
	in.Source = clauseOf(cmp.Or(n.part(Values), n.part(Query)))
	if n.with() != nil {
		return
	}
	for _, row := range n.part(Values).args() {
		values := make([]expr.Node, len(row.Args))
		for i, v := range row.Args {
			var ok bool
			if values[i], ok = c.evaluable(v); !ok {
				in.Rows = nil
				return
			}
		}
		in.Rows = append(in.Rows, values)
	}
}

func (c *converter) onConflict(in *parse.Insert, n *Node) {
	if name := n.part(OnConstraint); name != nil {
		in.Conflict = &parse.Key{Name: name.Args[0].Text}
	} else if key := n.part(Group); key != nil {
		in.Conflict = &parse.Key{Parts: c.scalars(key.Args), Where: c.scalar(n.part(Where).Arg(0))}
	}
	if do := n.part(DoUpdate); do != nil {
		in.OnConflict, in.Update, in.UpdateWhere = parse.ConflictUpdate, c.sets(do), c.scalar(do.part(Where).Arg(0))
	} else if n != nil {
		in.OnConflict = parse.ConflictNothing
	}
}
