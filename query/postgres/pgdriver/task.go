package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
)

// Task is the engine's part of a statement that PostgreSQL's protocol runs itself: CopyFrom, CopyTable or
// LiveQuery. It has the caller, settings and transaction of any other statement.
type Task interface {
	run(ctx context.Context, p *processor, piece parse.Piece, out result.Sink) error
}

type taskKey struct{}

// WithTask returns a context in which Driver.Run runs t instead of its statement.
func WithTask(ctx context.Context, t Task) context.Context {
	return context.WithValue(ctx, taskKey{}, t)
}

// LiveQuery is the Task that translates a query for package subscribe. Statement and Values are the result.
type LiveQuery struct {
	JSONAsText bool // see pgsql.Options

	*pgsql.Statement
	Values []datum.Value   // of the parameters, unless the request only describes
	Caller identity.Caller // with the role and the settings of the session

	Types *pgsql.ColumnTypes // for which the translation is valid
}

func (t *LiveQuery) run(ctx context.Context, p *processor, piece parse.Piece, _ result.Sink) (err error) {
	o := p.options(p.Catalog(p.driver.Materializer))
	o.Standing, o.JSONAsText, t.Caller = true, t.JSONAsText, p.Caller
	if t.Statement, err = pgsql.Translate(piece.Text(), o); err != nil {
		return err
	}
	if len(t.Columns) == 0 {
		return problem.New(problem.Unsupported, "SUBSCRIBE needs a SELECT that has columns and no side effects")
	}
	t.Types = t.ColumnTypes(o.Catalog.Catalog)
	if p.Describe {
		return nil
	}
	if t.Values, err = p.params(&translation{Statement: t.Statement}); err != nil || p.FiltersRows() {
		return err
	}
	// Planning the query fails if a row policy would apply to it.
	pieces, err := parse.Split(t.SQL)
	if err != nil {
		return err
	}
	c := *p.Call
	c.Host, c.Translated, c.Postgres, c.Describe, c.Params = p.host, true, false, true, nil
	return p.runTranslated(ctx, &c, &translation{Statement: t.Statement, native: write.Prepare(pieces[0])}, new(result.Buffer))
}
