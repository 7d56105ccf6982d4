package duck

import (
	"errors"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// onceText runs the query whose text is its parameter. DuckDB plans a statement that reads data
// files when it is prepared and again when it runs, and opens the files both times. With onceText
// it plans the query only when it runs. The statement is prepared because DuckDB streams the
// results of prepared statements only.
const onceText = "FROM query($1)"

// startOnce starts a query with onceText. It reports false, and leaves r as it was, if the query
// has to be prepared itself. That is so for statements other than SELECT, for queries that DuckDB
// cannot plan, so that the positions in the error are those of the query's own text, and for
// results with several columns of the same name, which DuckDB would rename in FROM.
func (r *Rows) startOnce(sql string) (started bool, err error) {
	c := r.conn
	if strings.Contains(sql, CallbackOpening) {
		return false, nil // an attempt that is discarded would have effects
	}
	if strings.HasPrefix(sql, "EXPLAIN ") {
		return false, nil // an attempt would abort the transaction
	}
	if c.once.Ptr == nil && capi.Prepare(c.conn, onceText, &c.once) == capi.StateError {
		err := c.failed(r.ctx, capi.PrepareError(c.once))
		capi.DestroyPrepare(&c.once)
		return false, err
	}
	c.bindThread(true)
	defer c.unbindThread()
	text, err := newValue(datum.TextOf(sql), datum.Type{Kind: datum.Text})
	if err != nil {
		return false, problem.New(problem.InvalidValue, "the query cannot be run: %v", err)
	}
	defer capi.DestroyValue(&text)
	if capi.BindValue(c.once, 1, text) == capi.StateError {
		return false, errors.New("bind the text of a query")
	}
	if capi.PendingPreparedStreaming(c.once, &r.pending) == capi.StateError {
		why := capi.PendingError(r.pending)
		switch parseError(why).Type {
		case "Parser", "Syntax", "Binder", "Catalog":
			// These errors abort the transaction. The query can still be prepared in it, and then
			// fails with the positions of its own text.
			capi.DestroyPending(&r.pending)
			return false, nil
		}
		return false, unplaced(c.failed(r.ctx, why))
	}
	if err := r.execute(); err != nil {
		return false, unplaced(err)
	}
	if renamed(r.columns) {
		capi.DestroyDataChunk(&r.chunk)
		r.ready, r.ended = 0, false
		capi.DestroyResult(&r.result)
		capi.DestroyPending(&r.pending)
		return false, nil
	}
	return true, nil
}

// unplaced removes the position from an error if it is that of the call in onceText, because it
// says nothing about the query's own text.
func unplaced(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Position == strings.Index(onceText, "query") {
		e.Position = -1
	}
	return err
}

// renamed reports whether DuckDB may have renamed columns because they are in FROM: if several
// columns have the same name, the second gets the suffix _1, and so on.
func renamed(columns []Column) bool {
	before := map[string]bool{}
	for _, c := range columns {
		name := strings.ToLower(c.Name)
		if at := strings.LastIndexByte(name, '_'); at >= 0 && before[name[:at]] && strings.Trim(name[at+1:], "0123456789") == "" {
			return true
		}
		before[name] = true
	}
	return false
}
