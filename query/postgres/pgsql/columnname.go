package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
)

// columnName returns the name that PostgreSQL gives to a column without an alias.
func columnName(n *pg.Node) string {
	_, typeName := qualified(n.GetTypeCast().GetTypeName().GetNames())
	return cmp.Or(ownName(n), typeName, when(n.GetCaseExpr() != nil, "case"), "?column?")
}

// ownName returns the name that an expression keeps within a cast, or "".
func ownName(n *pg.Node) (name string) {
	switch e := n.GetNode().(type) {
	case *pg.Node_ColumnRef:
		return lastWord(e.ColumnRef.Fields)
	case *pg.Node_AIndirection:
		return cmp.Or(lastWord(e.AIndirection.Indirection), ownName(e.AIndirection.Arg))
	case *pg.Node_FuncCall:
		return lastWord(e.FuncCall.Funcname)
	case *pg.Node_TypeCast:
		return ownName(e.TypeCast.Arg)
	case *pg.Node_CollateClause:
		return ownName(e.CollateClause.Arg)
	case *pg.Node_CaseExpr:
		return ownName(e.CaseExpr.Defresult)
	case *pg.Node_AExpr:
		return when(e.AExpr.Kind == pg.A_Expr_Kind_AEXPR_NULLIF, "nullif")
	case *pg.Node_AArrayExpr:
		return "array"
	case *pg.Node_RowExpr:
		return "row"
	case *pg.Node_CoalesceExpr:
		return "coalesce"
	case *pg.Node_GroupingFunc:
		return "grouping"
	case *pg.Node_MinMaxExpr:
		return strings.ToLower(strings.TrimPrefix(e.MinMaxExpr.Op.String(), "IS_"))
	case *pg.Node_SqlvalueFunction:
		return strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(e.SqlvalueFunction.Op.String(), "SVFOP_"), "_N"))
	case *pg.Node_SubLink:
		return subqueryName(e.SubLink)
	}
	return ""
}

func subqueryName(link *pg.SubLink) string {
	st := link.Subselect.GetSelectStmt()
	for st.Larg != nil {
		st = st.Larg
	}
	if link.SubLinkType == pg.SubLinkType_EXPR_SUBLINK && len(st.TargetList) > 0 {
		first := st.TargetList[0].GetResTarget()
		return cmp.Or(first.Name, columnName(first.Val))
	}
	if link.SubLinkType == pg.SubLinkType_EXPR_SUBLINK && len(st.ValuesLists) > 0 {
		return "column1"
	}
	return when(link.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK, "exists") + when(link.SubLinkType == pg.SubLinkType_ARRAY_SUBLINK, "array")
}

func lastWord(list []*pg.Node) string {
	names := words(list)
	slices.Reverse(names)
	return cmp.Or(names...)
}
