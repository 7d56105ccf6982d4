package write

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// composed is a query that consists of parts of the user's statement and other text.
type composed struct {
	strings.Builder
	statement string
	parts     []copied
	internal  []int               // see parse.Select
	bytes     parse.ResultColumns // likewise
}

// copied says where a part of the statement is in the query, from at to end, and where it begins in
// the statement. All three count bytes.
type copied struct{ at, end, origin int }

// copy appends a part of the statement.
func (c *composed) copy(p parse.Part) {
	text := p.Of(c.statement)
	c.parts = append(c.parts, copied{at: c.Len(), end: c.Len() + len(text), origin: p.Start})
	c.WriteString(text)
}

// column appends a comma and a column of the target that the server needs for itself.
func (c *composed) column(table, name string) {
	c.WriteString(", ")
	c.internal = append(c.internal, c.Len())
	c.WriteString(table + "." + duck.Ident(name))
}

// value appends a part of the statement that is the value for a column. What the query returns for
// it must go through quotients.resolve.
func (c *composed) value(p parse.Part, column row.Column) quotient {
	exact := quotientOf(c.statement, p, column)
	c.WriteString("(")
	exact.write(c, p)
	c.WriteString(")" + c.cast(column))
	return exact
}

// cast returns the cast that a value for a column needs within the query, or "": see
// expr.JoinBytes.
func (c *composed) cast(column row.Column) string {
	if column.Type.Kind == expr.Blob && strings.Contains(c.statement, "||") {
		return "::BLOB"
	}
	return ""
}

// target appends the table that the statement changes, with its alias. It adds the namespace if
// there is none, so that the name does not mean a table of WITH.
func (c *composed) target(t *catalog.Table, p parse.Part) {
	if names, _, _ := parse.QualifiedName(c.statement, p.Start); len(names) == 1 {
		c.WriteString(duck.Ident(t.Namespace) + ".")
	}
	c.copy(p)
}

// clause appends a word and a part of the statement, unless the part is empty.
func (c *composed) clause(word string, p parse.Part) {
	if !p.Empty() {
		c.WriteString(word)
		c.copy(p)
	}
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
	uses, err := parse.SequenceUses(q.String())
	if err != nil {
		return q.located(err)
	}
	if uses != nil {
		return q.located(s.queryWithSequences(ctx, q, uses, out))
	}
	return s.plainQuery(ctx, q, out)
}

// plainQuery is query without sequence functions.
func (s *statement) plainQuery(ctx context.Context, q *composed, out result.Sink) error {
	plan, err := s.Reads.PlanSearch(ctx, s.Call, parse.Select{Text: q.String(), Internal: q.internal, Bytes: q.bytes})
	if err == nil && len(plan.Tables) > 0 {
		err = s.CatchUp.Wait(ctx)
	}
	if err == nil {
		if plan.NeedsRights() { // false for COPY, whose other goroutine reads sources
			s.sources = append(s.sources, plan)
		}
		err = s.Reads.Run(ctx, s.Statement, plan, s.Changes(), out)
	}
	return q.located(err)
}
