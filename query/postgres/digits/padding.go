package digits

import (
	"slices"

	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Padding has the columns that a translation reads with more decimal places than they are declared with, and
// these types. DuckDB gets them that way, but Go and apply have the declared type, to which they would round
// the other operands. Apply adds the casts that prevent this.
type Padding map[*sqltree.Node]string

// Apply rewrites a whole query or write, which may be nil. It leaves the places that are exact anyway, so that
// keys and indexes still serve them.
func (p Padding) Apply(tree *sqltree.Node) *sqltree.Node {
	if len(p) == 0 || tree == nil {
		return tree
	}
	return tree.MapArgs(func(clause *sqltree.Node) *sqltree.Node {
		if !clause.Is(sqltree.Select) && !clause.Is(sqltree.Returning) {
			return p.padded(clause)
		}
		return clause.MapArgs(func(items *sqltree.Node) *sqltree.Node {
			return items.MapArgs(func(item *sqltree.Node) *sqltree.Node {
				if item.Is(sqltree.As) {
					return item.MapArgs(p.within)
				}
				return p.within(item)
			})
		})
	})
}

func (p Padding) padded(n *sqltree.Node) *sqltree.Node {
	if t, ok := p[n]; ok {
		return sqltree.Cast.With(t, n)
	}
	return p.within(n)
}

// within pads the columns in the operands of n.
func (p Padding) within(n *sqltree.Node) *sqltree.Node {
	switch n.Kind {
	case sqltree.Postfix, sqltree.OrderBy, sqltree.Desc, sqltree.NullsFirst, sqltree.GroupBy, sqltree.GroupingSet, sqltree.PartitionBy:
		return n.MapArgs(p.within)
	case sqltree.Select:
		return n.MapArgs(func(items *sqltree.Node) *sqltree.Node {
			if !items.Is(sqltree.List) {
				return p.within(items)
			}
			return items.MapArgs(p.named)
		})
	case sqltree.Call, sqltree.Aggregate:
		if n.Text == "GROUPING" {
			return n
		}
		if n.IsCall("pg_long_column", "pg_numeric_scale") {
			return n.MapArgs(p.within)
		}
	case sqltree.Infix:
		if slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, n.Text) && !slices.ContainsFunc(n.Args, p.isList) {
			return n.MapArgs(p.within)
		}
	default:
	}
	return n.MapArgs(p.padded)
}

// named is padded for an item of a subquery, which keeps its name.
func (p Padding) named(item *sqltree.Node) *sqltree.Node {
	if _, ok := p[item]; ok {
		return sqltree.As.Of(p.padded(item), item.Arg(1))
	}
	return p.within(item)
}

func (p Padding) isList(n *sqltree.Node) bool {
	t := p[n]
	return t != "" && t[len(t)-1] == ']'
}
