package syntax

import (
	"regexp"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/query/parse"
)

// appendForms match a variable and a tail.
var appendForms = map[string]*regexp.Regexp{
	"SELECT $1 || $2":             regexp.MustCompile(`(?s)^SELECT (\w+)\s*\|\|(.+)$`),
	"SELECT array_append($1, $2)": regexp.MustCompile(`(?is)^SELECT array_append\s*\(\s*(\w+)\s*,(.+)\)$`),
}

// asAppend returns the Append for a := a || x and a := array_append(a, x), and any other assignment as it is.
func asAppend(a *Assign) any {
	if len(a.Target.Steps) > 0 || !a.Target.Type.IsArray() {
		return a
	}
	for general, form := range appendForms {
		m := form.FindStringSubmatch(a.Value.Text)
		if m == nil {
			continue
		}
		if v, _ := a.Value.Scope.Find([]string{parse.LowerASCII(m[1])}); v == a.Target.Variable && hasTwoOperands(a.Value.Text, m[2]) {
			return &Append{a, a.Value.Scope.expression(m[2]), general}
		}
	}
	return a
}

// hasTwoOperands reports whether the tail of a query is all of its second operand, and has a type of its own.
func hasTwoOperands(query, tail string) bool {
	x, whole := onlyItem("SELECT ("+tail+"\n)"), onlyItem(query)
	if x == nil || x.GetAConst().GetSval() != nil || x.GetAConst().GetIsnull() {
		return false
	}
	if op := whole.GetAExpr(); op != nil {
		return op.Lexpr.GetColumnRef() != nil && op.Name[0].GetString_().GetSval() == "||"
	}
	return len(whole.GetFuncCall().GetArgs()) == 2 && whole.GetFuncCall().Args[0].GetColumnRef() != nil
}

// onlyItem returns the item of a select list. It returns nil if there are several, or a FROM or WHERE clause.
func onlyItem(query string) *pg.Node {
	tree, _ := pg.Parse(query) // running the assignment reports the error
	for _, s := range tree.GetStmts() {
		if q := s.Stmt.GetSelectStmt(); len(q.GetTargetList()) == 1 && len(q.FromClause) == 0 && q.WhereClause == nil {
			return q.TargetList[0].GetResTarget().Val
		}
	}
	return nil
}
