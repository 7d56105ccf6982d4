package admin

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
)

// Remote provides access to storages: *filestore.Store.
type Remote interface {
	duck.Remote
	Check(ctx context.Context, s *catalog.Storage, passed func(operation string)) error
}

// CheckStorage runs STORAGE CHECK, and answers with the duration of each operation.
func (e *Engine) CheckStorage(ctx context.Context, st call.Statement, x parse.CheckStorage) (t result.Table, err error) {
	if !st.Caller.Admin {
		return t, problem.New(problem.Forbidden, "only administrators check storages")
	}
	s, err := e.Materializer.Catalog().Storage(x.Name)
	if err != nil {
		return t, err
	}
	if e.Remote == nil {
		return t, problem.New(problem.Unsupported, "this server has no access to storages")
	}
	t.Columns = StorageCheckColumns
	began := e.Clock.Now()
	err = e.Remote.Check(ctx, s, func(operation string) {
		now := e.Clock.Now()
		t.Rows = append(t.Rows, []datum.Value{datum.TextOf(operation), datum.IntOf(datum.BigInt, now.Sub(began).Milliseconds())})
		began = now
	})
	if err != nil && ctx.Err() == nil {
		err = problem.New(problem.InvalidDefinition, "storage %q failed the check: %v", x.Name, err).
			WithHint("verify its endpoint, region and keys, and that the bucket exists")
	}
	return t, err
}

// StorageCheckColumns are the result columns of STORAGE CHECK.
var StorageCheckColumns = []result.Column{{Name: "operation", Type: datum.Text.String()}, {Name: "milliseconds", Type: datum.BigInt.String()}}
