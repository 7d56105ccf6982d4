package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// A transaction that has written to tables commits with one log entry. The entry has the outcome
// for each table, all rows, and the markers of the topics in the same Raft group. If a table refuses
// a row, the coordinator writes the outcome "aborted" instead. The tables accept only the first
// outcome, so coordinators that retry or overlap agree, and the rows are written at most once.

// commitRows writes the rows of a transaction whose producer has asked to commit it, or aborts it.
func (s *Server) commitRows(ctx context.Context, t *transaction) error {
	catalog := s.o.Materializer.Catalog()
	if !slices.ContainsFunc(t.writes.Partitions, func(p writtenPartition) bool {
		table := catalog.TableByID(p.Table)
		return table == nil || table.Topic == nil
	}) {
		return nil
	}
	if s.catchUp(ctx) != errNone { // its batches may have come through other nodes
		return errBehind
	}
	tables := t.tables(s.o.Materializer.Catalog())
	if len(tables) == 0 { // they were dropped; this fails if another node has aborted t because of them
		return s.store(ctx, t)
	}
	ctx = identity.NewContext(ctx, identity.Caller{Name: t.user, Admin: true, AllRows: true})
	if t.history.Number == 0 {
		return s.resumeOlderCommit(ctx, t)
	}
	reason := s.writeRows(ctx, t, tables)
	if reason == nil || problem.Is(reason, materializer.CommittedBefore) {
		return nil
	}
	if !refusesRows(reason) {
		return reason
	}
	_, err := s.publish(ctx, s.outcomes(t, tables, false)...)
	switch {
	case problem.Is(err, materializer.CommittedBefore):
		return nil
	case err != nil && !problem.Is(err, materializer.AbortedBefore):
		return err
	}
	return s.failCommit(ctx, t, reason)
}

// refusesRows reports whether err is the fault of the rows, so that a retry would fail too.
func refusesRows(err error) bool {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.code != errNotLeaderOrFollower
	}
	_, bad := errors.AsType[badRecords](err)
	_, refused := errors.AsType[*materializer.Refusal](err)
	return bad || refused && !problem.Is(err, problem.UnknownTable) ||
		problem.Is(err, problem.NotAtomic) || problem.Is(err, problem.BodyTooLarge) || problem.Is(err, problem.TooExpensive)
}

// outcomes returns the mutations that decide t in its tables.
func (s *Server) outcomes(t *transaction, tables []*materializer.Table, commit bool) []materializer.Mutation {
	all := make([]materializer.Mutation, len(tables))
	for i, table := range tables {
		all[i] = table.PublishOutcome(s.marker(t.current(), commit), t.history.Number)
	}
	return all
}

// writeRows proposes the entry that commits t.
func (s *Server) writeRows(ctx context.Context, t *transaction, tables []*materializer.Table) error {
	b := &materializer.Batch{Caller: t.user, Mutations: s.outcomes(t, tables, true)}
	if _, err := s.o.Materializer.Preview(b, clock.Micros(s.o.Clock)); err != nil {
		return err // an earlier attempt has decided
	}
	writes, err := s.draftStaged(ctx, t)
	if err != nil {
		return err
	}
	for _, w := range writes {
		if err := w.bury(ctx); err != nil {
			return err
		}
		b.Mutations = append(b.Mutations, w.batch.Mutations...)
	}
	group := groupOfTable(s.o.Materializer.Catalog(), tables[0])
	b.Mutations = append(b.Mutations, s.markers(t)[group]...)
	_, err = s.publishBatch(ctx, b)
	return err
}

// draftStaged turns the staged batches of t into mutations, and checks them against the current
// rows and definitions.
func (s *Server) draftStaged(ctx context.Context, t *transaction) (all []*rowWrite, err error) {
	preview, err := s.newPreview()
	if err != nil {
		return nil, err
	}
	var size rowsSize
	for w, err := range s.staged(t) {
		if err == nil {
			err = w.draft(ctx)
		}
		if err == nil {
			size = size.plus(sizeOf(w.batch.Mutations))
			err = size.check()
		}
		if err != nil {
			return nil, err
		}
		if err := w.try(preview); err != nil {
			return nil, fmt.Errorf("%s: %w", w.topic.name, err)
		}
		all = append(all, w.rowWrite)
	}
	return all, nil
}

// stagedBatch is a batch that waits in a hidden topic.
type stagedBatch struct {
	*rowWrite
	staging log.TableID
}

// staged yields the batches that t has staged, those of each partition in their order.
func (s *Server) staged(t *transaction) iter.Seq2[stagedBatch, error] {
	return func(yield func(stagedBatch, error) bool) {
		for _, p := range t.writes.Partitions {
			to, ok := s.currentTopics().tables.Get(p.Table)
			if !ok || to.made() {
				continue
			}
			at, held, err := s.held(t, to.table, p.Partition)
			if err != nil {
				yield(stagedBatch{}, err)
				return
			}
			for _, offset := range held {
				w, err := s.readStaged(to, p.Partition, at, offset)
				if !yield(stagedBatch{w, at.Table}, err) || err != nil {
					return
				}
			}
		}
	}
}

// held returns where the batches are that t has staged for a partition of a table.
func (s *Server) held(t *transaction, table *materializer.Table, number int32) (at log.Partition, held []log.Offset, err error) {
	staging := s.o.Materializer.Catalog().StagingOf(table)
	if staging == nil {
		return at, nil, nil
	}
	at = staging.BatchPartition(number)
	if err := s.o.Materializer.Held(at, t.producer, func(b log.BatchAt) { held = append(held, b.Offset) }); err != nil {
		return at, nil, err
	}
	// If another node has ended the transaction meanwhile, the batches may belong to the next one.
	if now, err := s.transaction(t.id); err != nil || now.version != t.version {
		return at, nil, errors.Join(err, problem.New(problem.VersionConflict, "the transaction has ended"))
	}
	return at, held, nil
}

func (s *Server) readStaged(to *topic, number int32, at log.Partition, offset log.Offset) (*rowWrite, error) {
	found, err := s.o.Log.Read(at, offset, 1)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 || found[0].Offset != offset {
		return nil, fmt.Errorf("the staged batch at offset %d for %s is missing", offset, to.name)
	}
	part := &kmsg.ProduceRequestTopicPartition{Partition: number, Records: found[0].Data}
	header, err := recordbatch.ReadHeader(part.Records)
	p := &produced{server: s, topic: to, part: part, header: header}
	return &rowWrite{produced: p, stagedAt: offset}, err
}

// resumeOlderCommit completes a commit that an older release was stopped in. That release wrote
// each batch by itself, with an idempotency key, and may have written some of them.
func (s *Server) resumeOlderCommit(ctx context.Context, t *transaction) error {
	for w, err := range s.staged(t) {
		if err != nil {
			return err
		}
		w.decided = true
		w.batch.IdempotencyKey = fmt.Sprintf("kafka/rows/%d/%d/%d", w.staging, w.part.Partition, w.stagedAt)
		if _, err := w.write(ctx); err != nil {
			return fmt.Errorf("write the rows of a transaction to %s: %w", w.topic.name, err)
		}
	}
	return nil
}
