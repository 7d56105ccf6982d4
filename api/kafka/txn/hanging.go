package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	// hangingInterval is how often the coordinator looks for hanging transactions.
	hangingInterval = 10 * time.Second
	// hangingIdleTime is how long an open transaction must be idle before it is checked.
	hangingIdleTime = 10 * time.Second
)

// openTransaction is a transaction that is open in a partition.
type openTransaction struct {
	Topic     log.TableID `json:"topic"`
	Partition int32       `json:"partition"`
	kafkastate.Producer
}

// AbortHanging aborts transactions that are open in a partition although they have ended. A delayed
// batch in an older release, or a restore of several Raft groups, can leave such a transaction
// behind. It would block read_committed consumers forever.
func (c *Coordinator) AbortHanging(ctx context.Context) error {
	var open []openTransaction
	var failed error
	for i := range c.o.Materializer.Catalog().Groups() {
		some, err := c.listIdle.Call(ctx, log.GroupID(i+1), struct{}{})
		open, failed = append(open, some...), errors.Join(failed, err)
	}
	if len(open) == 0 {
		return failed
	}
	return errors.Join(failed, c.abortUnowned(ctx, open))
}

// abortUnowned aborts those of open that belong to no running transaction.
func (c *Coordinator) abortUnowned(ctx context.Context, open []openTransaction) error {
	running, err := c.open.list()
	if err != nil {
		return err
	}
	if open = c.unowned(open, running); len(open) == 0 { // the usual case needs no list of all IDs
		return nil
	}
	if c.o.Node.CatchUp(ctx) != errcode.None { // the transactions must not be older than the partitions
		return errBehind
	}
	all, err := c.List()
	if err != nil {
		return err
	}
	owners := make(map[int64]string, len(all))
	for _, t := range all {
		owners[t.ProducerID] = t.ID
	}
	var failed []error
	for _, h := range open {
		id, known := owners[h.ID]
		if !known { // its transactional ID now has another producer, or has expired
			failed = append(failed, c.abortOpen(ctx, &h))
			continue
		}
		code := c.withTransaction(ctx, id, func(t *Transaction) error {
			if t.owns(c.o.Materializer.Catalog(), &h) {
				return nil
			}
			return c.abortOpen(ctx, &h)
		})
		if code != errcode.None {
			failed = append(failed, errcode.New(code, "the transaction cannot be looked at"))
		}
	}
	return errors.Join(failed...)
}

// unowned removes from open what belongs to one of the running transactions.
func (c *Coordinator) unowned(open []openTransaction, running []*Transaction) []openTransaction {
	byProducer := make(map[int64]*Transaction, len(running))
	for _, t := range running {
		byProducer[t.ProducerID] = t
	}
	return slices.DeleteFunc(open, func(h openTransaction) bool {
		t := byProducer[h.ID]
		return t != nil && t.owns(c.o.Materializer.Catalog(), &h)
	})
}

// idleOpenHere returns the open transactions in a Raft group that have had no writes for hangingIdleTime.
func (c *Coordinator) idleOpenHere(_ context.Context, group log.GroupID, _ struct{}) (open []openTransaction, err error) {
	before := clock.Micros(c.o.Clock) - hangingIdleTime.Microseconds()
	for _, t := range c.o.Materializer.Catalog().AllTables() {
		if t.Topic == nil || c.o.Node.GroupOf(t.ID) != group {
			continue
		}
		for partition := range int32(t.Topic.Partitions) {
			err := c.o.Materializer.OpenTransactions(t.BatchPartition(partition), func(p kafkastate.Producer) {
				if c.o.Log.Corrected(p.Used) < before {
					open = append(open, openTransaction{t.ID, partition, p})
				}
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return open, nil
}

// owns reports whether h belongs to t, and t is ongoing or ending.
func (t *Transaction) owns(c *catalog.Catalog, h *openTransaction) bool {
	if t.ProducerID != h.ID || t.State != Ongoing && !t.ending() {
		return false
	}
	for _, p := range t.Writes.Partitions {
		if topic, _ := markedTopic(c, p.Table); topic != nil && topic.ID == h.Topic && p.Partition == h.Partition {
			return true
		}
	}
	return false
}

// abortOpen aborts h. It has no effect on a later transaction of the producer.
func (c *Coordinator) abortOpen(ctx context.Context, h *openTransaction) error {
	topic := c.o.Materializer.Catalog().TableByID(h.Topic)
	if topic == nil { // it was dropped in the meantime
		return nil
	}
	marker := kafkarecord.PublishMarker(topic, h.Partition, c.marker(Producer{h.ID, h.Epoch}, false))
	_, err := c.write(ctx, marker.WithOrigin(mutation.Origin{Transaction: h.Transaction}))
	if err == nil {
		c.o.Logger.Warn("kafka: a transaction was aborted that had ended everywhere else",
			"topic", topic.QualifiedName(), "partition", h.Partition, "producer", h.ID, "first_offset", h.First)
	}
	if problem.Is(err, problem.UnknownTable) { // the topic was dropped in the meantime
		return nil
	}
	return err
}
