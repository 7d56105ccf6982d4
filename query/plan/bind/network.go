package bind

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/plan"
)

// networkTest takes the keys of two addresses, and an operator such as <<.
const networkTest = "pg_inet_test"

// networkBounds returns the bounds that a networkTest sets to columns, which hold addresses as text.
func (b *binder) networkBounds(c expr.Call) (all []*plan.Bound) {
	if c.Name != networkTest || len(c.Args) != 3 || b.Standing {
		return nil
	}
	inner, outer := c.Args[0], c.Args[1]
	switch op, _ := b.constant(c.Args[2], false); strings.TrimSuffix(op.RawString(), "=") {
	case ">>":
		inner, outer = outer, inner
	case "<<":
	default:
		return nil
	}
	if column, oid := b.storedAddress(inner); oid != 0 {
		prefix := expr.Call{Name: "pg_inet_text_prefix", Args: []expr.Node{outer}}
		end := expr.Binary{Op: "||", L: prefix, R: expr.Literal{Value: datum.TextOf("~")}}
		all = append(b.comparison(column, ">=", prefix), b.comparison(column, "<", end)...)
	}
	if column, oid := b.storedAddress(outer); oid == pgvalue.CIDR {
		networks := expr.Cast{X: expr.Call{Name: "pg_inet_supernets", Args: []expr.Node{inner}}, Type: listOf(datum.Type{Kind: datum.Text})}
		all = append(all, b.comparison(column, "= ANY", networks)...)
	}
	return all
}

// storedAddress returns the inet or cidr column whose key n computes, and its type, which is 0 if there is none.
func (b *binder) storedAddress(n expr.Node) (column expr.Node, oid uint32) {
	for cast, ok := n.(expr.Cast); ok; cast, ok = n.(expr.Cast) {
		n = cast.X
	}
	input, _ := n.(expr.Call)
	if input.Name != "pg_input" || len(input.Args) != 2 {
		return nil, 0
	}
	c, isColumn := plan.ColumnOf(input.Args[0])
	for _, s := range b.Scans {
		if place, ok := s.Place(c); isColumn && ok && place < len(s.Table.Schema().Columns) {
			oid = pgvalue.Of(s.Table.Schema().Columns[place].Type).OID
		}
	}
	if oid != pgvalue.Inet && oid != pgvalue.CIDR {
		return nil, 0
	}
	return input.Args[0], oid
}
