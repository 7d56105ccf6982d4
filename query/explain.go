package query

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write"
)

// explain answers EXPLAIN of any statement with the path that it takes. With ANALYZE the statement
// is run, writes too, and its rows and time are told.
func (e *Engine) explain(ctx context.Context, st call.Statement, x parse.Explain, query *read.Plan, terms write.Terms, out Sink) error {
	var told read.Explanation
	if query != nil {
		if err := e.reads.Explain(ctx, st, query, terms.Changes(), x.Analyze, &told); err != nil {
			return st.Inner(err, query.Text)
		}
	} else if x.Of == nil {
		if err := e.descriptions.ExplainDerived(st, x, &told); err != nil {
			return err
		}
	} else {
		// The positions in x.Of count from the beginning of the inner statement.
		inner := st
		inner.Text = explained(st.Text, x)
		err := e.explainOther(ctx, inner, x.Of, terms, &told)
		if err == nil && x.Analyze {
			err = e.analyze(ctx, inner, x.Of, terms, &told)
		} else if purge, ok := x.Of.(parse.Purge); ok {
			err = e.admin.ExplainPurge(ctx, inner, purge, &told)
		}
		if err != nil {
			return st.Inner(err, inner.Text)
		}
	}
	return told.Table().Send(out, Summary{Position: e.Log.Position(), PlanCache: st.PlanCache})
}

// explained returns the text that follows EXPLAIN [ANALYZE].
func explained(text string, x parse.Explain) string {
	keywords := 1
	if x.Analyze {
		keywords++
	}
	for t := range parse.Tokens(text) {
		if keywords == 0 {
			return text[t.Start:]
		}
		keywords--
	}
	return text
}

// explainOther tells what a statement does that is no query.
func (e *Engine) explainOther(ctx context.Context, st call.Statement, of parse.Statement, terms write.Terms, told *read.Explanation) error {
	if isWrite, err := e.writes.Explain(ctx, st, of, terms.Changes(), told); isWrite {
		return err
	}
	switch x := of.(type) {
	case parse.CreateDerived:
		if err := checkTemporary(st, x); err != nil {
			return err
		}
		return e.definitions.Derived(st, write.Once{}).Explain(ctx, x, told)
	case parse.CreateSchema, parse.DropSchema, parse.CreateTable, parse.CreateTableAs, parse.DropTable, parse.DropSeveral, parse.CreateIndex, parse.DropIndex, parse.CreateView, parse.DropView, parse.AlterTable:
		told.Add("path", "a change of the catalog")
	case parse.Show, parse.ShowCreate, parse.Describe:
		told.Add("path", "read of the catalog")
	case parse.Decode:
		return problem.New(problem.Unsupported, "DECODE cannot be explained").WithHint("explain its query")
	case parse.Explain:
		return problem.New(problem.Unsupported, "EXPLAIN cannot be explained")
	default:
		told.Add("path", "a command")
	}
	return nil
}

// analyze runs a statement that is no query.
func (e *Engine) analyze(ctx context.Context, st call.Statement, of parse.Statement, terms write.Terms, told *read.Explanation) error {
	if terms.Transaction != nil {
		return problem.New(problem.Unsupported, "EXPLAIN ANALYZE of this statement cannot be part of a transaction").WithHint("leave ANALYZE away")
	}
	counted, start := &counter{}, e.Clock.Now()
	if err := e.execute(ctx, st, &read.Prepared{Parsed: parse.Parsed{Statement: of, Text: st.Text}}, nil, terms, counted); err != nil {
		return err
	}
	told.Add("rows", "%d", counted.rows)
	told.Add("time", "%s", e.Clock.Now().Sub(start))
	return nil
}

// counter is a Sink that drops the rows.
type counter struct{ rows int64 }

func (c *counter) Begin([]Column) error    { return nil }
func (c *counter) Row([]datum.Value) error { return nil }
func (c *counter) End(s Summary) error     { c.rows += s.RowCount; return nil }
