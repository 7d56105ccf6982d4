package pgcatalog

import (
	"fmt"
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
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// DefinitionKind tells where a Definition is used.
type DefinitionKind int

// The kinds of definitions.
const (
	Expression DefinitionKind = iota // of a column, a check or an index
	Policy
	Query
	DomainCheck      // it has only a Source, and Columns has the base type
	TriggerCondition // it has only a Source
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
	Default bool // it is that of a column
	// Source, if not nil, is printed instead of SQL, which may then be empty.
	Source *expr.Source
	// Routine, if not nil, replaces all other fields. It stands for its unquoted body.
	Routine *routinedef.Routine
}

// printer prints an expression. It must use the snapshot that it gets, because it outlives a read.
type printer func(s *snapshot, pretty bool) string

// nodeTree returns a pg_node_tree, which is only a name under which pg_get_expr finds the printer.
func (in *inventory) nodeTree(sql printer, name ...any) lazy {
	return func() (any, error) {
		tree := "{" + strings.TrimSpace(fmt.Sprintln(name...)) + "}"
		in.nodeTrees.store(tree, sql)
		in.bytes.Add(2 * bytesPerEntry)
		return tree, nil
	}
}

func printNodeTree(s *snapshot, a arguments) (any, error) {
	sql, ok := s.nodeTrees.load(a.text(0))
	if !ok {
		return nil, problem.New(problem.Unsupported, "cannot accept a value of type pg_node_tree")
	}
	return sql(s, a.isTrue(2)), nil
}

// restate prints a definition that belongs to c, which is nil for one that reads no columns.
func (s *snapshot) restate(c *class, d Definition, result pgvalue.Column) string {
	inputs := []any{d.Kind, strconv.Quote(d.SQL), d.Source, d.Pretty, d.Default, result.Type.OID}
	if c != nil {
		d.Namespace, d.Name, inputs = c.namespace, c.name, append(inputs, when(d.Kind != Expression, c.oid))
	}
	if d.Kind == Expression && c != nil { // many tables have the same expressions
		for _, a := range c.table.Schema().Columns {
			if name := sqlquote.Ident(a.Name); strings.Contains(d.SQL, name) || d.Source.Reads(a.Name) {
				inputs = append(inputs, name, a.Type.Declared(), a.Spelling)
			}
		}
	}
	d.Columns = []pgvalue.Column{result}
	return s.printed.get(fmt.Sprintln(inputs...), func() string { return s.Restate(d) })
}

// expression prints an encoded expression on the rows of c. source may be nil.
func (s *snapshot) expression(c *class, encoded []byte, source *expr.Source, pretty bool) string {
	n := c.table.PartNode(catalog.KeyPart{Expr: encoded})
	return s.restate(c, Definition{SQL: expr.SQL(n), Source: source, Pretty: pretty}, pgvalue.Column{Type: expressionType(c.table, n)})
}

// written prints a value of a type from its text in PostgreSQL's dialect.
func (s *snapshot) written(sql string, t pgvalue.Type, pretty bool) string {
	if sql == "" {
		return ""
	}
	return s.restate(nil, Definition{Source: &expr.Source{SQL: sql}, Pretty: pretty}, pgvalue.Column{Type: t})
}

func (s *snapshot) columnDefault(c *class, a Column, pretty bool) string {
	stored := c.stored(a)
	switch q := s.Catalog.SequenceByID(stored.Sequence()); {
	case stored.Generated != nil:
		return s.restate(c, Definition{SQL: dump.Generation(*stored), Source: stored.Generated.Inlined, Pretty: pretty}, a.Column)
	case q != nil:
		return "nextval(" + literal(s.relationName(q.Namespace, q.Name)) + "::regclass)"
	}
	d := Definition{Source: stored.Default.Source, Pretty: pretty, Default: true}
	switch {
	case d.Source.HasFunctions():
	case stored.Default.Func != "":
		d.SQL = expr.SQL(expr.RenameCalls(stored.Default.Call(), pgeval.Random, "random"))
	case d.Source == nil || d.Source.SQL == "" || stored.Type.BaseEnum() != nil: // renaming a label computes the default anew
		v, _, _ := datum.DecodeValue(stored.Default.Literal) // the server has encoded it
		return s.constant(v, a.Type)
	}
	return s.restate(c, d, a.Column)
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
	if _, outdated := policy.OutdatedNames(either(check, p.Check, p.Using)); outdated {
		return "false" // its text would not load, and a table shows more rows without a restrictive policy
	}
	p, _ = policy.Standalone(s.Catalog, p) // SHOW CREATE warns of an inexact one
	return s.restate(c, Definition{Kind: Policy, SQL: either(check, p.Check, p.Using), Pretty: pretty}, pgvalue.Column{Type: pgvalue.Builtin(pgvalue.Bool)})
}

func (s *snapshot) showsQuery(c *class) bool { return s.owns(c.object) || s.ReadsAll() }

// viewDefinition returns nil unless c has a query that the caller may read.
func (s *snapshot) viewDefinition(c *class) (any, error) {
	if c.query == nil || !s.showsQuery(c) {
		return nil, nil
	}
	key := s.Qualified(c.namespace, c.name)
	if known, ok := s.printed.load(key); ok {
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
	if c.table != nil && c.table.IsQueue() { // the query lacks the columns of a job
		d.Columns = d.Columns[:len(c.table.QueryColumns())]
	}
	return s.printed.get(key, func() string { return " " + s.Restate(d) + ";" }), nil
}
