package kafka

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
)

const (
	// hangingEvery is how often the coordinator looks for hanging transactions.
	hangingEvery = 10 * time.Second
	// hangingAfter is how long nothing was written to one.
	hangingAfter = 10 * time.Second
)

// hanging is a transaction that is open in a partition.
type hanging struct {
	topic     *materializer.Table
	partition int32
	materializer.Producer
}

// endHanging aborts what is open in a partition although its transaction has ended. A late batch in
// an older release, or the restore of several Raft groups, can leave that behind. Consumers of
// committed records would wait for it forever.
func (s *Server) endHanging(ctx context.Context) error {
	open, err := s.openForLong()
	if err != nil || len(open) == 0 {
		return err
	}
	if s.catchUp(ctx) != errcode.None { // the transactions must not be older than the partitions
		return errBehind
	}
	all, err := s.transactions()
	if err != nil {
		return err
	}
	owners := make(map[int64]string, len(all))
	for _, t := range all {
		owners[t.producer] = t.id
	}
	var failed []error
	for _, h := range open {
		id, known := owners[h.ID]
		if !known { // its transactional id has another producer by now, or is forgotten
			failed = append(failed, s.abortHanging(ctx, &h))
			continue
		}
		code := s.withTransaction(ctx, id, func(t *transaction) error {
			if t.holds(s.o.Materializer.Catalog(), &h) {
				return nil
			}
			return s.abortHanging(ctx, &h)
		})
		if code != errcode.None {
			failed = append(failed, errcode.New(code, "the transaction cannot be looked at"))
		}
	}
	return errors.Join(failed...)
}

// openForLong returns the open transactions that nothing was written to lately.
func (s *Server) openForLong() (open []hanging, err error) {
	before := clock.Micros(s.o.Clock) - hangingAfter.Microseconds()
	for _, t := range s.o.Materializer.Catalog().AllTables() {
		if t.Topic == nil {
			continue
		}
		for partition := range int32(t.Topic.Partitions) {
			err := s.o.Materializer.OpenTransactions(t.BatchPartition(partition), func(p materializer.Producer) {
				if s.o.Log.Corrected(p.Used) < before {
					open = append(open, hanging{t, partition, p})
				}
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return open, nil
}

// holds reports whether what is open belongs to t, which goes on or is about to end.
func (t *transaction) holds(c *materializer.Catalog, h *hanging) bool {
	if t.producer != h.ID || t.state != ongoingTransaction && !t.ending() {
		return false
	}
	for _, p := range t.writes.Partitions {
		if topic, _ := markedTopic(c, p.Table); topic != nil && topic.ID == h.topic.ID && p.Partition == h.partition {
			return true
		}
	}
	return false
}

// abortHanging aborts h. It has no effect on a later transaction of the producer.
func (s *Server) abortHanging(ctx context.Context, h *hanging) error {
	marker := h.topic.PublishMarker(h.partition, s.marker(producerEpoch{h.ID, h.Epoch}, false))
	_, err := s.publish(ctx, marker.WithOrigin(materializer.Origin{Transaction: h.Transaction}))
	if err == nil {
		s.o.Logger.Warn("kafka: a transaction was aborted that had ended everywhere else",
			"topic", h.topic.QualifiedName(), "partition", h.partition, "producer", h.ID, "first_offset", h.First)
	}
	if problem.Is(err, problem.UnknownTable) { // dropped meanwhile
		return nil
	}
	return err
}
