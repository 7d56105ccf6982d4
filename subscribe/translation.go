package subscribe

import (
	"bytes"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/stored"
)

// ErrTypeChanged ends a translated query when one of its columns gets another type.
var ErrTypeChanged = errOutdated("a column of the live query has changed its type")

var (
	errFunctionChanged = errOutdated("a function of the live query was replaced or dropped")
	errBecameTimed     = errOutdated("the row policies of the live query now depend on the current time")
)

// errOutdated returns an error after which the clients subscribe again by themselves.
func errOutdated(reason string) *problem.Error {
	return problem.New(problem.Overloaded, "%s", reason).WithState("40001").WithHint("subscribe again")
}

// dependsOnCatalog reports whether checkTranslation can end the subscription.
func (q *Request) dependsOnCatalog() bool { return q.Retyped != nil || len(q.Functions) > 0 }

// checkTranslation ends s if its text was translated for a type or the body of a function that differs in c.
func (s *Subscription) checkTranslation(c *catalog.Catalog) {
	if s.request.Retyped != nil && s.request.Retyped(c) {
		s.life.Dismiss(ErrTypeChanged)
	}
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
