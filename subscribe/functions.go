package subscribe

import (
	"bytes"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/stored"
)

// errFunctionChanged has a code after which the clients subscribe again by themselves.
var errFunctionChanged = problem.New(problem.Overloaded, "a function of the live query was replaced or dropped").
	WithState("40001").WithHint("subscribe again")

// followFunctions ends s if its text has the body of a function that differs in c.
func (s *Subscription) followFunctions(c *catalog.Catalog) {
	for _, then := range s.request.Functions {
		if now := c.Objects().ByID(then.ID); now == nil || !bytes.Equal(now.Definition, then.Definition) {
			s.life.Dismiss(errFunctionChanged)
		}
	}
}

// matches reports whether q has the query of a row, whose translation may have become outdated since.
func (q *Request) matches(row *stored.Row) bool {
	sql, written := q.SQL, row.Options.Written
	if q.Source != "" && (q.Source == row.Options.Source || !q.Replace && written != nil && q.Source == written.Source) {
		sql = row.SQL
	}
	return row.Matches(sql, q.namespace(), q.Params)
}

// retranslate adapts a stored translation to the present types of its columns and bodies of its functions.
func (q *Request) retranslate(ctx context.Context) error {
	if !q.outdated || q.Translate == nil {
		return nil
	}
	q.SQL = q.Source
	return q.Translate(ctx, q)
}
