package sqltree

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// A write composes the query that finds its rows from excerpts of its own clauses. The query is printed for
// DuckDB and for authorization. If all excerpts have trees, the binder takes it without parsing.

// TreeOf returns the node of a tree, which may be nil.
func TreeOf(t parse.Tree) *Node {
	n, _ := t.(*Node)
	return n
}

func clauseOf(n *Node) parse.Clause {
	if n == nil {
		return parse.Clause{}
	}
	return parse.Clause{Tree: n}
}

// ExcerptOf returns a clause of a statement as a node, or nil if the clause is empty.
func ExcerptOf(statement string, c parse.Clause) *Node {
	if c.Empty() {
		return nil
	}
	n := Excerpt.With(c.Of(statement), TreeOf(c.Tree))
	n.Origin, n.size = c.Start, len(n.Text)
	return n
}

func isText(n *Node) bool { return n.Kind == Joined || n.Kind == Excerpt && len(n.Args) == 0 }

// unmarked replaces an Excerpt or an Internal column with its tree, or with the items of a List.
func unmarked(n *Node) *Node {
	switch {
	case n.Kind != Excerpt && n.Kind != Internal:
		return n
	case n.Args[0].Is(List):
		return splice.With("", n.Args[0].Args...)
	}
	return n.Args[0]
}

// Value converts a value of an INSERT. ok is false if it needs a query.
func Value(n *Node) (value expr.Node, ok bool) {
	c := converter{target: new(parse.Relation)}
	value, ok = c.evaluable(n.Rewrite(comparedByFields))
	return value, ok && c.err == nil
}

// Unlocked returns the first query of a statement that has a locking clause, with more items, and with limit
// in place of its last clauses. It returns nil if the statement is nil or may hide such a clause.
func Unlocked(statement *Node, items []*Node, limit *Node) *Node {
	query := statement.firstLocking()
	head := query.part(Select)
	if head == nil || statement.Contains(func(n *Node) bool { return n.Kind == Opaque }) {
		return nil
	}
	head = Select.Of(List.Of(slices.Concat(head.part(List).Args, items)...))
	return Query.Of(query.with(), head, query.part(From), query.part(Where), query.part(OrderBy), Limit.Of(limit))
}

func (n *Node) firstLocking() *Node {
	for _, arg := range n.args() {
		if arg.Kind == Locking {
			return n
		}
		if query := arg.firstLocking(); query != nil {
			return query
		}
	}
	return nil
}

// BareItems returns the expressions of a query that has nothing but a select list, or else nil.
func BareItems(query *Node) (items []*Node) {
	if head := query.Arg(0); len(query.args()) != 1 || !head.Is(Select) || len(head.Args) != 1 || query.Contains(isText) {
		return nil
	}
	for _, item := range query.Args[0].part(List).args() {
		if item.Is(As) {
			item = item.Args[0]
		}
		items = append(items, item.Rewrite(unmarked))
	}
	return items
}
