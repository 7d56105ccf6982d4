package large

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sort"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// A chunk takes a few milliseconds to apply, during which other writers wait.
const (
	chunkRows      = 1024
	chunkBytes     = 256 << 10
	chunksInFlight = 4
)

// maxEmptySlices is how often the journal can yield no rows before a chunk shows Watch that it advances.
const maxEmptySlices = 64

// staging is one call of Commit.
type staging struct {
	*Committer
	tx    *Transaction
	group log.GroupID
	id    ID
	rows  int // per chunk

	chunk   []mutation.Mutation // being filled
	buffer  []byte              // has its keys and rows
	chunks  int
	staged  int64               // mutations
	bytes   int64               // of their keys and rows
	others  []mutation.Mutation // for the decision
	written map[log.TableID]bool
}

// run fences the tables, and stages the journal.
func (s *staging) run(ctx context.Context) error {
	err := s.checkRoom()
	if err == nil {
		err = s.begin(ctx)
	}
	if err == nil {
		sends, ctx := errgroup.WithContext(ctx)
		sends.SetLimit(chunksInFlight)
		err = s.stageAll(ctx, sends)
		err = cmp.Or(sends.Wait(), err)
	}
	if problem.Is(err, problem.Timeout) || errors.Is(err, context.DeadlineExceeded) { // the outcome is known all the same
		err = errRetry("the log was unavailable during the commit")
	}
	if errors.Is(err, log.ErrReserved) { // perhaps by its own reservation
		err = cmp.Or[error](s.checkRoom(), problem.New(problem.DiskFull, "too few nodes have the disk space for the transaction; nothing was committed"))
	}
	return cmp.Or(context.Cause(ctx), err, s.checkRoom())
}

// space estimates the bytes for the changes in the log, and for rows and indexes in the state.
func (s *staging) space() int64 {
	const perChange, perEntry, copiesWithPostings = 64, 32, 5
	entries, copies := 0, int64(2)
	for _, t := range s.tx.Tables {
		if t.Written && t.Definition != nil {
			entries = max(entries, len(t.Definition.Indexes)+len(t.Definition.Keys)+min(1, len(s.Catalog().Referrers(t.ID)))) // see markKey
			if slices.ContainsFunc(t.Definition.Indexes, (*catalog.Index).IsInverted) {
				copies = copiesWithPostings
			}
		}
	}
	return copies*max(s.tx.Volume, s.bytes) + int64(perChange+perEntry*entries)*s.staged
}

// checkRoom fails unless the steps of this and all other transactions fit on the disk.
func (s *staging) checkRoom() error {
	need := s.space() + DiskMargin + s.Board.Records().without(func(r *Record) bool { return r.ID == s.id }).Reserved()
	if s.Host.HasRoom(need) {
		return nil
	}
	need += 2 * max(0, s.tx.Volume-s.bytes) // the remaining chunks, in the Raft log and in the state
	missing := 1 + sort.Search(int(need>>20), func(mib int) bool { return s.Host.HasRoom(need - int64(mib+1)<<20) })
	return problem.New(problem.DiskFull, "the transaction needs about %d MiB more free disk space; nothing was committed", missing).
		WithHint("free some space in the data directory, or change fewer rows at a time")
}

func (s *staging) begin(ctx context.Context) error {
	s.written = map[log.TableID]bool{}
	cmd := command{Kind: begin, ID: s.id, Node: s.Host.Node(), Rows: int64(s.rows), Space: s.space()}
	for _, t := range s.tx.Tables {
		s.written[t.ID] = t.Written
	}
	for {
		cmd.Tables = s.assumptions()
		err := s.send(ctx, s.group, cmd)
		if problem.Is(err, problem.Serialization) && !reflect.DeepEqual(cmd.Tables, s.assumptions()) {
			continue // an index has become ready before the entry was applied
		}
		fenced, ok := errors.AsType[FencedError](err)
		if !ok {
			return cmp.Or(err, s.checkReferrers())
		}
		if err := s.Board.AwaitEnd(ctx, fenced.By); err != nil {
			return err
		}
	}
}

func (s *staging) assumptions() (all []assumption) {
	c := s.Catalog()
	for _, t := range s.tx.Tables {
		all = append(all, t.assumption(c.TableByID(t.ID)))
	}
	return all
}

// assumption accepts the current definition if it differs only in indexes, which need no lock to
// become ready.
func (t Table) assumption(current *catalog.Table) assumption {
	a := assumption{ID: t.ID, Written: t.Written, Kept: t.Written && t.KeepsKeys, New: t.Definition == nil, Ends: t.Ends}
	switch {
	case a.New:
	case current != nil && current.OnlyIndexesBuiltSince(t.Definition):
		a.Revision = current.Revision
	default:
		a.Revision = t.Definition.Revision
	}
	return a
}

func (s *staging) stageAll(ctx context.Context, sends *errgroup.Group) error {
	empty := 0
	for ms, err := range s.tx.Journal {
		if err := cmp.Or(err, ctx.Err(), s.checkRoom()); err != nil {
			return err
		}
		if len(ms) == 0 {
			if empty++; empty%maxEmptySlices == 0 {
				s.flush(ctx, sends)
			}
		}
		for i := range ms {
			if len(s.chunk) >= s.rows || len(s.chunk) > 0 && len(s.buffer)+len(ms[i].Row) > chunkBytes {
				s.flush(ctx, sends)
			}
			if err := s.add(ms[i]); err != nil {
				return err
			}
		}
	}
	if len(s.chunk) > 0 {
		s.flush(ctx, sends)
	}
	return nil
}

// add copies m to the current chunk or to the decision.
func (s *staging) add(m mutation.Mutation) error {
	switch id := m.Partition.Table; {
	case m.Op.IsKeyOp():
	case !isStaged(&m):
		m.Key, m.Row, m.Records = bytes.Clone(m.Key), bytes.Clone(m.Row), bytes.Clone(m.Records)
		s.others = append(s.others, m)
	case m.Op == mutation.Patch || !s.written[id]:
		return fmt.Errorf("stage operation %d on table %d: it is not evaluated, or the table is not fenced", m.Op, id)
	default:
		s.chunk = append(s.chunk, mutation.Mutation{
			Op: m.Op, Partition: m.Partition, Schema: m.Schema, Key: s.keep(m.Key), Row: s.keep(m.Row), Version: mutation.AnyVersion,
		})
	}
	return nil
}

// isStaged reports whether m changes a row of a user table.
func isStaged(m *mutation.Mutation) bool {
	return m.Partition.Table >= catalog.FirstUserTable && m.Op.IsRowOp() && m.Op != mutation.Check
}

func (s *staging) keep(b []byte) []byte {
	s.buffer = append(s.buffer, b...)
	return s.buffer[len(s.buffer)-len(b):]
}

func (s *staging) flush(ctx context.Context, sends *errgroup.Group) {
	cmd := command{Kind: stage, ID: s.id, Chunk: s.chunks, data: mutation.EncodeBatch(&mutation.Batch{Mutations: s.chunk})}
	sends.Go(func() error { return s.send(ctx, s.group, cmd) })
	s.chunks, s.staged, s.bytes = s.chunks+1, s.staged+int64(len(s.chunk)), s.bytes+int64(len(s.buffer))
	s.chunk, s.buffer = s.chunk[:0], s.buffer[:0]
	s.report(0)
}

func (s *staging) report(applied int64) {
	if s.tx.Progress != nil {
		s.tx.Progress(s.staged, min(applied, s.staged))
	}
}

func (s *staging) decide(ctx context.Context, decider Decider) error {
	first := command{Kind: decide, ID: s.id, Chunk: s.chunks, Rows: s.tx.Rows, Space: s.space()}.mutation(s.group)
	try := func(ctx context.Context, checks []mutation.Mutation) error {
		return renumber(decider(ctx, slices.Concat([]mutation.Mutation{first}, checks, s.tx.Header.Mutations, s.others)))
	}
	if s.tx.Decide == nil {
		return try(ctx, nil)
	}
	return s.tx.Decide(ctx, try)
}

// renumber makes a refusal count only the caller's mutations.
func renumber(err error) error {
	if r, ok := errors.AsType[*rejection.Refusal](err); ok {
		r.Mutation = max(r.Mutation-1, 0)
	}
	return err
}

func (s *staging) apply(ctx context.Context) error {
	if err := s.finish(ctx, s.id, stepsInFlight, s.report); err != nil {
		return problem.New(problem.Timeout, "the transaction is committed, but its changes are not visible yet: %v", err).
			WithHint("do not run it again; the server completes it as soon as it can write")
	}
	s.report(s.staged)
	return nil
}
