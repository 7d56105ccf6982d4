package digits

import "kalamlog.dev/kalam/query/parse/sqltree"

// IndexForm tells how the indexes of a table compute the calls that are IsInexact. The conditions and sort keys
// that these indexes may serve need the same form.
type IndexForm int

// The forms. If the tables of a statement differ, the greatest applies.
const (
	NotIndexed     IndexForm = iota
	UnroundedIndex           // see Unrounded
	RoundedIndex
)

// suitsIndex reports whether an expression reads only the current rows of tables.
func (r *rewriter) suitsIndex(n *sqltree.Node) bool {
	return !n.Contains(func(n *sqltree.Node) bool {
		return n.Is(sqltree.Query) || n.Is(sqltree.Aggregate) || n.Is(sqltree.Path) && r.natural(n).isLong()
	})
}

// forIndex rewrites an expression that suitsIndex. DuckDB would round the form of an UnroundedIndex, so it gets
// long numbers. The other form is in a branch that is never taken, and which package bind prefers.
func (r *rewriter) forIndex(n *sqltree.Node) *sqltree.Node {
	if r.indexed == RoundedIndex || n.Contains(isRowField) {
		return n
	}
	exact := r.natural(n)
	if !n.Contains(isInexactCast) || n.Contains(isOwnText) || r.isUnrepeatable(n) {
		return exact.node
	}
	indexed := Unrounded(n.Replace(func(n *sqltree.Node) *sqltree.Node {
		if !isParameter(n) {
			return nil
		}
		t, _ := r.typeOf(n)
		return keepingDigits(n.Args[0].Args[0], t, true)
	}))
	if exact.isLong() {
		indexed = long("of", indexed, sqltree.Int(0))
	}
	return sqltree.Group.Of(sqltree.Case.Of(sqltree.When.Of(sqltree.True, exact.node), sqltree.Else.Of(indexed)))
}

func (r *rewriter) indexCondition(n *sqltree.Node) *sqltree.Node {
	switch {
	case n.Is(sqltree.Group), n.Is(sqltree.Infix) && n.Text == "AND":
		return n.MapArgs(r.indexCondition)
	case r.suitsIndex(n):
		return r.forIndex(n)
	}
	return r.fixed(n)
}

func isPlainScan(query *sqltree.Node) bool {
	head := clause(query, sqltree.Select)
	return head != nil && len(head.Args) == 1 && clause(query, sqltree.GroupBy) == nil
}

func (r *rewriter) indexKey(key, list *sqltree.Node) *sqltree.Node {
	if key.Is(sqltree.Desc) || key.Is(sqltree.NullsFirst) {
		return key.MapArgs(func(n *sqltree.Node) *sqltree.Node { return r.indexKey(n, list) })
	}
	if x := numbered(key, list); x != nil && !r.natural(x).node.Equal(x) && r.suitsIndex(x) && !r.isUnrepeatable(x) {
		return r.forIndex(x)
	}
	if r.suitsIndex(key) {
		return r.forIndex(key)
	}
	return r.key(key)
}
