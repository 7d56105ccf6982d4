package setting

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/parse"
)

// Assignment returns the change that a SET or RESET in PostgreSQL's dialect makes.
func Assignment(s *pg.VariableSetStmt) (*parse.SetSetting, error) {
	switch {
	case s.Kind == pg.VariableSetKind_VAR_SET_CURRENT, s.Name == "TRANSACTION SNAPSHOT":
		return nil, problem.New(problem.Unsupported, "this form of SET is not supported")
	case s.Kind == pg.VariableSetKind_VAR_SET_MULTI:
		return modeAssignments(s), nil
	}
	x := parse.SetSetting{Name: strings.ToLower(s.Name), Local: s.IsLocal}
	for _, n := range s.Args {
		text := constantText(n)
		if x.Name == "search_path" {
			text = sqlquote.IfNeeded(text)
		}
		x.Values = append(x.Values, text)
	}
	return &x, nil
}

func modeAssignments(s *pg.VariableSetStmt) (all *parse.SetSetting) {
	prefix := "default_"
	if s.Name == "TRANSACTION" {
		prefix = ""
	}
	for _, n := range slices.Backward(s.Args) {
		mode := n.GetDefElem()
		all = &parse.SetSetting{Name: prefix + mode.GetDefname(), Values: []string{constantText(mode.GetArg())}, Local: s.IsLocal, Next: all}
	}
	return all
}

func constantText(n *pg.Node) string {
	if cast := n.GetTypeCast(); cast != nil { // only SET TIME ZONE has one
		return "INTERVAL '" + constantText(cast.Arg) + "'"
	}
	c := n.GetAConst()
	if c.GetIval() != nil {
		return strconv.Itoa(int(c.GetIval().Ival))
	}
	return c.GetSval().GetSval() + c.GetFval().GetFval()
}

// Literal returns the SQL with which SET assigns a value as SHOW prints it.
func Literal(name, value string) string {
	if name != "search_path" {
		return sqlquote.String(value)
	}
	schemas, _ := splitPath(value) // it was valid when it was set
	return cmp.Or(sqlquote.Idents(schemas), "''")
}
