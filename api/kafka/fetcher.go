package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// fetcher gathers the records of one Fetch request. Its limits are soft as the protocol wants them:
// the first record of a response comes whole whatever its size. Used by one goroutine.
type fetcher struct {
	s          *Server
	q          *kmsg.FetchRequest
	partitions []*fetchPartition // in the order of the request
	// where filling begins, so that no partition starves behind a full one
	turn     int
	bytes    int // of records so far
	maxBytes int
	epoch    int32
	ahead    bool // an offset lies beyond the end known here
	encoder  recordEncoder
}

// fetchPartition is one partition's share.
type fetchPartition struct {
	request *kmsg.FetchRequestTopicPartition
	topic   *topic // nil if unknown
	batch   gathered
	scan    partitionScan // has come to the end of batch
	start   log.Offset    // of the partition, when the request came
	stable  log.Offset    // where transactions that are not decided begin, when the partition was read last
	seen    log.Offset    // the topic's end then
	code    errorCode
	full    bool // nothing more fits
}

func newFetcher(ctx context.Context, s *Server, q *kmsg.FetchRequest, turn int) *fetcher {
	f := &fetcher{s: s, q: q, turn: turn, maxBytes: min(max(1, int(q.MaxBytes)), s.o.MaxFetchBytes), epoch: s.epoch()}
	topics := s.topicsFor(ctx, identity.Consume)
	for i := range q.Topics {
		t, code := topics.find(q.Topics[i].Topic)
		for j := range q.Topics[i].Partitions {
			f.partitions = append(f.partitions, f.open(t, code, &q.Topics[i].Partitions[j]))
		}
	}
	f.refuseRepeated()
	return f
}

// refuseRepeated leaves each partition in one place: what a request can make the server do is
// bounded by what there is.
func (f *fetcher) refuseRepeated() {
	type place struct {
		topic     topicID
		partition int32
	}
	seen := make(map[place]bool, len(f.partitions))
	for _, p := range f.partitions {
		if p.topic == nil {
			continue
		}
		at := place{p.topic.id, p.request.Partition}
		if seen[at] {
			p.code, p.batch = errInvalidRequest, nil
		}
		seen[at] = true
	}
}

// open checks a partition's part of the request. code says why there is no topic.
func (f *fetcher) open(t *topic, code errorCode, r *kmsg.FetchRequestTopicPartition) *fetchPartition {
	p := &fetchPartition{request: r, topic: t, code: code}
	if code != errNone {
		return p
	}
	if !t.has(r.Partition) {
		p.topic, p.code = nil, errUnknownTopicOrPartition
		return p
	}
	if p.code = checkEpoch(r.CurrentLeaderEpoch, f.epoch); p.code != errNone {
		return p
	}
	at := t.partition(r.Partition)
	f.ahead = f.ahead || r.FetchOffset > int64(f.s.o.Log.End(at))
	p.start = f.s.startOf(t, at)
	if r.FetchOffset < 0 || log.Offset(r.FetchOffset) < p.start || log.Offset(r.FetchOffset) > f.s.o.Log.End(at) {
		p.code = errOffsetOutOfRange
		return p
	}
	if t.made() {
		p.batch = &packedBatches{next: log.Offset(r.FetchOffset)}
	} else {
		p.batch = newBatches(log.Offset(r.FetchOffset), &f.s.shared)
	}
	return p
}

// giveUp answers every partition that lies beyond the end known here with the code instead: whether
// it is out of range cannot be told.
func (f *fetcher) giveUp(code errorCode) {
	for _, p := range f.partitions {
		if p.code == errOffsetOutOfRange && p.topic != nil && p.request.FetchOffset > int64(f.s.o.Log.End(p.topic.partition(p.request.Partition))) {
			p.code = code
		}
	}
}

// fill reads what is there and fits, each partition in turn.
func (f *fetcher) fill() {
	n := len(f.partitions)
	for i := range n {
		p := f.partitions[(i+f.turn)%n]
		if p.batch != nil && !p.full && p.code == errNone {
			f.fillPartition(p)
		}
	}
}

func (f *fetcher) fillPartition(p *fetchPartition) {
	p.seen = f.s.o.Log.End(p.topic.partition(p.request.Partition))
	switch b := p.batch.(type) {
	case *packedBatches:
		f.fillPacked(p, b)
	case *batchBuilder:
		f.fillRows(p, b)
	}
	if p.batch.size() < aheadLeast { // what many partitions have read would be much more than the response
		p.scan = partitionScan{}
	}
}

// release gives the buffers of all partitions back.
func (f *fetcher) release() {
	for _, p := range f.partitions {
		if p.batch != nil {
			p.batch.release()
		}
	}
}

// room is how many bytes of records the partition may still take.
func (f *fetcher) room(p *fetchPartition) int {
	return min(f.maxBytes-f.bytes, int(p.request.PartitionMaxBytes)-p.batch.size())
}

// fail ends a partition's share. What was gathered before the failure is still delivered: the next
// request meets it again.
func (f *fetcher) fail(p *fetchPartition, err error) {
	p.full = true
	if p.batch.size() > 0 {
		return
	}
	if problem.Is(err, problem.Trimmed) || problem.Is(err, problem.OutOfRange) {
		p.code = errOffsetOutOfRange
		return
	}
	p.code = errStorage
	f.s.o.Logger.Error("kafka: fetch failed", "topic", p.topic.name, "partition", p.request.Partition,
		"offset", uint64(p.batch.ahead()), "error", err)
}

// complete reports whether there is nothing to wait for.
func (f *fetcher) complete() bool {
	waiting := false
	for _, p := range f.partitions {
		if p.code != errNone {
			return true
		}
		waiting = waiting || !p.full
	}
	return f.bytes >= max(0, int(f.q.MinBytes)) || f.bytes >= f.maxBytes || !waiting && len(f.partitions) > 0
}

// await fills on until the request is complete, the wait is over or ctx ends.
func (f *fetcher) await(ctx context.Context, wait time.Duration) {
	if wait <= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for !f.complete() && f.waitAny(ctx) {
		f.fill()
	}
}

// waitAny returns true when a partition has more than was read of it, false when ctx is done.
func (f *fetcher) waitAny(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	woken := make(chan struct{}, 1)
	var waiters sync.WaitGroup
	for _, p := range f.partitions {
		if p.batch == nil || p.full {
			continue
		}
		at, seen := p.topic.partition(p.request.Partition), p.seen
		waiters.Go(func() {
			if f.s.o.Log.WaitEnd(ctx, at, seen) != nil {
				return
			}
			select {
			case woken <- struct{}{}:
			default:
			}
		})
	}
	more := false
	select {
	case <-woken:
		more = true
	case <-ctx.Done():
	}
	cancel()
	waiters.Wait()
	return more
}

// recheck takes back what the caller may not consume any more.
func (f *fetcher) recheck(topics *ownTopics) {
	for _, p := range f.partitions {
		if p.topic != nil && !topics.may(p.topic) {
			p.topic, p.batch, p.code = nil, nil, errTopicAuthorization
		}
	}
}

// response lists the partitions as they were asked for.
func (f *fetcher) response() []kmsg.FetchResponseTopic {
	topics := make([]kmsg.FetchResponseTopic, len(f.q.Topics))
	next := 0
	for i := range topics {
		topics[i] = kmsg.NewFetchResponseTopic()
		topics[i].Topic = f.q.Topics[i].Topic
		for range f.q.Topics[i].Partitions {
			topics[i].Partitions = append(topics[i].Partitions, f.partitionResponse(f.partitions[next]))
			next++
		}
	}
	return topics
}

func (f *fetcher) partitionResponse(p *fetchPartition) kmsg.FetchResponseTopicPartition {
	r := kmsg.NewFetchResponseTopicPartition()
	r.Partition = p.request.Partition
	r.ErrorCode = p.code
	r.PreferredReadReplica = -1
	r.HighWatermark, r.LastStableOffset, r.LogStartOffset = -1, -1, -1
	r.RecordBatches = []byte{}
	if p.topic == nil {
		if f.q.IsolationLevel == readCommitted {
			r.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
		}
		return r
	}
	at := p.topic.partition(p.request.Partition)
	r.HighWatermark = int64(f.s.o.Log.End(at)) // read after the records: it never lies below them
	r.LastStableOffset = r.HighWatermark
	if p.batch == nil { // nothing was read
		p.start, p.stable = f.s.startOf(p.topic, at), log.Offset(r.HighWatermark)
	}
	r.LogStartOffset = int64(p.start)
	if p.topic.made() {
		r.LastStableOffset = int64(p.stable)
	}
	if f.q.IsolationLevel == readCommitted {
		var err error
		if r.AbortedTransactions, err = f.aborted(p); err != nil { // records without it would be taken for committed
			f.s.o.Logger.Error("kafka: the aborted transactions cannot be read", "topic", p.topic.name, "partition", p.request.Partition, "error", err)
			r.ErrorCode = errStorage
			return r
		}
	}
	if p.batch != nil {
		r.RecordBatches = p.batch.finish()
	}
	return r
}
