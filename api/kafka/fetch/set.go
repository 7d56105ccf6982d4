package fetch

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/log"
)

// fetchSet is the set of partitions that a consumer fetches, for one request or for a session. A
// partition is either pending, which means that a fetch must examine it, or idle: the consumer has
// all its records, and the log makes it pending when it grows. Idle partitions cost a fetch nothing.
// A fetchSet is used by one goroutine; only mark is also called by the log.
type fetchSet struct {
	slots map[fetchKey]*fetchSlot
	bytes int           // estimated memory of the slots
	ready chan struct{} // receives a token when an idle partition becomes pending

	mu      sync.Mutex // guards pending and fetchSlot.pending
	pending []*fetchSlot
}

type fetchKey struct {
	topic     string // as the client spells it
	partition int32
}

// fetchSlot is a partition of a fetchSet.
type fetchSlot struct {
	topic    string
	table    log.TableID                     // of the topic that was read last, or zero
	request  kmsg.FetchRequestTopicPartition // the last that the client sent
	reported fetchBounds                     // in the last response that had the partition
	open     *fetchPartition                 // in the current request, or nil
	stop     func()                          // cancels the log's notification, or is nil
	pending  bool
}

// fetchBounds are the offsets whose change an incremental response reports.
type fetchBounds struct{ start, stable, end int64 }

// unreported differs from the bounds of every readable partition.
var unreported = fetchBounds{-1, -1, -1}

// slotBytes is the approximate memory of a slot with its map entry and notification.
const slotBytes = 400

func newFetchSet() *fetchSet {
	return &fetchSet{slots: map[fetchKey]*fetchSlot{}, ready: make(chan struct{}, 1)}
}

// update applies a request. The partitions that it lists become pending, in its order. If it lists
// one twice, the last entry counts.
func (s *fetchSet) update(q *kmsg.FetchRequest) {
	for i := range q.Topics {
		for _, r := range q.Topics[i].Partitions {
			key := fetchKey{q.Topics[i].Topic, r.Partition}
			slot := s.slots[key]
			if slot == nil {
				slot = &fetchSlot{topic: key.topic, reported: unreported}
				s.slots[key] = slot
				s.bytes += slotBytes + len(key.topic)
			}
			r.UnknownTags = kmsg.Tags{} // they would keep the request's frame in memory
			slot.request = r
			s.mark(slot)
		}
	}
	if len(q.ForgottenTopics) > 0 {
		s.forget(q.ForgottenTopics)
	}
}

func (s *fetchSet) forget(topics []kmsg.FetchRequestForgottenTopic) {
	for _, t := range topics {
		for _, partition := range t.Partitions {
			key := fetchKey{t.Topic, partition}
			if slot := s.slots[key]; slot != nil {
				slot.unwatch()
				delete(s.slots, key)
				s.bytes -= slotBytes + len(key.topic)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = slices.DeleteFunc(s.pending, func(slot *fetchSlot) bool {
		return s.slots[fetchKey{slot.topic, slot.request.Partition}] == nil
	})
}

// mark makes a partition pending.
func (s *fetchSet) mark(slot *fetchSlot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slot.pending {
		slot.pending = true
		s.pending = append(s.pending, slot)
	}
}

func (s *fetchSet) markAll() {
	for _, slot := range s.slots {
		s.mark(slot)
	}
}

// take returns the pending partitions. The caller must later mark or watch those that remain of
// interest.
func (s *fetchSet) take() []*fetchSlot {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.pending
	s.pending = nil
	for _, slot := range taken {
		slot.pending = false
	}
	return taken
}

// watch makes a partition pending when it grows beyond end.
func (s *fetchSet) watch(l Log, slot *fetchSlot, at log.Partition, end log.Offset) (err error) {
	slot.unwatch()
	slot.stop, err = l.AfterEnd(at, end, func() { s.wake(slot) })
	return err
}

// poll makes a partition pending after a short time.
func (s *fetchSet) poll(slot *fetchSlot) {
	const interval = 20 * time.Millisecond
	slot.unwatch()
	woken := make(chan struct{})
	timer := time.AfterFunc(interval, func() {
		s.wake(slot)
		close(woken)
	})
	slot.stop = func() {
		if !timer.Stop() {
			<-woken
		}
	}
}

func (s *fetchSet) wake(slot *fetchSlot) {
	s.mark(slot)
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

// close cancels all notifications.
func (s *fetchSet) close() {
	for _, slot := range s.slots {
		slot.unwatch()
	}
}

func (slot *fetchSlot) unwatch() {
	if slot.stop != nil {
		slot.stop()
		slot.stop = nil
	}
}

// report reports whether an incremental response must include r, and records what the client knows
// afterwards.
func (slot *fetchSlot) report(r *kmsg.FetchResponseTopicPartition) bool {
	if r.ErrorCode != errcode.None || r.PreferredReadReplica >= 0 {
		slot.reported = unreported
		return true
	}
	before := slot.reported
	slot.reported = fetchBounds{r.LogStartOffset, r.LastStableOffset, r.HighWatermark}
	return len(r.RecordBatches) > 0 || slot.reported != before
}
