package pgsql

import (
	"maps"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Usage tells how a statement depends on the columns of a relation.
type Usage struct {
	Result  []pgvalue.Column
	Named   []string // the columns that it reads by name, or inserts
	Ordered []string // those among them on whose order it depends
}

// UsageOf analyzes a query or a write.
func UsageOf(sql string, relation catalog.ViewUse, o Options) (u Usage, _ error) {
	st, b, err := bind(sql, o)
	if err != nil {
		return u, err
	}
	u.Result = st.Columns
	for _, c := range slices.AppendSeq(b.inserted, maps.Values(b.columns)) {
		if c.isOf(relation) {
			u.Named = append(u.Named, c.field)
		}
	}
	tree, err := Parse(sql)
	if tree == nil {
		return u, err
	}
	for _, n := range orderedOperands(tree) {
		ref := n.GetColumnRef()
		if ref == nil || b.variables[ref.Location] != nil {
			continue
		}
		if c := b.columns[ref.Location]; c != nil && c.isOf(relation) {
			u.Ordered = append(u.Ordered, c.field)
		} else if c == nil && slices.Contains(u.Named, lastWord(ref.Fields)) { // an item of the select list
			u.Ordered = append(u.Ordered, lastWord(ref.Fields))
		}
	}
	return u, nil
}

// orderedOperands returns the expressions that a tree sorts, or compares by their order.
func orderedOperands(tree *pg.Node) (all []*pg.Node) {
	visit(tree, func(n *pg.Node) {
		e, f := n.GetAExpr(), n.GetFuncCall()
		if slices.Contains([]string{"<", "<=", ">", ">=", "BETWEEN", "NOT BETWEEN"}, lastWord(e.GetName())) {
			all = append(append(all, e.Lexpr, e.Rexpr), e.Rexpr.GetList().GetItems()...)
		}
		if name := lastWord(f.GetFuncname()); name == "min" || name == "max" {
			all = append(all, f.Args...)
		}
		all = append(append(all, n.GetSortBy().GetNode()), n.GetMinMaxExpr().GetArgs()...)
	})
	return slices.DeleteFunc(all, func(n *pg.Node) bool { return n == nil })
}
