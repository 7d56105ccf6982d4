package pgcatalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/dump"
	"kalamlog.dev/kalam/query/policy"
)

// DefinitionKind tells where a Definition is used.
type DefinitionKind int

// The kinds of definitions.
const (
	Expression DefinitionKind = iota // of a column, a check or an index
	Policy
	Query
)

// Definition is stored SQL in Kalam's dialect, which belongs to a relation.
type Definition struct {
	Kind            DefinitionKind
	SQL             string
	Stored          string // of a Query: SQL before its names were qualified
	Namespace, Name string
	// Columns has the columns of a Query, if they are known, and otherwise one with the type of the result.
	Columns []pgvalue.Column
	Pretty  bool // omit redundant parentheses
	// Source, if not nil, is printed instead, because SQL does not show the functions that it calls.
	Source *expr.Source
}

// nodeTree returns a value that pg_get_expr can print during the same read.
func (s *snapshot) nodeTree(sql func(pretty bool) string) string {
	s.expressions = append(s.expressions, sql)
	return strconv.Itoa(len(s.expressions))
}

func printNodeTree(s *snapshot, a arguments) (any, error) {
	if i := int(a.oid(0)); i > 0 && i <= len(s.expressions) {
		return s.expressions[i-1](a.isTrue(2)), nil
	}
	return nil, problem.New(problem.Unsupported, "cannot accept a value of type pg_node_tree")
}

func (s *snapshot) restate(kind DefinitionKind, c *class, sql string, pretty bool, result pgvalue.Column) string {
	inputs := []any{when(kind == Policy, c.oid), strconv.Quote(sql), pretty, result.Type.OID}
	for _, a := range c.table.Schema().Columns { // many tables have the same expressions
		if name := sqlquote.Ident(a.Name); strings.Contains(sql, name) {
			inputs = append(inputs, name, a.Type.Declared())
		}
	}
	key := fmt.Sprintln(inputs...)
	if s.printed[key] == "" {
		s.printed[key] = s.Restate(Definition{Kind: kind, SQL: sql, Namespace: c.namespace, Name: c.name, Columns: []pgvalue.Column{result}, Pretty: pretty})
	}
	return s.printed[key]
}

// expression prints an encoded expression on the rows of c.
func (s *snapshot) expression(c *class, encoded []byte, pretty bool) string {
	n := c.table.PartNode(catalog.KeyPart{Expr: encoded})
	return s.restate(Expression, c, expr.SQL(n), pretty, pgvalue.Column{Type: expressionType(c.table, n)})
}

func (s *snapshot) source(source *expr.Source, result pgvalue.Column, pretty bool) string {
	return s.Restate(Definition{Source: source, Columns: []pgvalue.Column{result}, Pretty: pretty})
}

// checkCondition prints the condition of a check of c.
func (s *snapshot) checkCondition(c *class, encoded []byte, source *expr.Source, pretty bool) string {
	formatted := func(column row.Column) bool {
		return column.Type.Format() != nil && source.Reads(column.Name) && source.SQL != ""
	}
	if source.HasFunctions() || slices.ContainsFunc(c.table.Schema().Columns, formatted) {
		return s.source(source, pgvalue.Column{Type: pgvalue.Builtin(pgvalue.Bool)}, pretty)
	}
	return s.expression(c, encoded, pretty)
}

func (s *snapshot) columnDefault(c *class, a Column, pretty bool) string {
	stored := c.stored(a)
	switch q := s.Catalog.SequenceByID(stored.Sequence()); {
	case stored.Generated != nil && stored.Generated.Inlined != nil && stored.Generated.Inlined.SQL != "":
		return s.source(stored.Generated.Inlined, a.Column, pretty)
	case stored.Generated != nil:
		return s.restate(Expression, c, dump.Generation(*stored), pretty, a.Column)
	case q != nil:
		return "nextval(" + literal(s.relationName(q.Namespace, q.Name)) + "::regclass)"
	case stored.Default.Source.HasFunctions():
		return s.source(stored.Default.Source, a.Column, pretty)
	case stored.Default.Func != "" && stored.Default.Source.NamesZone():
		return "(" + stored.Default.Source.SQL + ")"
	case stored.Default.Func != "":
		return s.restate(Expression, c, expr.SQL(expr.RenameCalls(stored.Default.Call(), pgeval.Random, "random")), pretty, a.Column)
	}
	v, _, _ := datum.DecodeValue(stored.Default.Literal) // the server has encoded it
	return s.constant(v, a.Type)
}

// constant returns a value as PostgreSQL prints it in a definition.
func (s *snapshot) constant(value datum.Value, t pgvalue.Type) string {
	if value.IsNull() {
		return "NULL::" + s.CastType(t, -1)
	} else if t.OID == pgvalue.Bool {
		return value.String()
	}
	text := string(pgvalue.AppendText(nil, value, new(either(t.OID == pgvalue.Numeric, pgvalue.Builtin(t.OID), t)), s.Zone))
	if t.Definition().Category == 'N' && strings.Trim(text, "0123456789.") == "" {
		return text
	}
	return literal(text) + "::" + s.CastType(t, -1)
}

// policyCondition returns USING or WITH CHECK, or "" if the policy lacks it.
func (s *snapshot) policyCondition(c *class, p *rights.Policy, check, pretty bool) string {
	if either(check, p.Check, p.Using) == "" {
		return ""
	}
	p, _ = policy.Standalone(s.Catalog, p) // SHOW CREATE warns of an inexact one
	return s.restate(Policy, c, either(check, p.Check, p.Using), pretty, pgvalue.Column{Type: pgvalue.Builtin(pgvalue.Bool)})
}

// viewDefinition returns nil unless c has a query and the caller owns it.
func (s *snapshot) viewDefinition(c *class) (any, error) {
	if c.query == nil || !s.owns(c.object) {
		return nil, nil
	}
	key := s.Qualified(c.namespace, c.name)
	if known, ok := s.printed[key]; ok {
		return known, nil
	}
	sql, err := s.Standalone(c.query)
	if err != nil {
		return nil, err
	}
	d := Definition{Kind: Query, SQL: sql, Stored: c.query.Query}
	if c.table == nil || c.table.Kind != catalog.User { // otherwise the query also has _user
		d.Columns = each(s.columnsOf(c), func(a Column) pgvalue.Column { return a.Column })
	}
	s.printed[key] = " " + s.Restate(d) + ";"
	return s.printed[key], nil
}
