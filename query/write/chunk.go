package write

import (
	"bytes"
	"context"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// A chunk ends at the first of these limits.
const (
	maxChunkRows   = 4096
	maxChunkBytes  = 1 << 20 // of its mutations
	maxChunkVolume = 4 << 20 // of its old and new rows, as estimated from the previous chunk
)

// chunkGrowth is the number of rows in the first chunk, and the factor by which that can grow.
const chunkGrowth = 8

func (e *Engine) chunkRows() int {
	if e.SpillRows > 0 {
		return min(e.SpillRows, maxChunkRows)
	}
	return maxChunkRows
}

// chunk is a part of a large statement.
type chunk struct {
	mutations     []mutation.Mutation
	successors    map[int][]byte // as in materializer.Chunk
	last          bool           // it has the End
	lines         []int64
	others        [][]datum.Value
	changed       func(i int, c *row.Change) error // may be nil
	bytes, volume int
}

func (c *chunk) add(r *spooled) {
	if r.section == sectionLeaving {
		if c.successors == nil {
			c.successors = map[int][]byte{}
		}
		c.successors[len(c.mutations)] = r.successor
	}
	c.mutations, c.lines, c.others = append(c.mutations, r.Mutation), append(c.lines, r.line), append(c.others, r.others)
	c.bytes += r.size
}

// next empties c for the following mutations.
func (c *chunk) next() {
	*c = chunk{mutations: c.mutations[:0], lines: c.lines[:0], others: c.others[:0]}
}

// continuesRow reports whether m belongs to the same row of ON CONFLICT as the last of some mutations.
func continuesRow(earlier []mutation.Mutation, m *mutation.Mutation) bool {
	if len(earlier) == 0 {
		return false
	}
	last := &earlier[len(earlier)-1]
	return last.Op == mutation.Arbitrate || last.Op == mutation.Patch && m.Op == mutation.Insert && last.Partition == m.Partition && bytes.Equal(last.Key, m.Key)
}

// writeChunk evaluates the mutations that stand for c.
func (x *Interactive) writeChunk(ctx context.Context, c *chunk, mutations []mutation.Mutation) error {
	next := x.newChunk(ctx, mutations)
	next.More, next.Successors = !c.last, c.successors
	next.Changed = func(i int, change *row.Change) error {
		c.volume += len(change.Old) + len(change.New)
		if c.changed == nil {
			return nil
		}
		return c.changed(i, change)
	}
	return x.tx.changes.Write(ctx, next)
}

// inChunks adds the mutations of a spool as one statement, or nothing if it fails. write must pass each
// chunk to writeChunk. If wide rows overflow a chunk, inChunks starts again with smaller ones. begin
// precedes each attempt.
func (x *Interactive) inChunks(ctx context.Context, from *Spool, end constraint.End, begin func(), write func(*chunk) error) error {
	err := x.underLocks(ctx, x.Catalog().TableByID(from.table), func() error { return x.writeChunks(ctx, from, end, begin, write) })
	if err != nil {
		return err
	}
	return x.account.Reserve(x.memory())
}

func (x *Interactive) writeChunks(ctx context.Context, from *Spool, end constraint.End, begin func(), write func(*chunk) error) error {
	for most := x.engine.chunkRows(); ; most = max(1, most/chunkGrowth) {
		begin()
		err := x.eachChunk(ctx, from, most, write)
		if err == nil {
			break
		}
		if x.tx.changes.Abandon(); !isOversized(err) || most == 1 {
			return err
		}
	}
	if from.rows == 0 {
		return nil
	}
	return write(&chunk{mutations: []mutation.Mutation{end.Mutation(from.table)}, last: true})
}

// eachChunk cuts a spool into chunks of up to most mutations.
func (x *Interactive) eachChunk(ctx context.Context, from *Spool, most int, write func(*chunk) error) error {
	var c chunk
	var rows int64
	limit := min(most, chunkGrowth)
	flush := func() error {
		if err := admission.Yield(ctx); err != nil || len(c.mutations) == 0 {
			return err
		}
		if err := write(&c); err != nil {
			return err
		}
		x.progress.Report(phaseChecking, rows)
		limit = min(most, limit*chunkGrowth, 1+len(c.mutations)*maxChunkVolume/(1+c.volume))
		c.next()
		return nil
	}
	err := from.each(func(r *spooled) error {
		if !continuesRow(c.mutations, &r.Mutation) {
			if len(c.mutations) >= limit || c.bytes >= maxChunkBytes {
				if err := flush(); err != nil {
					return err
				}
			}
			if r.section == sectionRows {
				rows++
			}
		}
		c.add(r)
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}
