package maintain

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
)

// query runs a SELECT as its owner, with the catalog of the round.
func (r *round) query(ctx context.Context, v *catalog.StoredView, out result.Sink) error {
	return r.Reads.RunAsOwner(ctx, call.Call{Now: r.now(), IDs: r.IDs}, r.view.Catalog(), v, r.generation, nil, out)
}

// fileWindow is the number of offsets that one query reads from data files.
const fileWindow = 50_000

// readFiles sends rows of a stream that the log no longer has, and advances next.
func (f *feeder) readFiles(ctx context.Context, in *matview.Input, p log.Partition, next *log.Offset, end log.Offset) error {
	start, err := f.view.Start(p)
	if *next = min(end, max(*next, start.Expired)); err != nil || *next == end {
		return err
	}
	t := in.Table
	end = min(end, *next+fileWindow)
	sql := fmt.Sprintf("SELECT _offset, _timestamp, %s FROM %s.%s WHERE _partition = %d AND _offset >= %d AND _offset < %d ORDER BY _offset",
		sqlquote.Idents(t.Schema().ColumnNames()), sqlquote.Ident(t.Namespace), sqlquote.Ident(t.Name), p.ID, *next, end)
	err = f.query(ctx, &catalog.StoredView{Query: sql, Owner: identity.Root.Name}, result.Rows(func(values []datum.Value) error {
		at := matview.Origin{Partition: p.ID, Offset: log.Offset(values[0].Int()), Timestamp: values[1].Int()}
		typed, err := assign(t.Schema().Columns, values[2:])
		if *next = at.Offset + 1; err != nil {
			return err
		}
		return f.add(ctx, in, in.Delta(at, datum.Values(typed)))
	}))
	*next = end
	return err
}

// decode replaces a key or value in the format of the schema registry by its JSON text.
func (f *feeder) decode(ctx context.Context, d *delta.Delta) error {
	const header = 5 // a zero byte and the ID of the schema
	for i, v := range d.Values {
		column := f.generation.Sources[d.Port].Columns[i]
		if !slices.Contains(f.generation.Decoded, column) || v.IsNull() || len(v.Str()) < header || v.Str()[0] != 0 || f.Decode == nil {
			continue
		}
		text, err := f.Decode(ctx, []byte(v.Str()))
		if err != nil && isTransient(err) {
			return err
		} else if err != nil {
			d.Values, d.Error = nil, f.inputs[d.Port].Table.Schema().Columns[column-1].Name+": "+problem.As(err).Message
			break
		}
		d.Values[i] = datum.BlobOf(text)
	}
	return nil
}

// isTransient reports whether an error is caused by the server rather than by a query or a row.
func isTransient(err error) bool {
	p := problem.As(err)
	if p == nil {
		return true
	}
	switch p.Code {
	case problem.Timeout, problem.Cancelled, problem.Overloaded, problem.NotReady, problem.ShuttingDown, problem.DiskFull, problem.VersionConflict:
		return true
	default:
		return false
	}
}
