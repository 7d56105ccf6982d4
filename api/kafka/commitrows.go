package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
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
	if s.catchUp(ctx) != errcode.None { // its batches may have come through other nodes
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
	if r, ok := errors.AsType[*errcode.Error](err); ok {
		return r.Code != errcode.NotLeaderOrFollower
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
