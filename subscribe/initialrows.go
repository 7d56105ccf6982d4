package subscribe

import (
	"context"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// initialRows reads the rows that a subscription starts with.
type initialRows interface {
	// read appends rows to b until b holds about maxBytes, and reports whether all rows have been
	// read. It keeps no iterator open between calls, because a slow reader would pin the store's
	// memory. After ctx ends, the next call continues where this one stopped.
	read(ctx context.Context, b *batch, maxBytes int) (done bool, err error)
}

// newInitialRows returns a reader of the rows at v. The rows of a keyed table come from its current
// state, those of a stream from the log and the data files.
func (r *Registry) newInitialRows(v *materializer.View, q *liveQuery, lastRows int) (initialRows, error) {
	stream := q.table.Kind == catalog.Stream
	switch {
	case stream && lastRows > 0:
		return newLastStreamRows(newStreamSource(&r.options, v, q.table.ID), q, lastRows)
	case stream:
		return newStreamRows(newStreamSource(&r.options, v, q.table.ID), q)
	}
	scan := r.newTableScan(v, q.rowsPaths(v)...)
	if lastRows > 0 {
		return &lastTableRows{scan: scan, query: q, n: lastRows}, nil
	}
	return &tableRows{scan: scan, query: q}, nil
}

// checkEvery is the number of rows between checks of a reader's context.
const checkEvery = 256
