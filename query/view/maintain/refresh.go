package maintain

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// Limits of a refresh, which keeps a digest of each row in memory.
const (
	maxRefreshRows = 1_000_000
	refreshTimeout = 10 * time.Minute
)

type digest [16]byte

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(sum[:])
}

// refresher runs the query of a view, and sends the rows that differ from the table.
type refresher struct {
	*round
	result.Rows
	output  matview.Output
	columns []row.Column // of the query
	diffs   bool         // false for a first result, which replaces all rows

	copies map[digest]uint32 // of each row; nil if the view has a primary key
	keys   map[digest]bool
	task   matview.Task
	count  int64 // of the deltas in task
}

func (r *round) refresh(ctx context.Context) error {
	g, c := r.generation, r.view.Catalog()
	f := &refresher{round: r, output: matview.NewOutput(r.table), diffs: r.status.Published > 0, keys: map[digest]bool{}}
	all := slices.Concat(r.table.Schema().Columns, g.Added)
	if f.columns = slices.DeleteFunc(all, func(c row.Column) bool { return c.Name == catalog.KeyColumn }); len(f.columns) < len(all) {
		f.copies = map[digest]uint32{}
	}
	f.task.Kind, f.Rows = matview.BeginRefresh, func(values []datum.Value) error { return f.row(ctx, values) }
	limited, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	v := c.RefreshedQuery(r.table, g)
	v.Query = parse.WholeNumbers(v.Query)
	err := r.query(limited, v, f)
	if err != nil && errors.Is(limited.Err(), context.DeadlineExceeded) {
		err = problem.New(problem.TooExpensive, "the refresh takes longer than %s", refreshTimeout)
	}
	switch {
	case err == nil:
		return f.finish(ctx)
	case isTransient(err):
		return err
	}
	message := matview.RefreshFailure(c.OwnerOf(r.table.Object()), problem.As(err).Message)
	if f.diffs {
		return r.propose(ctx, matview.Task{Kind: matview.Fail, Message: message})
	}
	return r.stop(ctx, message)
}

// End implements result.Sink.
func (f *refresher) End(s result.Summary) error {
	f.task.Rows, f.task.Position = s.RowCount, s.Position.String()
	return nil
}

// assign converts the values of a query to the types of columns.
func assign(columns []row.Column, values []datum.Value) (typed []datum.Value, err error) {
	typed = make([]datum.Value, len(values))
	for i := 0; i < len(values) && err == nil; i++ {
		c := columns[i]
		switch c.Type = c.Type.Plain(); {
		case c.Type.Kind == datum.Decimal && values[i].Kind() == datum.JSONB: // a long number
			typed[i], err = longValue(values[i], c.Type)
		case c.Type.Base().Kind == datum.Decimal && values[i].Kind() == c.Type.Kind: // it may be computed from long values
			typed[i], err = datum.CastAnyDigits(values[i], c.Type)
		default:
			typed[i], err = drafting.AssignColumn(c, values[i])
		}
	}
	return typed, err
}

// longValue converts a long number without its trailing zeros, which a view does not record.
func longValue(number datum.Value, t datum.Type) (datum.Value, error) {
	text, err := pgvalue.LongNumeric(number)
	if err != nil {
		return datum.Value{}, err
	}
	if !t.MayHaveDigits() {
		return datum.CastValue(datum.TextOf(text), t)
	}
	return datum.ParseOwn(pgvalue.TrimScale(text), t)
}

func (f *refresher) row(ctx context.Context, values []datum.Value) (err error) {
	if len(values) != len(f.columns) {
		return problem.New(problem.InvalidDefinition, "the query now returns %d columns instead of %d", len(values), len(f.columns))
	}
	if user := f.generation.UserColumn; user > 0 {
		values = slices.Concat(values[user:user+1], values[:user], values[user+1:])
	}
	d := delta.Delta{Weight: 1}
	if d.Values, err = assign(f.columns, values); err != nil {
		return err
	}
	if f.copies != nil {
		content := digestOf(d.Append(nil))
		d.ID = binary.BigEndian.AppendUint32(content[:], f.copies[content])
		f.copies[content]++
	}
	if d.ID, err = f.output.Key(d.ID, d.Values); err != nil {
		return err
	}
	p, key := matview.SplitKey(d.ID)
	if f.keys[digestOf(d.ID)] {
		return problem.New(problem.DuplicateKey, "the query returns the key %s more than once", row.FormatKey(f.table.Schema(), key))
	}
	if f.keys[digestOf(d.ID)] = true; len(f.keys) > maxRefreshRows {
		return problem.New(problem.OutOfRange, "the query returns more than %d rows, the limit for a view with refresh", maxRefreshRows)
	}
	if f.diffs {
		raw, err := f.output.AppendRow(nil, d.ID, d.Values)
		if stored, _ := f.view.Row(f.table, p, key); err != nil || bytes.Equal(stored.Raw, raw) {
			return err
		}
	}
	return f.add(ctx, d)
}

func (f *refresher) add(ctx context.Context, d delta.Delta) error {
	f.task.Deltas = d.Append(f.task.Deltas)
	if f.count++; len(f.task.Deltas) < taskBytes && f.count < f.generation.Budget {
		return nil
	}
	part := f.task
	part.More = true
	f.task.Kind, f.task.Deltas, f.count = matview.Refresh, nil, 0
	return f.propose(ctx, part)
}

// finish deletes the rows that the query has not returned, and publishes the result.
func (f *refresher) finish(ctx context.Context) error {
	for p := log.PartitionID(0); f.diffs && int(p) < f.table.Partitions; p++ {
		for stored, err := range f.view.Scan(f.table, p, storage.Range{}) {
			if key := matview.JoinKey(p, stored.Key); err == nil && !f.keys[digestOf(key)] {
				err = f.add(ctx, delta.Delta{ID: key, Weight: -1})
			}
			if err != nil {
				return err
			}
		}
	}
	return f.propose(ctx, f.task)
}
