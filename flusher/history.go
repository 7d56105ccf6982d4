package flusher

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// HistoryLog is what a History reads of the log.
type HistoryLog interface {
	// Read returns records of p from offset on, about maxBytes of them but at least one, none at
	// the end.
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
	// Start returns the first offset that the log still has of p.
	Start(p log.Partition) log.Offset
}

// History reads all changes of a table: it implements materializer.History over the Parquet files
// that a view's manifests name and the log.
//
// Where both have a change, it yields the log's, after comparing the two: so reading a History also
// proves that each flushed change is in exactly one file and unchanged there. What the log no
// longer has it takes from Parquet alone: New is then encoded in the schema version of the file,
// Old is the New of the change before, Index and Batch are 0.
type History struct {
	skip func(log.PartitionID, log.Offset) bool // see datafile.Reader.Skip

	view    *materializer.View
	log     HistoryLog
	store   objstore.Store
	checked map[string]bool // files whose checksum was compared
}

// NewHistory returns the history as of v, which must stay open. It is not safe for concurrent use.
func NewHistory(v *materializer.View, l HistoryLog, s objstore.Store) *History {
	return &History{view: v, log: l, store: s, checked: map[string]bool{}}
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
		r := &historyReader{history: h, ctx: ctx, table: t, partition: log.Partition{Table: t.ID, ID: p}, manifest: m}
		if err := r.read(until, func(c row.Change) bool { return yield(c, nil) }); err != nil {
			yield(row.Change{}, fmt.Errorf("history of %s, partition %d: %w", t.QualifiedName(), p, err))
		}
	}
}

// Removed implements materializer.History.
func (h *History) Removed(t *catalog.Table, p log.PartitionID) (func(log.Offset) bool, error) {
	removed, err := manifest.ReadRemoved(h.view, t.ID)
	return func(at log.Offset) bool { return removed.Contains(p, at) }, err
}

// historyReader is one iteration of Changes.
type historyReader struct {
	history   *History
	ctx       context.Context // of the iteration
	table     *catalog.Table
	partition log.Partition
	manifest  *manifest.Manifest

	next    log.Offset // due
	records []log.Record
	old     map[log.Offset][]byte // rows read from Parquet that a later change there replaces
}

func (r *historyReader) read(until log.Offset, yield func(row.Change) bool) error {
	r.old = map[log.Offset][]byte{}
	flushed := min(r.manifest.Flushed[r.partition.ID], until)
	kept, err := r.history.view.Start(r.partition)
	if err != nil {
		return err
	}
	r.moveTo(kept.Expired)
	start := r.history.log.Start(r.partition)
	for row, err := range r.history.rows(r.table, r.manifest.Runs(), r.partition.ID) {
		if err != nil {
			return err
		}
		if row.Offset >= flushed {
			break
		}
		// A row precedes Expired if later records were discarded on a full disk.
		if row.Offset < kept.Expired || r.manifest.Removed.Contains(r.partition.ID, row.Offset) {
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
func (r *historyReader) moveTo(at log.Offset) {
	for r.manifest.Removed.Contains(r.partition.ID, at) {
		at++
	}
	r.next = at
}

// flushed returns the change in a row.
func (r *historyReader) flushed(rw *flushedRow, inLog bool) (row.Change, error) {
	switch {
	case rw.Offset < r.next:
		return row.Change{}, fmt.Errorf("offset %d is in two data files or twice in %s", rw.Offset, rw.file.Path)
	case rw.Offset > r.next:
		return row.Change{}, fmt.Errorf("offset %d is in no data file: %s goes on with %d", r.next, rw.file.Path, rw.Offset)
	case !inLog:
		return r.fromParquet(rw)
	}
	c, err := r.logged()
	if err != nil {
		return c, err
	}
	if err := rw.compare(r.table, &c); err != nil {
		return c, fmt.Errorf("offset %d in %s: %w", rw.Offset, rw.file.Path, err)
	}
	return c, nil
}

// logged returns the change at next from the log.
func (r *historyReader) logged() (row.Change, error) {
	if err := r.ctx.Err(); err != nil {
		return row.Change{}, err
	}
	for len(r.records) > 0 && r.records[0].Offset < r.next {
		r.records = r.records[1:]
	}
	if len(r.records) == 0 {
		var err error
		if r.records, err = r.history.log.Read(r.partition, r.next, chunkBytes); err != nil {
			return row.Change{}, fmt.Errorf("read log from offset %d: %w", r.next, err)
		}
	}
	if len(r.records) == 0 || r.records[0].Offset != r.next {
		return row.Change{}, fmt.Errorf("offset %d is not in the log", r.next)
	}
	return row.DecodeChange(r.records[0])
}

// fromParquet builds a change from its row alone.
func (r *historyReader) fromParquet(rw *flushedRow) (c row.Change, err error) {
	s := rw.schema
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

// flushedRow is a row of a data file.
type flushedRow struct {
	datafile.Row
	file   *manifest.File
	schema *row.Schema
}

// compare reports how the row differs from the change that it should hold.
func (r *flushedRow) compare(t *catalog.Table, c *row.Change) error {
	if want := metaOf(c); r.Meta != want {
		return fmt.Errorf("it holds %+v, the log %+v", r.Meta, want)
	}
	raw := c.New
	if c.Op == row.Deleted {
		raw = c.Old
	}
	rw, err := t.DecodeRow(raw)
	if err != nil {
		return err
	}
	for i, column := range t.Schema().Columns {
		place := r.schemaPlace(column.ID)
		if place < 0 || c.Op == row.Deleted && !slices.Contains(r.schema.Key, place) {
			continue
		}
		got := r.Values[place]
		if !r.schema.Columns[place].Type.Equal(column.Type) && !got.IsNull() {
			got = row.Widen(got, row.Casts(t.Versions[r.schema.Version-1:], column.ID))
		}
		if want := rw.Column(i); datum.Compare(got, want) != 0 {
			return fmt.Errorf("column %q is %s, in the log %s", column.Name, got, want)
		}
	}
	return nil
}

func (r *flushedRow) schemaPlace(id uint32) int {
	for i := range r.schema.Columns {
		if r.schema.Columns[i].ID == id {
			return i
		}
	}
	return -1
}

// open opens a data file, after comparing its checksum the first time.
func (h *History) open(f *manifest.File) (objstore.Reader, error) {
	o, err := h.store.Open(f.Path)
	if err != nil {
		return nil, err
	}
	if h.checked[f.Path] {
		return o, nil
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, io.NewSectionReader(o, 0, o.Size())); err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path, errors.Join(err, o.Close()))
	}
	if !bytes.Equal(sum.Sum(nil), f.Checksum) {
		objstore.Distrust(o)
		damaged := problem.New(problem.Internal, "%s is damaged: its checksum is not the manifest's", f.Path).WithHint(manifest.RepairHint)
		return nil, errors.Join(damaged, o.Close())
	}
	h.checked[f.Path] = true
	return o, nil
}
