package http

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/api/rowjson"
	"kalamlog.dev/kalam/internal/charset"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/tabular"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// A chunk is what one batch carries of a body: as many rows as fit both. The cut depends on the
// body's bytes alone, never on timing, so that a repeated request is cut the same way.
const (
	chunkRows  = 1000
	chunkBytes = 1 << 20 // of JSON; a larger row is a chunk of its own
)

// manyRows is the number of rows from which on a chunk has room for chunkRows.
const manyRows = 64

// chunkRoom holds the mutations of a chunk. They take more memory than small rows do, so it is used
// again.
type chunkRoom [chunkRows]materializer.Mutation

var chunkRooms = sync.Pool{New: func() any { return new(chunkRoom) }}

// What a body that must be atomic may hold: it is one chunk, and one entry of the log takes no
// more.
const (
	atomicRows  = 100_000
	atomicBytes = 15 << 20 // of JSON, and of rows as they are stored
)

// ingest writes the rows of one body, chunk by chunk, in order. While a chunk is being committed
// the next one is decoded; it is not proposed before the one before it is applied, so what is kept
// of a body that fails is always its first rows. Each chunk is applied whole or not at all.
type ingest struct {
	rows    tabular.Reader
	csv     *tabular.CSV // behind rows; nil for other formats
	drafter *rowjson.Drafter
	write   func(ctx context.Context, b *materializer.Batch) (materializer.WriteReceipt, error) // does not keep b
	key     string                                                                              // idempotency key of the body; chunk n has key/n
	scope   string                                                                              // of key
	caller  string
	atomic  bool  // the body is one chunk or is refused
	turn    *turn // of the body among the writes of a connection; nil: it needs no order

	rejects *rejects       // what takes the bad rows; nil: the body ends at the first
	unread  *problem.Error // why the current row cannot be read

	seen    *xxhash.Digest // of everything before and in the current chunk; nil without a key
	cuts    int            // chunks so far
	pending chan written   // of the chunk being committed, nil if none
	last    written        // the last chunk, once it is committed
	refused *chunk         // the chunk whose write has failed, or nil
	kept    kept
}

// chunk is a part of a body on its way.
type chunk struct {
	batch       *materializer.Batch
	first       int64  // place of its first row in the body, from 1
	conditional []bool // by row: it has a precondition; nil if none has
	size        int
	room        *chunkRoom // that the mutations of batch lie in; nil if they are few

	seen xxhash.Digest // of the body up to its end, if there is an idempotency key
	last bool          // of the body; likewise

	aside map[int]bool // rows that went to the table of rejects
	texts [][]byte     // of all rows, if there is such a table
}

// release is called when nobody needs the mutations of c any more.
func (c *chunk) release() {
	if c.room != nil {
		clear(c.room[:])
		chunkRooms.Put(c.room)
		c.room, c.batch = nil, nil
	}
}

// written is what became of a chunk.
type written struct {
	chunk   *chunk
	receipt materializer.WriteReceipt
	err     error
}

// run writes the whole body. Whether it fails or not, what it stored is in kept, and nothing it
// started goes on.
func (in *ingest) run(ctx context.Context) error {
	err := in.chunks(ctx)
	if in.csv != nil {
		in.kept.warnings = append(in.kept.warnings, in.csv.Warnings()...)
	}
	return errors.Join(in.finishChunk(), err)
}

func (in *ingest) chunks(ctx context.Context) error {
	if in.key != "" {
		in.seen = xxhash.New()
	}
	row, err := in.nextRow()
	for err == nil {
		var c *chunk
		c, row, err = in.cut(row)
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

// cut drafts rows into a chunk until it is full or the body ends (io.EOF); row is the first, and it
// returns the first of the next chunk. A body that fails in the middle of a chunk gives none.
func (in *ingest) cut(row []byte) (*chunk, []byte, error) {
	c := &chunk{batch: &materializer.Batch{Caller: in.caller}, first: in.rows.Rows()}
	if in.rejects != nil {
		c.aside = make(map[int]bool)
	}
	var err error
	for err == nil && in.fits(c, row) {
		if failed := in.draft(c, row); failed != nil {
			if legacy := charset.CheckUTF8(row); legacy != nil {
				failed = legacy
			}
			return nil, nil, inRow(in.rows.Rows(), failed)
		}
		in.fingerprint(row)
		row, err = in.nextRow()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	if in.atomic && err == nil {
		return nil, nil, notAtomic()
	}
	if in.key != "" {
		c.seen, c.last = *in.seen, err != nil
		c.batch.IdempotencyKey = chunkKey(in.key, in.cuts, in.scope)
		c.batch.Fingerprint = in.sum(c, in.drafter.Table.ID)
	}
	in.cuts++
	return c, row, err
}

// fits reports whether c takes another row.
func (in *ingest) fits(c *chunk, row []byte) bool {
	rows, bytes := chunkRows, chunkBytes
	if in.atomic {
		rows, bytes = atomicRows, atomicBytes
	}
	return len(c.batch.Mutations) < rows && (c.size == 0 || c.size+len(row) <= bytes)
}

func notAtomic() *problem.Error {
	return problem.New(problem.NotAtomic, "the body is too large to be written all or nothing: at most %d rows and %d MiB are", atomicRows, atomicBytes>>20).
		WithHint("send less, or leave out atomic=true: the body is then written in several steps")
}

func (in *ingest) draft(c *chunk, row []byte) error {
	if in.rejects != nil {
		c.texts = append(c.texts, bytes.Clone(row))
	}
	if in.unread != nil {
		return in.setAside(c, row, in.unread)
	}
	m, conditional, err := in.drafter.Draft(row)
	if p := problem.As(err); p != nil && in.rejects != nil {
		return in.setAside(c, row, p)
	}
	if err != nil {
		return err
	}
	if len(c.batch.Mutations) == 1 && in.drafter.Cond.Given() {
		return problem.New(problem.BadRequest, "If-Match and If-None-Match are for a body of one row").
			WithHint("give each row its %s", rowjson.VersionMember)
	}
	for _, warning := range in.drafter.Warnings() {
		in.kept.warnings = append(in.kept.warnings, tabular.RowPrefix(in.rows.Rows())+warning)
	}
	in.add(c, m, conditional, len(row))
	return nil
}

// add puts a mutation into a chunk; size is that of its row in the body.
func (in *ingest) add(c *chunk, m materializer.Mutation, conditional bool, size int) {
	if conditional && c.conditional == nil {
		c.conditional = make([]bool, len(c.batch.Mutations), len(c.batch.Mutations)+1)
	}
	if c.conditional != nil {
		c.conditional = append(c.conditional, conditional)
	}
	if n := len(c.batch.Mutations); n == manyRows && !in.atomic { // there will be many more, mostly
		c.room, _ = chunkRooms.Get().(*chunkRoom)
		c.batch.Mutations = append(c.room[:0], c.batch.Mutations...)
	}
	c.batch.Mutations = append(c.batch.Mutations, m)
	c.size += size
	if in.atomic {
		c.size += max(0, len(m.Key)+len(m.Row)-size)
	}
}

// fingerprint adds a row to what the idempotency key stands for.
func (in *ingest) fingerprint(row []byte) {
	if in.key == "" {
		return
	}
	var size [8]byte
	binary.LittleEndian.PutUint64(size[:], uint64(len(row)))
	_, _ = in.seen.Write(size[:])
	_, _ = in.seen.Write(row)
}

// sum is the fingerprint of the body up to the end of c, written to table: the same first chunk
// followed by something else is another request.
func (in *ingest) sum(c *chunk, table log.TableID) uint64 {
	d := c.seen
	_, _ = d.WriteString(in.drafter.Request(table))
	if c.last {
		_, _ = d.Write([]byte{1})
	}
	return d.Sum64()
}

// propose starts to write c; finishChunk waits for it. The last chunk of a body is written at once.
func (in *ingest) propose(ctx context.Context, c *chunk, last bool) {
	c.batch.Propose = in.turn.proposal(last)
	if last {
		receipt, err := in.commit(ctx, c)
		in.last = written{c, receipt, err}
		return
	}
	pending := make(chan written, 1)
	in.pending = pending
	go func() {
		receipt, err := in.commit(ctx, c)
		pending <- written{c, receipt, err}
	}()
}

// finishChunk waits for the chunk being committed and adds it to what is kept.
func (in *ingest) finishChunk() error {
	w := in.last
	if in.pending != nil {
		w = <-in.pending
	} else if w.chunk == nil {
		return nil
	}
	in.pending, in.last = nil, written{}
	if w.err != nil {
		in.kept.unknown = problem.Is(w.err, problem.Timeout) || problem.As(w.err) == nil
		in.refused = w.chunk
		return in.refusal(w)
	}
	in.kept.add(w)
	w.chunk.release()
	return nil
}

// refusal says of a chunk's refusal which row of the body it is about, and names a broken
// precondition as such: a key that is missing or exists is another error without one.
func (in *ingest) refusal(w written) error {
	p := problem.As(w.err)
	if p == nil {
		return w.err
	}
	if in.atomic && p.Code == problem.BodyTooLarge {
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

// inRow says which row of the body, from 1, an error is about.
func inRow(row int64, err error) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	q := *p
	q.Message = tabular.RowPrefix(row) + p.Message
	return &q
}
