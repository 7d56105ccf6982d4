package fileset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// Writer writes the files of one run. It collects rows in batches, which encoders turn into Parquet on
// other cores. Its memory does not depend on the number of rows. Partitions are added one at a time.
type Writer struct {
	sharder
	store  objstore.Store
	folder string
	shards map[string]*file

	// by number of the group, nil before the first row; in order of appearance if each shard has
	// its own
	files []*file

	encoders []*encoder
	free     chan *batch
	read     int64 // bytes of the log that rows have come from
	group    *errgroup.Group

	// of the encoders; kept for add, which must not wait for one that has failed
	ctx context.Context
}

// file is that of one shard, or of several. The Writer owns shards, batch and the offsets, the
// encoder the rest.
type file struct {
	shards    []string
	encoder   *encoder
	batch     *batch
	offsets   map[log.PartitionID]*manifest.Range
	partition log.PartitionID
	current   *manifest.Range // offsets[partition]

	object  objstore.Object
	writer  *datafile.Writer
	sum     hash.Hash
	bytes   int64
	path    string
	created bool // committed to the store
}

// batch is rows of one file, in the memory of the chunks of the log that they were read from.
type batch struct {
	file  *file
	start int64 // Writer.read at the first row
	metas []datafile.Meta
	rows  []row.Row
}

// batchRows is the most rows of a batch. There is one for each file at a time, besides a few under
// way.
const batchRows = 256

// queued is how many batches may wait for an encoder, so that the Writer goes on for the others
// while one is busy.
const queued = 16

// batchReach is over how many bytes of the log a batch collects rows: those of a rare shard must
// not keep more in memory.
const batchReach = 16 << 20

// Of a job's memory a quarter goes to the pages that are being filled, which take at least minPage
// each, the rest to encoded row groups.
const (
	minPage = 4 << 10
	maxPage = 128 << 10
)

// NewWriter returns a Writer of files in a folder. The caller must call Finish.
func (p *Plan) NewWriter(ctx context.Context, store objstore.Store, folder string) *Writer {
	most := p.groups.files(p.strategy.ShardCount())
	pages := int64(most * (len(p.table.Schema().Columns) + 5))
	options := datafile.WriterOptions{PageBytes: int(min(max(p.options.Memory/4/pages, minPage), maxPage))}
	w := &Writer{sharder: sharder{plan: p}, store: store, folder: folder, shards: map[string]*file{}}
	n := min(runtime.GOMAXPROCS(0), 4, most)
	w.free = make(chan *batch, (queued+2)*n)
	w.group, w.ctx = errgroup.WithContext(ctx)
	for range n {
		e := &encoder{set: w, in: make(chan *batch, queued), options: options, memory: p.options.Memory * 3 / 4 / int64(n), columns: p.layout.NewBatch()}
		w.encoders = append(w.encoders, e)
		w.group.Go(e.run)
	}
	return w
}

// add puts one row into the file of a shard. It keeps row.
func (w *Writer) add(key string, m datafile.Meta, row row.Row) error {
	f := w.shards[key]
	if f == nil {
		var err error
		if f, err = w.open(key); err != nil {
			return err
		}
	}
	if f.batch == nil {
		f.batch = w.newBatch(f)
	}
	f.batch.metas = append(f.batch.metas, m)
	f.batch.rows = append(f.batch.rows, row)
	f.note(m.Partition, m.Offset)
	if len(f.batch.rows) >= batchRows {
		return w.send(f)
	}
	return nil
}

// nextChunk tells that the rows to come are of another chunk of the log, of so many bytes.
func (w *Writer) nextChunk(bytes int64) error {
	w.read += bytes
	for _, f := range w.files {
		if f != nil && f.batch != nil && w.read-f.batch.start >= batchReach {
			if err := w.send(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// note keeps the range of offsets. Partitions come one after the other.
func (f *file) note(p log.PartitionID, o log.Offset) {
	if f.current == nil || f.partition != p {
		f.current, f.partition = &manifest.Range{First: o}, p
		f.offsets[p] = f.current
	}
	f.current.Last = o
}

// ranges returns the ranges of offsets that the file holds.
func (f *file) ranges() map[log.PartitionID]manifest.Range {
	ranges := make(map[log.PartitionID]manifest.Range, len(f.offsets))
	for p, r := range f.offsets {
		ranges[p] = *r
	}
	return ranges
}

// open finds the file of a shard that appears for the first time.
func (w *Writer) open(key string) (*file, error) {
	if err := shard.CheckKey(key); err != nil {
		return nil, err
	}
	if n := w.plan.strategy.ShardCount(); len(w.shards) >= n {
		return nil, fmt.Errorf("sharding strategy %q named more than its %d shards: %q", w.plan.sharding, n, key)
	}
	key = strings.Clone(key)
	number, name := len(w.files), key
	if d := &w.plan.groups; !d.alone {
		number = d.file(key)
		name = strconv.Itoa(number)
	}
	for number >= len(w.files) {
		w.files = append(w.files, nil)
	}
	f := w.files[number]
	if f == nil {
		f = &file{encoder: w.encoders[number%len(w.encoders)], offsets: map[log.PartitionID]*manifest.Range{}}
		f.path = w.folder + "/" + name + ".parquet"
		w.files[number] = f
	}
	f.shards = append(f.shards, key)
	w.shards[key] = f
	return f, nil
}

// shard names what the file holds: a shard, or the first and the last of several.
func (f *file) shard() string {
	first, last := slices.Min(f.shards), slices.Max(f.shards)
	if first == last {
		return first
	}
	return first + ".." + last
}

func (w *Writer) newBatch(f *file) *batch {
	select {
	case b := <-w.free:
		b.file, b.start, b.metas, b.rows = f, w.read, b.metas[:0], b.rows[:0]
		return b
	default:
		return &batch{file: f, start: w.read}
	}
}

// send hands the file's batch to its encoder.
func (w *Writer) send(f *file) error {
	select {
	case f.encoder.in <- f.batch:
		f.batch = nil
		return nil
	case <-w.ctx.Done():
		return context.Cause(w.ctx)
	}
}

// Finish completes the files and returns them in the store, durable. If err, or an error of its
// own, says that the flush has failed, it removes them all and returns that error.
func (w *Writer) Finish(flush int64, err error) ([]manifest.File, error) {
	w.files = slices.DeleteFunc(w.files, func(f *file) bool { return f == nil })
	for _, f := range w.files {
		if err == nil && f.batch != nil {
			err = w.send(f)
		}
	}
	for _, e := range w.encoders {
		e.giveUp = err != nil
		close(e.in)
	}
	if err = cmp.Or(err, w.group.Wait()); err != nil {
		return nil, errors.Join(err, w.discard())
	}
	files := make([]manifest.File, 0, len(w.files))
	for _, f := range w.files {
		files = append(files, manifest.File{
			Path: f.path, Shard: f.shard(), Strategy: w.plan.sharding, Flush: flush, Schema: w.plan.table.Schema().Version,
			Rows: f.writer.Rows(), Bytes: f.bytes, Checksum: f.sum.Sum(nil), Offsets: f.ranges(),
		})
	}
	return files, nil
}

func (w *Writer) discard() error {
	var errs []error
	for _, f := range w.files {
		if f.object != nil {
			errs = append(errs, f.object.Abort())
		}
		if f.created {
			errs = append(errs, w.store.Delete(f.path))
		}
	}
	return errors.Join(errs...)
}

// encoder writes the files of its shards.
type encoder struct {
	set     *Writer
	in      chan *batch
	options datafile.WriterOptions
	memory  int64
	files   []*file
	columns *datafile.Batch
	giveUp  bool // set before in is closed: do not complete the files
}

func (e *encoder) run() error {
	for b := range e.in {
		if err := e.write(b); err != nil {
			return err
		}
	}
	if e.giveUp {
		return nil
	}
	for _, f := range e.files {
		if err := f.writer.Close(); err != nil {
			return fmt.Errorf("write %s: %w", f.path, err)
		}
	}
	return e.commit()
}

// commitsAtOnce is how many files an encoder syncs at the same time: the disk takes them together.
const commitsAtOnce = 8

func (e *encoder) commit() error {
	var group errgroup.Group
	group.SetLimit(commitsAtOnce)
	for _, f := range e.files {
		if e.set.ctx.Err() != nil {
			break
		}
		f.created = true
		group.Go(f.object.Commit)
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return context.Cause(e.set.ctx)
}

func (e *encoder) write(b *batch) error {
	f := b.file
	e.columns.Append(b.metas, b.rows)
	defer e.columns.Reset()
	if f.writer == nil {
		if err := e.create(f); err != nil {
			return err
		}
	}
	if err := f.writer.Write(e.columns); err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	clear(b.rows) // so that the memory of the log is freed
	select {
	case e.set.free <- b:
	default:
	}
	return e.bound()
}

func (e *encoder) create(f *file) error {
	object, err := e.set.store.Create(f.path)
	if err != nil {
		return err
	}
	f.object, f.sum = object, sha256.New()
	f.writer = datafile.NewWriter(e.set.plan.layout, f, e.options)
	e.files = append(e.files, f)
	return nil
}

// Write takes the bytes of the file on their way to the store.
func (f *file) Write(p []byte) (int, error) {
	n, err := f.object.Write(p)
	f.sum.Write(p[:n])
	f.bytes += int64(n)
	return n, err
}

// bound ends the largest row groups while the encoder's files hold more than its share of memory.
func (e *encoder) bound() error {
	for {
		var largest *file
		sum := int64(0)
		for _, f := range e.files {
			sum += f.writer.Buffered()
			if largest == nil || f.writer.Buffered() > largest.writer.Buffered() {
				largest = f
			}
		}
		if sum <= e.memory || largest == nil || largest.writer.Buffered() == 0 {
			return nil
		}
		if err := largest.writer.Shrink(); err != nil {
			return fmt.Errorf("write %s: %w", largest.path, err)
		}
	}
}
