package parse

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// translator turns PostgreSQL's parse tree of one statement into a Statement and expressions.
type translator struct {
	Piece
	tables   []string // names that may qualify a column: the table, its alias, "excluded"
	schema   string   // namespace that may qualify tables[0]
	subquery bool     // a subquery was found, which cannot be translated
	others   bool     // columns may belong to other tables too: Column{"table.column"}

	variables []string // of the enclosing lambda functions

	policy *PolicyQuery // nil outside of ParsePolicy

	relational *Relational  // collects terms; nil unless a Relational is parsed
	aliases    []SelectItem // of all its select lists
	windows    []*pg.Node   // its WINDOW clause
	single     bool         // it has one table; see oneTable
	maintained bool         // see ParseMaintained
}

// at returns the character position of a location in the parse tree, or 0 if there is none.
func (t *translator) at(location int32) int {
	if location < 0 {
		return 0
	}
	return t.counted.before(t.text, t.source(int(location))) + 1
}

func (t *translator) unsupported(location int32, format string, args ...any) *problem.Error {
	return problem.New(problem.Unsupported, format, args...).At(t.at(location))
}

// statement translates definitions and writes.
func (t *translator) statement(n *pg.Node) (Statement, error) {
	switch s := n.GetNode().(type) {
	case *pg.Node_CreateSchemaStmt:
		return ddlTranslator{t}.createSchema(s.CreateSchemaStmt)
	case *pg.Node_CreateStmt:
		return ddlTranslator{t}.createTable(s.CreateStmt)
	case *pg.Node_AlterTableStmt:
		return ddlTranslator{t}.alterTable(s.AlterTableStmt)
	case *pg.Node_AlterOwnerStmt:
		return ddlTranslator{t}.alterSchemaOwner(s.AlterOwnerStmt)
	case *pg.Node_RenameStmt:
		return ddlTranslator{t}.rename(s.RenameStmt)
	case *pg.Node_IndexStmt:
		return ddlTranslator{t}.createIndex(s.IndexStmt)
	case *pg.Node_DropStmt:
		return ddlTranslator{t}.drop(s.DropStmt)
	case *pg.Node_CreateEnumStmt:
		return CreateType{Type: t.enumName(s.CreateEnumStmt.TypeName), Labels: names(s.CreateEnumStmt.Vals)}, nil
	case *pg.Node_AlterEnumStmt:
		return ddlTranslator{t}.alterType(s.AlterEnumStmt)
	case *pg.Node_CreateSeqStmt:
		return ddlTranslator{t}.createSequence(s.CreateSeqStmt)
	case *pg.Node_AlterSeqStmt:
		return ddlTranslator{t}.alterSequence(s.AlterSeqStmt)
	case *pg.Node_CommentStmt:
		return ddlTranslator{t}.comment(s.CommentStmt)
	case *pg.Node_GrantStmt:
		return ddlTranslator{t}.grant(s.GrantStmt)
	case *pg.Node_AlterDefaultPrivilegesStmt:
		return ddlTranslator{t}.defaultPrivileges(s.AlterDefaultPrivilegesStmt)
	case *pg.Node_GrantRoleStmt:
		return ddlTranslator{t}.grantRole(s.GrantRoleStmt)
	case *pg.Node_TruncateStmt:
		return ddlTranslator{t}.truncate(s.TruncateStmt)
	case *pg.Node_InsertStmt:
		return dmlTranslator{t}.insert(s.InsertStmt)
	case *pg.Node_UpdateStmt:
		return dmlTranslator{t}.update(s.UpdateStmt)
	case *pg.Node_DeleteStmt:
		return dmlTranslator{t}.delete(s.DeleteStmt)
	}
	return nil, t.unsupportedStatement()
}

// tableName translates the name of a table, and lets columns be qualified with it or with its
// alias.
func (t *translator) tableName(r *pg.RangeVar) (TableName, error) {
	if r.GetCatalogname() != "" {
		return TableName{}, t.unsupported(r.Location, "a table name has at most two parts")
	}
	whole, err := t.tableIn(r.GetSchemaname(), r.GetRelname(), t.relationIndex(r))
	if err != nil {
		return TableName{}, err
	}
	name := TableName{Namespace: r.GetSchemaname(), Name: whole, Position: t.at(r.GetLocation())}
	if alias := r.GetAlias(); alias != nil {
		if len(alias.Colnames) > 0 {
			return name, t.unsupported(r.Location, "column aliases of a table are not supported here")
		}
		t.tables = append(t.tables, alias.Aliasname)
		return name, nil
	}
	t.tables, t.schema = append(t.tables, r.GetRelname()), name.Namespace
	return name, nil
}

// nodes translates a list of expressions.
func (t *translator) nodes(list []*pg.Node) ([]expr.Node, error) {
	out := make([]expr.Node, len(list))
	for i, n := range list {
		var err error
		if out[i], err = t.node(n); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// optional translates an expression, or returns nil if there is none.
func (t *translator) optional(n *pg.Node) (expr.Node, error) {
	if n == nil {
		return nil, nil
	}
	return t.node(n)
}

// columnRef translates a possibly qualified column name.
func (t *translator) columnRef(c *pg.ColumnRef) (expr.Node, error) {
	if v := t.variable(c); v != nil {
		return v, nil
	}
	if t.policy != nil {
		return t.policyColumn(c)
	}
	if t.relational != nil && !t.single {
		return t.relationalColumn(c)
	}
	names := make([]string, 0, len(c.Fields))
	for _, f := range c.Fields {
		s := f.GetString_()
		if s == nil {
			return nil, t.unsupported(c.Location, "* is not an expression")
		}
		names = append(names, s.Sval)
	}
	switch last := names[len(names)-1]; len(names) {
	case 1:
		return expr.Column{Name: last}, nil
	case 2:
		return t.qualified(c, names[0], last)
	case 3:
		if len(t.tables) > 0 && strings.EqualFold(names[0], t.schema) && strings.EqualFold(names[1], t.tables[0]) {
			return expr.Column{Name: last}, nil
		}
	}
	return nil, t.unknownQualifier(c, strings.Join(names[:len(names)-1], "."))
}

func (t *translator) qualified(c *pg.ColumnRef, table, column string) (expr.Node, error) {
	for _, known := range t.tables {
		if known != table && (slices.Contains(t.tables, table) || !strings.EqualFold(known, table)) {
			continue
		}
		if known == excluded {
			return expr.Column{Name: excluded + "." + column}, nil
		}
		return expr.Column{Name: column}, nil
	}
	if t.others {
		return expr.Column{Name: table + "." + column}, nil
	}
	return nil, t.unknownQualifier(c, table)
}

func (t *translator) unknownQualifier(c *pg.ColumnRef, name string) error {
	p := problem.New(problem.UnknownTable, "table %q is not part of this statement", name).At(t.at(c.Location))
	if near := suggest.Closest(name, t.tables); near != "" {
		return p.WithHint("did you mean %q?", near)
	}
	if len(t.tables) > 0 {
		return p.WithHint("columns here may be qualified with %q", t.tables[0])
	}
	return p
}

// selectItems translates the items of a SELECT or RETURNING.
func (t *translator) selectItems(list []*pg.Node) ([]SelectItem, error) {
	var items []SelectItem
	for _, n := range list {
		item, err := t.selectItem(n.GetResTarget())
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

func (t *translator) selectItem(r *pg.ResTarget) (SelectItem, error) {
	if t.isStar(r.GetVal().GetColumnRef()) {
		return SelectItem{Star: true}, nil
	}
	n, err := t.node(r.GetVal())
	return SelectItem{Expr: n, Alias: r.GetName()}, err
}

// isStar reports whether c is * or table.*.
func (t *translator) isStar(c *pg.ColumnRef) bool {
	if c == nil || c.Fields[len(c.Fields)-1].GetAStar() == nil {
		return false
	}
	return len(c.Fields) == 1 || len(c.Fields) == 2 && len(t.tables) > 0 && c.Fields[0].GetString_().GetSval() == t.tables[0]
}

// names returns the values of a list of String nodes.
func names(list []*pg.Node) []string {
	out := make([]string, 0, len(list))
	for _, n := range list {
		out = append(out, n.GetString_().GetSval())
	}
	return out
}
