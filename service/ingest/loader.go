package ingest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Loader writes the rows of one input in order, one chunk at a time. Each chunk is applied
// atomically. The next chunk is decoded while the current one commits, but is proposed only after
// the current one is applied, so a failed load always leaves a prefix of its rows.
//
// The caller sets the exported fields, except for Result, and then calls either Run or Prepare
// once. A Loader is not safe for concurrent use.
type Loader struct {
	Rows    tabular.Reader
	CSV     *tabular.CSV // the reader underlying Rows, for its warnings; nil for other formats
	Drafter *rowjson.Drafter
	// Write writes a batch and waits until it is applied. It must not retain b. Only Run uses it.
	Write   func(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
	Key     string // idempotency key of the input, or empty; see ChunkKey
	Scope   string // scope of Key
	Caller  string
	Atomic  bool     // the input is rejected unless it fits in one chunk
	Order   Order    // nil if the input needs no ordering relative to other writes
	Rejects *Rejects // receives invalid rows; if nil, the first invalid row ends the load

	KeepFirst bool // see Result.First
	// Memory counts the rows that wait to be written, and may be nil. Its Patience ends with the first
	// write, after which a refusal would leave the load half done.
	Memory *admission.Input

	Result Result

	readErr    *problem.Error // why the current row cannot be read
	digest     *xxhash.Digest // hash of all rows drafted so far; nil without a key
	chunkCount int            // number of chunks drafted so far
	pending    chan outcome   // receives the outcome of the chunk being committed; may be nil
	last       outcome        // the final chunk and its outcome, until finishChunk takes them
	failed     *chunk         // the chunk whose write failed, or nil
}

// Order places the batches of an input among the other writes of a connection.
type Order interface {
	// ProposeOptions returns the options for proposing a batch. last marks the final batch.
	ProposeOptions(last bool) log.ProposeOptions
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
	raw, err := in.nextRow()
	for err == nil {
		var c *chunk
		c, raw, err = in.nextChunk(ctx, raw)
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

// Prepare drafts an input that is known to fit in one chunk, without writing it. The caller writes
// Batch, possibly together with those of other loaders, and then calls Finish.
func (in *Loader) Prepare() (err error) {
	in.last.chunk, err = in.onlyChunk()
	return err
}

// Batch returns the batch that Prepare has drafted, or nil if the input has no rows.
func (in *Loader) Batch() *mutation.Batch {
	if in.last.chunk == nil {
		return nil
	}
	return in.last.chunk.batch
}

// Finish records the outcome of writing Batch in Result and returns the error of the load. The
// batch must not be used afterwards.
func (in *Loader) Finish(receipt materializer.WriteReceipt, err error) error {
	in.last.receipt, in.last.err = receipt, err
	return in.finishChunk()
}

// onlyChunk returns the chunk of an input that fits in one, or nil if the input has no rows.
func (in *Loader) onlyChunk() (*chunk, error) {
	if in.Key != "" {
		in.digest = xxhash.New()
	}
	raw, err := in.nextRow()
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return nil, err
	}
	c, _, err := in.nextChunk(context.Background(), raw)
	switch {
	case errors.Is(err, io.EOF):
		return c, nil
	case err == nil:
		return nil, errors.New("a short body has several chunks")
	default:
		return nil, err
	}
}

// rowsPerYield is the number of rows between two calls of admission.Yield.
const rowsPerYield = 128

// nextChunk drafts rows into a chunk, starting with raw, until the chunk is full or the input ends
// (io.EOF). It also returns the first row of the next chunk. If the input fails in the middle of a
// chunk, no chunk is returned.
func (in *Loader) nextChunk(ctx context.Context, raw []byte) (*chunk, []byte, error) {
	c := &chunk{batch: &mutation.Batch{Caller: in.Caller}, first: in.Rows.Rows()}
	if in.Rejects != nil {
		c.rejected = make(map[int]bool)
	}
	var err error
	for err == nil && in.fits(c, raw) {
		if failed := in.reserve(ctx, c, raw); failed != nil {
			return nil, nil, failed
		}
		if failed := in.draft(c, raw); failed != nil {
			if legacy := charset.CheckUTF8(raw); legacy != nil {
				failed = legacy
			}
			return nil, nil, inRow(in.Rows.Rows(), failed)
		}
		in.hashRow(raw)
		if in.Rows.Rows()%rowsPerYield == 0 {
			_ = admission.Yield(ctx) // the write of the chunk reports the end of ctx
		}
		raw, err = in.nextRow()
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
	return c, raw, err
}

// fits reports whether c has room for another row.
func (in *Loader) fits(c *chunk, raw []byte) bool {
	rows, bytes := ChunkRows, chunkBytes
	if in.Atomic {
		rows, bytes = AtomicRows, atomicBytes
	}
	return len(c.batch.Mutations) < rows && (c.size == 0 || c.size+len(raw) <= bytes)
}

func notAtomic() *problem.Error {
	return problem.New(problem.NotAtomic, "the body is too large to be written all or nothing: the limits are %d rows and %d MiB", AtomicRows, atomicBytes>>20).
		WithHint("send less, or leave out atomic=true: the body is then written in several steps")
}

func (in *Loader) draft(c *chunk, raw []byte) error {
	if in.Rejects != nil {
		c.texts = append(c.texts, bytes.Clone(raw))
	}
	if in.readErr != nil {
		return in.reject(c, raw, in.readErr)
	}
	m, conditional, err := in.Drafter.Draft(raw)
	if p := rowjson.Fault(err); p != nil && in.Rejects != nil {
		return in.reject(c, raw, p)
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
	in.add(c, m, conditional, len(raw))
	return nil
}

// add appends a mutation to a chunk. size is the length of its row in the input.
func (in *Loader) add(c *chunk, m mutation.Mutation, conditional bool, size int) {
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
func (in *Loader) hashRow(raw []byte) {
	if in.Key == "" {
		return
	}
	var size [8]byte
	binary.LittleEndian.PutUint64(size[:], uint64(len(raw)))
	_, _ = in.digest.Write(size[:])
	_, _ = in.digest.Write(raw)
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

// FailedChunkMatches reports whether the write of a chunk has failed and that chunk would have the
// given fingerprint if it were written to table.
func (in *Loader) FailedChunkMatches(table log.TableID, fingerprint uint64) bool {
	return in.failed != nil && in.chunkFingerprint(in.failed, table) == fingerprint
}

// propose starts writing c, and finishChunk waits for the result. The last chunk of the input is
// written synchronously.
func (in *Loader) propose(ctx context.Context, c *chunk, last bool) {
	if in.Memory != nil {
		in.Memory.Patience = 0
	}
	if in.Order != nil {
		c.batch.Propose = in.Order.ProposeOptions(last)
	}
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
	in.Result.add(w, in.KeepFirst)
	in.Memory.Remove(w.chunk.memory)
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
	var r *rejection.Refusal
	if errors.As(w.err, &r) && r.Table != 0 { // a unique constraint or a foreign key
		return inRow(w.chunk.first+int64(r.Mutation), w.err)
	}
	if p.Conflict == nil || r == nil {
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
func inRow(n int64, err error) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	return p.WithPrefix(tabular.RowPrefix(n))
}
