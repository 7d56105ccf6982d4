package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

func deparsed(query *pg.Node) string {
	empty, _ := pg.Parse("") // it has the version of the tree
	empty.Stmts = []*pg.RawStmt{{Stmt: query}}
	text, err := pg.Deparse(empty)
	require(err == nil)
	return text
}

// withShortNames qualifies the relations and enums in a tree as far as search_path requires.
func (r *restater) withShortNames(tree *pg.Node) *pg.Node {
	tree, taken := proto.CloneOf(tree), map[string]bool{}
	visit(tree, func(c *pg.CommonTableExpr) { taken[c.Ctename] = true })
	visit(tree, func(v *pg.RangeVar) {
		found, err := r.Catalog.Relation("", v.Relname)
		visible := err == nil && found.Namespace == r.Catalog.Namespace(v.Schemaname) && !taken[v.Relname]
		v.Schemaname = when(!visible, r.Catalog.Schema(v.Schemaname))
	})
	r.qualifyExtensions(tree)
	visit(tree, func(f *pg.FuncCall) {
		if schema, name := qualified(f.Funcname); schema != "" && schema != "pg_catalog" {
			found := r.Catalog.Objects(catalog.RoutineObject, "", name)
			f.Funcname = each([]string{r.Catalog.Schema(schema), name}, pg.MakeStrNode)
			if len(found) > 0 && !slices.ContainsFunc(found, func(o *catalog.Object) bool { return o.Namespace != r.Catalog.Namespace(schema) }) {
				f.Funcname = f.Funcname[1:]
			}
		}
	})
	visit(tree, func(t *pg.TypeName) {
		if schema, name := qualified(t.Names); schema != "" {
			t.Names = each([]string{r.Catalog.Schema(schema), name}, pg.MakeStrNode)
		}
	})
	return tree
}

// withLineBreaks puts the columns and clauses of the outermost query on lines of their own.
func withLineBreaks(sql string) string {
	indents := map[string]int{"SELECT": 1, "FROM": 3, "WHERE": 2, "GROUP": 2, "HAVING": 1, "ORDER": 2, "LIMIT": 1, "UNION": 0, "JOIN": 5, "LEFT": 5, "RIGHT": 5, "FULL": 5, "CROSS": 5}
	var out strings.Builder
	var previous parse.Token
	depth, current := 0, ""
	for t := range parse.Tokens(sql) {
		space := sql[previous.End:t.Start]
		if indent, ok := indents[t.Text]; ok && depth == 0 && indents[previous.Text] != indents["JOIN"] && !previous.Is("distinct") && !previous.Is("within") {
			space, current = when(t.Start > 0, "\n"+strings.Repeat(" ", indent)), t.Text
		} else if depth == 0 && current == "SELECT" && previous.IsSymbol(",") {
			space = "\n    "
		}
		out.WriteString(space + sql[t.Start:t.End])
		depth, previous = depth+nesting(t), t
	}
	return out.String()
}

// nesting returns 1 for an opening bracket, and -1 for a closing one.
func nesting(t parse.Token) int {
	switch {
	case t.IsSymbol("("), t.IsSymbol("["):
		return 1
	case t.IsSymbol(")"), t.IsSymbol("]"):
		return -1
	}
	return 0
}
