package subscribe

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// parseQuery parses a SELECT, optionally preceded by SUBSCRIBE TO. It rejects statements that
// cannot be live queries.
func parseQuery(sql string) (*parse.Relational, error) {
	statements, err := parse.Batch(sql)
	if err != nil {
		return nil, err
	}
	if len(statements) != 1 {
		return nil, problem.New(problem.Unsupported, "a subscription is one SELECT, not %d statements", len(statements))
	}
	var sel parse.Select
	switch s := statements[0].Statement.(type) {
	case parse.Select:
		sel = s
	case parse.Subscribe:
		sel = s.Select
	default:
		return nil, problem.New(problem.Unsupported, "only a SELECT can be subscribed to").WithHint("%s", liveQueryHint)
	}
	s, err := sel.Live()
	return s, explain(sql, sel.Text, err)
}

const liveQueryHint = "a live query is SELECT columns FROM one table [WHERE condition]"

// explain extends err with the reason why a live query does not support a feature of SELECT. query
// is a substring of sql, and an error position in query is converted to a position in sql.
func explain(sql, query string, err error) error {
	err = parse.ExplainSelectOnly(expr.InLiveQuery, query, err)
	if problem.Is(err, problem.UnknownColumn) {
		err = parse.ExplainUnknownColumn(query, problem.As(err))
	}
	if p := problem.As(err); p != nil && p.Position > 0 {
		return p.At(p.Position + parse.CharPosition(sql, strings.LastIndex(sql, query)) - 1)
	}
	return err
}
