package duck

import (
	"container/list"
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// A batch covers at most batchOffsets changes, and few more than batchBytes of the log.
const (
	batchOffsets = 20480
	batchBytes   = 16 << 20
)

// batch has the rows of consecutive changes of a partition as vectors of DuckDB's. A column is read
// from the log when a query first needs it, and may be dropped at any time.
type batch struct {
	log       Log
	table     *catalog.Table // in whose newest schema the rows are read
	partition log.Partition
	from, end log.Offset
	rows      int     // changes other than deletes
	replaced  offsets // by these changes
	holders   int     // lists and the read-ahead cache; guarded by batches.mu

	reading sync.Mutex // held while columns are read from the log

	// These are guarded by batches.mu.
	columns []column      // in the order of batchColumns
	bytes   int64         // of the columns
	pins    int           // scans that use the columns
	recent  *list.Element // in batches.recent, nil if no column is in memory
	used    int           // tick of batches at which that was
}

// readBatch reads the changes of a partition from an offset on, up to end or as many as a batch
// takes.
func readBatch(ctx context.Context, l Log, t *catalog.Table, p log.Partition, from, end log.Offset, columns []int) (*batch, error) {
	b := &batch{
		log: l, table: t, partition: p, from: from, end: end, replaced: offsets{},
		columns: make([]column, len(tailTypes(t.Schema()))),
	}
	f, err := b.scan(ctx, columns, b.replaced)
	if err != nil {
		return nil, err
	}
	b.rows = f.total
	b.keep(columns, f)
	return b, nil
}

// read reads columns of the batch from the log.
func (b *batch) read(columns []int) (*filler, error) {
	return b.scan(context.Background(), columns, nil)
}

// scan reads columns of the batch. For a new batch it also adds to replaced the offsets that its
// changes have replaced, and moves b.end if there is more than a batch takes.
func (b *batch) scan(ctx context.Context, columns []int, replaced offsets) (*filler, error) {
	f := newFiller(b.table, b.partition, columns)
	size := 0
	err := eachRecords(ctx, b.log, b.partition, b.from, b.end, func(records []log.Record) (bool, error) {
		for i := range records {
			size += len(records[i].Data)
		}
		full := replaced != nil && size > batchBytes
		if full {
			b.end = records[len(records)-1].Offset + 1
		}
		return !full, f.add(records, replaced)
	})
	if err != nil {
		f.drop()
		return nil, err
	}
	f.finish()
	return f, nil
}

// keep adds the columns that f has filled.
func (b *batch) keep(columns []int, f *filler) {
	for i, c := range columns {
		b.columns[c] = f.columns[i].column
		b.bytes += b.columns[c].bytes
	}
}

// drop frees the batch's columns.
func (b *batch) drop() {
	for i := range b.columns {
		b.columns[i].drop()
	}
	b.bytes = 0
}
