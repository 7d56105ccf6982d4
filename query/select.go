package query

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/result"
)

// Select runs a query as the caller in ctx and calls row for each row. The values are valid during
// the call. An error of row ends the query.
func (e *Engine) Select(ctx context.Context, sql string, row func([]datum.Value) error) error {
	return e.Run(ctx, Request{SQL: sql}, result.Rows(row))
}
