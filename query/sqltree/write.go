package sqltree

import (
	"cmp"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/parse"
)

// Write converts an INSERT, UPDATE or DELETE for parse.Piece.WithWrite. It returns nil for other trees,
// and for a write that contains a query, another table or syntax that only DuckDB has.
func Write(n *Node) (st parse.Statement) {
	head := n.Arg(0)
	if !head.Is(Insert) && !head.Is(Update) && !head.Is(Delete) || cmp.Or(n.part(Query), n.part(From), n.part(Using)) != nil {
		return nil
	}
	n = n.Rewrite(comparedByFields)
	c := converter{current: new(parse.Relational)}
	c.target = c.relation(head.Args[0])
	table, search := c.target.Table, parse.Search{Name: c.target.Alias}
	where, returning := c.scalar(n.part(Where).Arg(0)), c.items(n.part(Returning))
	switch head.Kind {
	case Insert:
		in := parse.Insert{Table: table, Returning: returning}
		c.rows(&in, n)
		c.onConflict(&in, n.part(OnConflict))
		st = in
	case Update:
		st = parse.Update{Table: table, Search: search, Set: c.sets(n), Where: where, Returning: returning}
	default:
		st = parse.Delete{Table: table, Search: search, Where: where, Returning: returning}
	}
	if c.err != nil || len(c.current.Terms) > 0 || n.Calls(parse.RecordFunction) {
		return nil
	}
	return st
}

// column converts a Path or a Name. A write qualifies only the columns of excluded.
func (c *converter) column(n *Node) expr.Node {
	switch {
	case c.target == nil && n.Is(Path):
		return parse.ColumnAt(n.names()...)
	case c.target == nil:
	case n.Is(Name):
		return expr.Column{Name: n.Text}
	case n.Args[0].Equal(Excluded):
		return expr.Column{Name: Excluded.Text + "." + n.Args[1].Text}
	case n.Args[0].Text == c.target.Alias:
		return c.column(n.Args[1])
	}
	c.lacks("syntax beyond PostgreSQL's")
	return expr.Literal{}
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
	for _, row := range n.part(Values).Args {
		values := make([]expr.Node, len(row.Args))
		for i, v := range row.Args {
			values[i] = c.value(v)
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
