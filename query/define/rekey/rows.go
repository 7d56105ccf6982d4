package rekey

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write"
)

// A page is what one log entry copies, while the writers of other tables wait.
const (
	pageRows  = 8192
	pageBytes = 1 << 20
)

// view returns a view of the state that still has the old table.
func (r *Change) view() (*materializer.View, error) {
	v, err := r.Materializer.View()
	if err != nil {
		return nil, err
	}
	if t := v.Catalog().TableByID(r.Old.ID); t == nil || t.Schema().Version > r.Old.Schema().Version {
		v.Close()
		return nil, restart.ErrCatalogChanged
	}
	return v, nil
}

// readPage calls f with the committed rows from a key on, and returns the key of the next page, or nil.
// Each page has its own view, because some backends cannot keep one for long.
func (r *Change) readPage(from []byte, f func(*row.Row) error) (next []byte, _ error) {
	v, err := r.view()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	path, rows, size := access.To(predicate.Filtered(r.Old, nil, ""), nil), 0, 0
	path.Ranges = []storage.Range{{Start: from}}
	for found, err := range path.Rows(v, true) {
		if size += len(found.Raw); err != nil || rows == pageRows || rows > 0 && size > pageBytes {
			return slices.Clone(found.Key), err
		}
		rows++
		if err := f(&found.Row); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// countPage is like readPage, but only counts the rows of one partition.
func (r *Change) countPage(p log.PartitionID, from []byte) (rows log.Offset, next []byte, _ error) {
	v, err := r.view()
	if err != nil {
		return 0, nil, err
	}
	defer v.Close()
	for e, err := range v.Keys(r.Old, p, from) {
		if err != nil || rows == pageRows {
			return rows, slices.Clone(e.Key), err
		}
		rows++
	}
	return rows, nil, nil
}

// inserter returns a function that emits the insertion of an old row into the hidden table.
func (r *Change) inserter(emit func(mutation.Mutation) error) func(*row.Row) error {
	var places []int
	for _, c := range r.hidden.Schema().Columns {
		places = append(places, r.Old.Schema().ColumnByID(c.ID))
	}
	values := make([]datum.Value, len(places))
	return func(old *row.Row) (err error) {
		for i, place := range places {
			if place >= 0 {
				values[i] = old.Column(place)
			} else if values[i], err = r.IDs.UUIDv7(); err != nil { // these ascend, so the rows keep their order
				return err
			}
		}
		m, err := r.hidden.RowMutation(mutation.Insert, values)
		if err != nil {
			return Obstacle("the key of a row is NULL or too long")
		}
		r.copied[m.Partition.ID]++
		return emit(m)
	}
}

func (r *Change) copyIn(ctx context.Context, x *write.Interactive) error {
	_, err := x.Stream(ctx, func(emit func(mutation.Mutation) error) error {
		insert := r.inserter(emit)
		return x.Scan(ctx, r.Old, func(_ mutation.Mutation, old *row.Row) error { return insert(old) })
	})
	return asRowObstacle(err)
}

// copyAlone reads each page while the previous one is written.
func (r *Change) copyAlone(ctx context.Context) error {
	pages := make(chan []mutation.Mutation)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		rows := 0
		for page := range pages {
			r.Progress.Report("copying", int64(rows))
			rows += len(page)
			if _, err := r.Writer.Write(ctx, &mutation.Batch{Caller: r.Caller.Name, Mutations: page}); err != nil {
				return err
			}
		}
		return nil
	})
	g.Go(func() error {
		defer close(pages)
		return r.sendPages(ctx, pages)
	})
	return asRowObstacle(g.Wait())
}

func (r *Change) sendPages(ctx context.Context, pages chan<- []mutation.Mutation) (err error) {
	var page []mutation.Mutation
	size := 0
	send := func() error {
		select {
		case pages <- page:
			page, size = make([]mutation.Mutation, 0, len(page)), 0
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	insert := r.inserter(func(m mutation.Mutation) error {
		if page, size = append(page, m), size+m.Size(); size > 2*pageBytes { // added defaults make rows grow
			return send()
		}
		return nil
	})
	for from := []byte{}; from != nil && err == nil; {
		if from, err = r.readPage(from, insert); err == nil && len(page) > 0 {
			err = send()
		}
	}
	return err
}
