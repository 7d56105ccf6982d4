package write

import (
	"context"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/query/write/quotient"
)

// composed is the text of a query that consists of parts of the user's statement and other text.
type composed struct {
	strings.Builder
	statement string
	tree      *sqltree.Node // an equivalent query for the binder, or nil
	parts     []copied
	internal  []int               // see parse.Select
	bytes     parse.ResultColumns // likewise

	plain atomic.Bool // it is known to call no sequence function
	plan  read.LastPlan
}

func (c *composed) selection() parse.Select {
	return parse.Select{Text: c.String(), Internal: c.internal, Bytes: c.bytes}
}

// copied says where a part of the statement is in the query, from at to end, and where it begins in
// the statement. All three count bytes.
type copied struct{ at, end, origin int }

// compose prints a query that has excerpts of the statement.
func (s *statement) compose(query *sqltree.Node) *composed {
	s.Compilations.Add(1)
	c := &composed{statement: s.Text, tree: query}
	c.Grow(query.Size())
	query.Print(&c.Builder, func(n *sqltree.Node) {
		if n.Is(sqltree.Excerpt) {
			c.parts = append(c.parts, copied{at: c.Len(), end: c.Len() + len(n.Text), origin: n.Origin})
		} else if n.Is(sqltree.Internal) {
			c.internal = append(c.internal, c.Len())
		}
	})
	return c
}

// copy appends a part of the statement.
func (c *composed) copy(p parse.Part) {
	text := p.Of(c.statement)
	c.parts = append(c.parts, copied{at: c.Len(), end: c.Len() + len(text), origin: p.Start})
	c.WriteString(text)
}

// clause appends a text and a part of the statement, unless the part is empty.
func (c *composed) clause(before string, p parse.Part) {
	if !p.Empty() {
		c.WriteString(before)
		c.copy(p)
	}
}

// excerpt returns a clause of the statement, or nil if that is empty.
func (s *statement) excerpt(c parse.Clause) *sqltree.Node { return sqltree.ExcerptOf(s.Text, c) }

// operand returns an expression of the statement in parentheses, so that it cannot be anything else.
func (s *statement) operand(c parse.Clause) *sqltree.Node { return sqltree.Group.Of(s.excerpt(c)) }

// newValue returns the value for a column. What the query returns for it must go through
// quotients.resolve.
func (s *statement) newValue(c parse.Clause, column row.Column) (*sqltree.Node, quotient.Formulas) {
	exact, value := quotient.Of(s.Text, c.Part, column), s.operand(c)
	if exact != nil {
		value = sqltree.Group.Of(exact.Lists(s.Text, c.Part))
	}
	return s.asBytes(value, column), exact
}

// asBytes adds the cast that a value for a column needs within the query: see expr.JoinBytes.
func (s *statement) asBytes(value *sqltree.Node, column row.Column) *sqltree.Node {
	if column.Type.Kind == datum.Blob && strings.Contains(s.Text, "||") {
		return sqltree.Cast.With("BLOB", value)
	}
	return value
}

// target returns the table that the statement changes, with its alias. It adds the namespace if there
// is none, so that the name does not mean a table of WITH.
func (s *statement) target(t *catalog.Table, c parse.Clause) *sqltree.Node {
	if names, _, _ := parse.QualifiedName(s.Text, c.Start); len(names) == 1 {
		return sqltree.Joined.Of(sqltree.Name.With(t.Namespace), word("."), s.excerpt(c))
	}
	return s.excerpt(c)
}

func word(text string) *sqltree.Node { return sqltree.Word.With(text) }

// identifier returns a name that may be qualified.
func identifier(path ...string) *sqltree.Node {
	if len(path) == 1 {
		return sqltree.Name.With(path[0])
	}
	names := make([]*sqltree.Node, len(path))
	for i, name := range path {
		names[i] = sqltree.Name.With(name)
	}
	return sqltree.Path.Of(names...)
}

// internalColumns returns columns of a table that the server needs for itself.
func internalColumns(table string, schema *row.Schema, places []int) []*sqltree.Node {
	columns := make([]*sqltree.Node, len(places))
	for i, place := range places {
		columns[i] = sqltree.Internal.Of(identifier(table, schema.Columns[place].Name))
	}
	return columns
}

func selectOf(items ...*sqltree.Node) *sqltree.Node {
	return sqltree.Select.Of(sqltree.List.Of(items...))
}

// subqueryAs returns a query as an item of FROM.
func subqueryAs(query *sqltree.Node, alias string) *sqltree.Node {
	return sqltree.As.Of(sqltree.Group.Of(query), identifier(alias))
}

// allRows returns WITH ... SELECT * FROM (query).
func (s *statement) allRows(with parse.Clause, query *sqltree.Node) *sqltree.Node {
	return sqltree.Query.Of(s.excerpt(with), selectOf(sqltree.Star), sqltree.From.Of(subqueryAs(query, "q")))
}

// located changes the position of a problem from the query to the same text in the statement. It
// removes the position if the text is not from the statement.
func (c *composed) located(err error) error {
	p := problem.As(err)
	if p == nil || p.Position == 0 {
		return err
	}
	chars := []rune(c.String())
	at := len(string(chars[:min(p.Position-1, len(chars))]))
	for _, part := range c.parts {
		if at >= part.at && at <= part.end {
			return parse.ExplainSyntax(c.statement, p.At(parse.CharPosition(c.statement, at-part.at+part.origin)))
		}
	}
	return p.At(0)
}

// query runs a composed query and sends its rows to out.
func (s *statement) query(ctx context.Context, q *composed, out result.Sink) error {
	if !q.plain.Load() {
		uses, err := parse.SequenceUses(q.String())
		if err != nil {
			return q.located(err)
		}
		if uses != nil {
			return q.located(s.queryWithSequences(ctx, q, uses, out))
		}
		q.plain.Store(true)
	}
	return s.plainQuery(ctx, q, out)
}

// plainQuery is query without sequence functions.
func (s *statement) plainQuery(ctx context.Context, q *composed, out result.Sink) error {
	plan, err := s.Reads.PlanOfSearch(ctx, s.Call, q.selection(), &q.plan)
	if err == nil && len(plan.Tables) > 0 {
		err = s.CatchUp.Wait(ctx)
	}
	if err == nil {
		if plan.NeedsRights() { // false for COPY, whose other goroutine reads sources
			s.sources = append(s.sources, plan)
		}
		err = s.Reads.Run(ctx, s.Statement, plan.From(q.tree), s.Changes(), out)
	}
	return q.located(err)
}

// sourceWarnings returns a warning for each table that the queries of s have read and that does not follow
// its source.
func sourceWarnings(s *statement) []string {
	var report freshness.Report
	for _, source := range s.sources {
		report = append(report, s.Reads.Freshness(s.Catalog(s.Materializer), s.Caller, source)...)
	}
	return report.Warnings()
}
