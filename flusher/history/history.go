package history

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// History reads all changes of a table: it implements verify.History over the Parquet files
// that a view's manifests name and the log.
//
// Where both have a change, it yields the log's, after comparing the two: so reading a History also
// proves that each flushed change is in exactly one file and unchanged there. What the log no
// longer has it takes from Parquet alone: New is then encoded in the schema version of the file,
// Old is the New of the change before, Index and Batch are 0.
type History struct {
	view  *materializer.View
	log   host.LogReader
	files *fileset.Reader

	prefersLog bool
}

// New returns the history as of v, which must stay open. It is not safe for concurrent use.
func New(v *materializer.View, l host.LogReader, s objstore.Store) *History {
	return &History{view: v, log: l, files: fileset.NewReader(s, nil)}
}

// PreferLog makes h yield the change of the log instead of an error at a Contradiction. It returns h.
func (h *History) PreferLog() *History {
	h.prefersLog = true
	return h
}

// Changes yields the changes before until of a partition in order, from offset 0 or from what has
// expired of a stream on. An error, which names the file or offset, ends it.
func (h *History) Changes(ctx context.Context, t *catalog.Table, p log.PartitionID, until log.Offset) iter.Seq2[row.Change, error] {
	return func(yield func(row.Change, error) bool) {
		m, err := manifest.Read(h.view, t)
		if err != nil {
			yield(row.Change{}, err)
			return
		}
		if err := h.Walk(ctx, t, m, p, until, func(c row.Change) bool { return yield(c, nil) }); err != nil {
			yield(row.Change{}, fmt.Errorf("history of %s, partition %d: %w", t.QualifiedName(), p, err))
		}
	}
}

// Removed implements verify.History.
func (h *History) Removed(t *catalog.Table, p log.PartitionID) (func(log.Offset) bool, error) {
	removed, err := manifest.ReadRemoved(h.view, t.ID)
	return func(at log.Offset) bool { return removed.Contains(p, at) }, err
}

// reader is one iteration of Changes.
type reader struct {
	history   *History
	ctx       context.Context // of the iteration
	table     *catalog.Table
	partition log.Partition
	manifest  *manifest.Manifest

	next    log.Offset // due
	records []log.Record
	old     map[log.Offset][]byte // rows read from Parquet that a later change there replaces
}

// Walk is like Changes for the files of a given manifest.
func (h *History) Walk(ctx context.Context, t *catalog.Table, m *manifest.Manifest, p log.PartitionID, until log.Offset, yield func(row.Change) bool) error {
	r := &reader{history: h, ctx: ctx, table: t, partition: log.Partition{Table: t.ID, ID: p}, manifest: m}
	r.old = map[log.Offset][]byte{}
	flushed := min(m.Flushed[p], until)
	kept, err := h.view.Start(r.partition)
	if err != nil {
		return err
	}
	r.moveTo(max(kept.Expired, t.FirstOffset))
	start := h.log.Start(r.partition)
	for row, err := range h.files.Rows(t, m.Runs(), p) {
		if err != nil {
			return err
		}
		if row.Offset >= flushed {
			break
		}
		// A row precedes Expired if later records were discarded on a full disk.
		if row.Offset < kept.Expired || m.Removed.Contains(p, row.Offset) {
			continue
		}
		c, err := r.flushed(&row, row.Offset >= start)
		if err != nil {
			return err
		}
		r.moveTo(r.next + 1)
		if !yield(c) {
			return nil
		}
	}
	if r.next < flushed {
		return fmt.Errorf("offset %d is in no data file", r.next)
	}
	for r.next < until {
		c, err := r.logged()
		if err != nil {
			return err
		}
		r.next++
		if !yield(c) {
			return nil
		}
	}
	return nil
}

// moveTo makes the first change from at on due that is not removed.
func (r *reader) moveTo(at log.Offset) {
	for r.manifest.Removed.Contains(r.partition.ID, at) {
		at++
	}
	r.next = at
}

// flushed returns the change in a row.
func (r *reader) flushed(rw *fileset.Row, inLog bool) (row.Change, error) {
	switch {
	case rw.Offset < r.next:
		return row.Change{}, fmt.Errorf("offset %d is in two data files or twice in %s", rw.Offset, rw.File.Path)
	case rw.Offset > r.next:
		return row.Change{}, fmt.Errorf("offset %d is in no data file: %s goes on with %d", r.next, rw.File.Path, rw.Offset)
	case !inLog:
		return r.fromParquet(rw)
	}
	c, err := r.logged()
	if err != nil || r.history.prefersLog && rw.Meta != fileset.MetaOf(&c) {
		return c, err
	}
	if err := compare(rw, r.table, &c); err != nil {
		return c, fmt.Errorf("offset %d in %s: %w", rw.Offset, rw.File.Path, err)
	}
	return c, nil
}

// logged returns the change at next from the log.
func (r *reader) logged() (row.Change, error) {
	if err := r.ctx.Err(); err != nil {
		return row.Change{}, err
	}
	for len(r.records) > 0 && r.records[0].Offset < r.next {
		r.records = r.records[1:]
	}
	if len(r.records) == 0 {
		var err error
		if r.records, err = r.history.log.Read(r.partition, r.next, host.ChunkBytes); err != nil {
			return row.Change{}, fmt.Errorf("read log from offset %d: %w", r.next, err)
		}
	}
	if len(r.records) == 0 || r.records[0].Offset != r.next {
		return row.Change{}, fmt.Errorf("offset %d is not in the log", r.next)
	}
	return row.DecodeChange(r.records[0])
}

// fromParquet builds a change from its row alone.
func (r *reader) fromParquet(rw *fileset.Row) (c row.Change, err error) {
	s := rw.Schema
	c = row.Change{
		Op: rw.Op, Partition: r.partition, Offset: rw.Offset, Timestamp: rw.Timestamp, Schema: s.Version, OldSchema: s.Version,
		Previous: rw.Previous, HasPrevious: rw.HasPrevious,
	}
	if c.Key, err = row.AppendKey(nil, s, rw.Values); err != nil {
		return c, fmt.Errorf("encode key at offset %d: %w", rw.Offset, err)
	}
	if rw.HasPrevious {
		c.Old = r.old[rw.Previous]
		delete(r.old, rw.Previous)
	}
	if rw.Op == row.Deleted {
		return c, nil
	}
	if c.New, err = row.Encode(nil, s, rw.Values); err != nil {
		return c, fmt.Errorf("encode row at offset %d: %w", rw.Offset, err)
	}
	if r.manifest.Superseded.Contains(r.partition.ID, rw.Offset) {
		r.old[rw.Offset] = c.New
	}
	return c, nil
}

// compare reports how the row differs from the change that it should hold.
func compare(r *fileset.Row, t *catalog.Table, c *row.Change) error {
	if want := fileset.MetaOf(c); r.Meta != want {
		return fmt.Errorf("it holds %+v, the log %+v", r.Meta, want)
	}
	rw, err := t.DecodeRow(fileset.ImageOf(c))
	if err != nil {
		return err
	}
	for i, column := range t.Schema().Columns {
		place := r.Schema.ColumnByID(column.ID)
		if place < 0 || c.Op == row.Deleted && !slices.Contains(r.Schema.Key, place) {
			continue
		}
		got := r.Values[place]
		if !r.Schema.Columns[place].Type.Equal(column.Type) && !got.IsNull() {
			got = row.Widen(got, row.Casts(t.Versions[r.Schema.Version-1:], column.ID))
		}
		if want := rw.Column(i); datum.Compare(got, want) != 0 {
			return fmt.Errorf("column %q is %s, in the log %s", column.Name, got, want)
		}
	}
	return nil
}
