package kafka

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// raiseEpoch fences the current epoch. The markers of the transaction get the new one, so every
// partition refuses the batches of the old one. previous may ask for the new epoch; nil: nobody.
func (t *transaction) raiseEpoch(previous *producerEpoch) {
	t.epoch++
	t.history.Previous = previous
}

// decide stores how an ongoing transaction ends.
func (s *Server) decide(ctx context.Context, t *transaction, state transactionState) error {
	t.state = state
	if t.history.Number == 0 { // an older release began it, and did not check its tables
		t.history.Number = 1
		c := s.o.Materializer.Catalog()
		if err := checkOneGroup(c, t.tables(c)); err != nil && state == committing {
			return s.failCommit(ctx, t, err)
		}
	}
	return s.store(ctx, t)
}

// failCommit stores that a transaction is aborted although its producer asked to commit it.
func (s *Server) failCommit(ctx context.Context, t *transaction, reason error) error {
	t.state, t.history.Failure = aborting, reason.Error()
	if err := s.store(ctx, t); err != nil {
		return err
	}
	s.o.Logger.Warn("kafka: a transaction is aborted because its rows cannot be written",
		"transactional_id", t.id, "reason", t.history.Failure)
	return nil
}

// finishAll ends what a transactional id has open. It aborts an ongoing transaction and fences its
// epoch; see raiseEpoch for previous.
func (s *Server) finishAll(ctx context.Context, t *transaction, previous *producerEpoch) error {
	if t.state == ongoingTransaction {
		t.raiseEpoch(previous)
		if err := s.decide(ctx, t, aborting); err != nil {
			return err
		}
	}
	if t.ending() {
		return s.finish(ctx, t)
	}
	return nil
}

// finish tells each table, partition and group how the transaction has ended. It may be repeated.
// A commit becomes an abort if a table refuses its rows.
func (s *Server) finish(ctx context.Context, t *transaction) error {
	if t.state == committing {
		if err := s.commitRows(ctx, t); err != nil {
			return err
		}
	}
	for _, markers := range s.markers(t) {
		if err := s.publishMarkers(ctx, markers); err != nil {
			return err
		}
	}
	for _, group := range t.writes.Groups {
		if code := s.endOffsets(ctx, group, t); code != errcode.None {
			return errcode.New(code, "")
		}
	}
	if t.state == committing {
		t.state = committedTransaction
	} else {
		t.state = abortedTransaction
	}
	t.writes = transactionWrites{}
	if t.epoch > lastEpoch {
		s.replaceProducer(t)
	}
	return s.store(ctx, t)
}

// replaceProducer gives a transactional id a new producer id.
func (s *Server) replaceProducer(t *transaction) {
	t.producer, t.epoch = s.o.IDs.Snowflake(clock.Micros(s.o.Clock)), 0
}

func (s *Server) marker(p producerEpoch, commit bool) []byte {
	return recordbatch.Marker(p.Producer, p.Epoch, commit, s.epoch(), clock.Micros(s.o.Clock)/1000)
}

// markers returns the markers that end t in its partitions, by Raft group.
func (s *Server) markers(t *transaction) map[log.GroupID][]materializer.Mutation {
	all := map[log.GroupID][]materializer.Mutation{}
	catalog, origin := s.o.Materializer.Catalog(), materializer.Origin{Transaction: t.history.Number}
	for _, p := range t.writes.Partitions {
		if table, rows := markedTopic(catalog, p.Table); table != nil {
			group := groupOfTable(catalog, table)
			marker := s.marker(t.current(), t.state == committing && !rows)
			all[group] = append(all[group], table.PublishMarker(p.Partition, marker).WithOrigin(origin))
		}
	}
	return all
}

// publishMarkers writes the markers of one Raft group until all are done: a large transaction takes
// several steps. Topics that are dropped meanwhile need none.
func (s *Server) publishMarkers(ctx context.Context, markers []materializer.Mutation) error {
	for len(markers) > 0 {
		receipt, err := s.publish(ctx, markers...)
		if problem.Is(err, problem.UnknownTable) {
			catalog, before := s.o.Materializer.Catalog(), len(markers)
			markers = slices.DeleteFunc(markers, func(m materializer.Mutation) bool {
				return catalog.TableByID(m.Partition.Table) == nil
			})
			if len(markers) < before { // otherwise this node has not applied the drop yet
				continue
			}
		}
		if err != nil {
			return err
		}
		var rest []materializer.Mutation
		for i, a := range receipt.Applied {
			if !a.Done {
				rest = append(rest, markers[i])
			}
		}
		markers = rest
	}
	return nil
}
