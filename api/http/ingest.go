package http

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/api/ingest/rowjson"
	"kalamlog.dev/kalam/internal/charset"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/tabular"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// A chunk is the part of the input that one batch carries: as many rows as fit both limits. Chunk
// boundaries depend only on the bytes of the input, never on timing, so a retried request is split
// in the same way.
const (
	ChunkRows  = 1000
	chunkBytes = 1 << 20 // bytes of JSON; a larger row forms its own chunk
)

// poolThreshold is the number of rows at which a chunk switches to a pooled mutationBuffer.
const poolThreshold = 64

// mutationBuffer holds the mutations of a chunk. Mutations take more memory than small rows do, so
// buffers are pooled.
type mutationBuffer [ChunkRows]materializer.Mutation

var mutationBuffers = sync.Pool{New: func() any { return new(mutationBuffer) }}

// Limits of an atomic input. It is written as one chunk, which must fit in one log entry.
const (
	AtomicRows  = 100_000
	atomicBytes = 15 << 20 // applies to both the JSON and the stored rows
)

// Loader writes the rows of one input in order, one chunk at a time. Each chunk is applied
// atomically. The next chunk is decoded while the current one commits, but is proposed only after
// the current one is applied, so a failed load always leaves a prefix of its rows.
//
// The caller sets the exported fields, except for Result, and then calls either Run or Prepare
// once. A Loader is not safe for concurrent use.
type Loader struct {
	Rows    tabular.Reader
	CSV     *tabular.CSV // behind rows; nil for other formats
	Drafter *rowjson.Drafter
	Write   func(ctx context.Context, b *materializer.Batch) (materializer.WriteReceipt, error) // does not keep b
	Key     string                                                                              // idempotency key of the body; chunk n has key/n
	Scope   string                                                                              // of key
	Caller  string
	Atomic  bool         // the body is one chunk or is refused
	Order   *orderTicket // of the body among the writes of a connection; nil: it needs no order

	Rejects *Rejects       // what takes the bad rows; nil: the body ends at the first
	readErr *problem.Error // why the current row cannot be read

	digest     *xxhash.Digest // of everything before and in the current chunk; nil without a key
	chunkCount int            // chunks so far
	pending    chan outcome   // of the chunk being committed, nil if none
	last       outcome        // the last chunk, once it is committed
	failed     *chunk         // the chunk whose write has failed, or nil
	Result     Result
}

// chunk is a part of the input that is being drafted or written.
type chunk struct {
	batch       *materializer.Batch
	first       int64  // number of its first row in the input, from 1
	conditional []bool // which rows have a precondition; nil if none has
	size        int
	buffer      *mutationBuffer // backs batch.Mutations; nil if there are few

	digest xxhash.Digest // hash of the input through this chunk, if there is an idempotency key
	last   bool          // this chunk ends the input; set only if there is an idempotency key

	rejected map[int]bool // rows that were diverted to the rejects table
	texts    [][]byte     // the text of each row, if there is a rejects table
}

// release returns the buffer of c to the pool. The mutations of c must not be used afterwards.
func (c *chunk) release() {
	if c.buffer != nil {
		clear(c.buffer[:])
		mutationBuffers.Put(c.buffer)
		c.buffer, c.batch = nil, nil
	}
}

// outcome is the result of writing a chunk.
type outcome struct {
	chunk   *chunk
	receipt materializer.WriteReceipt
	err     error
}

// Run writes the whole input. On return, with or without an error, Result describes the stored rows
// and no write that Run started is still running.
func (in *Loader) Run(ctx context.Context) error {
	err := in.writeChunks(ctx)
	if in.CSV != nil {
		in.Result.Warnings = append(in.Result.Warnings, in.CSV.Warnings()...)
	}
	return errors.Join(in.finishChunk(), err)
}

func (in *Loader) writeChunks(ctx context.Context) error {
	if in.Key != "" {
		in.digest = xxhash.New()
	}
	row, err := in.nextRow()
	for err == nil {
		var c *chunk
		c, row, err = in.nextChunk(row)
		if c == nil {
			return err
		}
		if failed := in.finishChunk(); failed != nil {
			return failed
		}
		in.propose(ctx, c, err != nil)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// nextChunk drafts rows into a chunk, starting with raw, until the chunk is full or the input ends
// (io.EOF). It also returns the first row of the next chunk. If the input fails in the middle of a
// chunk, no chunk is returned.
func (in *Loader) nextChunk(row []byte) (*chunk, []byte, error) {
	c := &chunk{batch: &materializer.Batch{Caller: in.Caller}, first: in.Rows.Rows()}
	if in.Rejects != nil {
		c.rejected = make(map[int]bool)
	}
	var err error
	for err == nil && in.fits(c, row) {
		if failed := in.draft(c, row); failed != nil {
			if legacy := charset.CheckUTF8(row); legacy != nil {
				failed = legacy
			}
			return nil, nil, inRow(in.Rows.Rows(), failed)
		}
		in.hashRow(row)
		row, err = in.nextRow()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	if in.Atomic && err == nil {
		return nil, nil, notAtomic()
	}
	if in.Key != "" {
		c.digest, c.last = *in.digest, err != nil
		c.batch.IdempotencyKey = ChunkKey(in.Key, in.chunkCount, in.Scope)
		c.batch.Fingerprint = in.chunkFingerprint(c, in.Drafter.Table.ID)
	}
	in.chunkCount++
	return c, row, err
}

// fits reports whether c has room for another row.
func (in *Loader) fits(c *chunk, row []byte) bool {
	rows, bytes := ChunkRows, chunkBytes
	if in.Atomic {
		rows, bytes = AtomicRows, atomicBytes
	}
	return len(c.batch.Mutations) < rows && (c.size == 0 || c.size+len(row) <= bytes)
}

func notAtomic() *problem.Error {
	return problem.New(problem.NotAtomic, "the body is too large to be written all or nothing: at most %d rows and %d MiB are", AtomicRows, atomicBytes>>20).
		WithHint("send less, or leave out atomic=true: the body is then written in several steps")
}

func (in *Loader) draft(c *chunk, row []byte) error {
	if in.Rejects != nil {
		c.texts = append(c.texts, bytes.Clone(row))
	}
	if in.readErr != nil {
		return in.reject(c, row, in.readErr)
	}
	m, conditional, err := in.Drafter.Draft(row)
	if p := problem.As(err); p != nil && in.Rejects != nil {
		return in.reject(c, row, p)
	}
	if err != nil {
		return err
	}
	if len(c.batch.Mutations) == 1 && in.Drafter.Cond.Given() {
		return problem.New(problem.BadRequest, "If-Match and If-None-Match are for a body of one row").
			WithHint("give each row its %s", rowjson.VersionMember)
	}
	for _, warning := range in.Drafter.Warnings() {
		in.Result.Warnings = append(in.Result.Warnings, tabular.RowPrefix(in.Rows.Rows())+warning)
	}
	in.add(c, m, conditional, len(row))
	return nil
}

// add appends a mutation to a chunk. size is the length of its row in the input.
func (in *Loader) add(c *chunk, m materializer.Mutation, conditional bool, size int) {
	if conditional && c.conditional == nil {
		c.conditional = make([]bool, len(c.batch.Mutations), len(c.batch.Mutations)+1)
	}
	if c.conditional != nil {
		c.conditional = append(c.conditional, conditional)
	}
	if n := len(c.batch.Mutations); n == poolThreshold && !in.Atomic { // many more rows usually follow
		c.buffer, _ = mutationBuffers.Get().(*mutationBuffer)
		c.batch.Mutations = append(c.buffer[:0], c.batch.Mutations...)
	}
	c.batch.Mutations = append(c.batch.Mutations, m)
	c.size += size
	if in.Atomic {
		c.size += max(0, len(m.Key)+len(m.Row)-size)
	}
}

// hashRow adds a row to the fingerprint that is stored with the idempotency key.
func (in *Loader) hashRow(row []byte) {
	if in.Key == "" {
		return
	}
	var size [8]byte
	binary.LittleEndian.PutUint64(size[:], uint64(len(row)))
	_, _ = in.digest.Write(size[:])
	_, _ = in.digest.Write(row)
}

// chunkFingerprint returns the fingerprint of writing the input, through the end of c, to table.
// The same first chunk followed by different data is a different request.
func (in *Loader) chunkFingerprint(c *chunk, table log.TableID) uint64 {
	d := c.digest
	_, _ = d.WriteString(in.Drafter.Request(table))
	if c.last {
		_, _ = d.Write([]byte{1})
	}
	return d.Sum64()
}

// propose starts writing c, and finishChunk waits for the result. The last chunk of the input is
// written synchronously.
func (in *Loader) propose(ctx context.Context, c *chunk, last bool) {
	c.batch.Propose = in.Order.ProposeOptions(last)
	if last {
		receipt, err := in.commit(ctx, c)
		in.last = outcome{c, receipt, err}
		return
	}
	pending := make(chan outcome, 1)
	in.pending = pending
	go func() {
		receipt, err := in.commit(ctx, c)
		pending <- outcome{c, receipt, err}
	}()
}

// finishChunk waits for the chunk that is being committed and adds it to Result.
func (in *Loader) finishChunk() error {
	w := in.last
	if in.pending != nil {
		w = <-in.pending
	} else if w.chunk == nil {
		return nil
	}
	in.pending, in.last = nil, outcome{}
	if w.err != nil {
		in.Result.Unknown = problem.Is(w.err, problem.Timeout) || problem.As(w.err) == nil
		in.failed = w.chunk
		return in.chunkError(w)
	}
	in.Result.add(w)
	w.chunk.release()
	return nil
}

// chunkError adds the number of the offending row to the error of a chunk. If that row has a
// precondition, a missing or duplicate key is reported as a version conflict.
func (in *Loader) chunkError(w outcome) error {
	p := problem.As(w.err)
	if p == nil {
		return w.err
	}
	if in.Atomic && p.Code == problem.BodyTooLarge {
		return notAtomic().Because(p)
	}
	var r *materializer.Refusal
	if p.Conflict == nil || !errors.As(w.err, &r) {
		return w.err
	}
	q := *p
	conflict := *p.Conflict
	conflict.Row = w.chunk.first + int64(r.Mutation)
	q.Conflict = &conflict
	if r.Mutation < len(w.chunk.conditional) && w.chunk.conditional[r.Mutation] {
		q.Code, q.Hint = problem.VersionConflict, "read the row again and decide anew"
	}
	return &q
}

// inRow prefixes an error with the number of the row, from 1, that caused it.
func inRow(row int64, err error) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	q := *p
	q.Message = tabular.RowPrefix(row) + p.Message
	return &q
}
