package write

import (
	"context"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/predicate"
	"kalamlog.dev/kalam/query/read"
)

// Explain adds to x how a write finds its rows. isWrite is false for other statements.
func (e *Engine) Explain(ctx context.Context, st call.Statement, of parse.Statement, x *read.Explanation) (isWrite bool, err error) {
	s := &statement{Engine: e, Statement: st}
	switch of := of.(type) {
	case parse.Insert:
		x.Add("path", "rows proposed to the log as one batch")
		return true, s.explain(ctx, x, of.Table, of, "INSERT", nil, false)
	case parse.Update:
		t, err := s.keyedTable(of.Table, of, "UPDATE")
		if err != nil {
			return true, err
		}
		return true, s.explain(ctx, x, of.Table, of, "UPDATE", of.Where, of.Search.Beyond != nil || s.setsKey(t, &of))
	case parse.Merge:
		return true, s.explain(ctx, x, of.Table, of, "MERGE", nil, true)
	case parse.Delete:
		return true, s.explain(ctx, x, of.Table, of, "DELETE", of.Where, of.Search.Beyond != nil)
	}
	return false, nil
}

// explain adds how a write finds its rows. beyond says that only a query can find them.
func (s *statement) explain(ctx context.Context, x *read.Explanation, name parse.TableName, of parse.Statement, verb string, where expr.Node, beyond bool) error {
	if verb == "INSERT" {
		t, _, err := s.writable(name, of)
		if err == nil {
			x.Add("table", "%s", t.QualifiedName())
		}
		return err
	}
	t, err := s.keyedTable(name, of, verb)
	if err != nil {
		return err
	}
	if !beyond {
		if where, _, err = s.expected(where); err == nil {
			where, _, err = s.condition(t, where, false)
		}
		if beyond = needsQuery(err); !beyond && err != nil {
			return err
		}
	}
	if beyond {
		x.Add("path", "rows found by a query, then changed if they are still as it saw them")
		x.Add("table", "%s", t.QualifiedName())
		return nil
	}
	for _, path := range read.PathsTo(ctx, s.Catalog(s.Materializer), predicate.Of(t, where, s.Restricted()), where) {
		x.Path(path, false)
	}
	return nil
}
