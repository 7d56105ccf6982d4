package fetch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/matview"
)

// fetcher collects the records of one Fetch request, in one goroutine. As the protocol requires,
// the first record of a response may exceed the limits.
type fetcher struct {
	s           *Service
	q           *kmsg.FetchRequest
	set         *fetchSet
	partitions  []*fetchPartition // those of the set that were pending
	bytes       int               // of records so far
	maxBytes    int
	ahead       bool // an offset lies beyond the end known here
	encoder     recordEncoder
	remoteLimit <-chan time.Time // ends the wait for object storage
	remoteLate  bool             // remoteLimit has expired once
	nextCatalog <-chan struct{}  // closed when the catalog changes
	serving     node.Serving     // from before the partitions were opened
}

// fetchPartition is one partition's share.
type fetchPartition struct {
	slot     *fetchSlot
	request  kmsg.FetchRequestTopicPartition // a copy, with the offset in the log
	topic    *topic.Topic                    // nil if unknown
	batch    batches
	scan     partitionScan // has come to the end of batch
	start    log.Offset    // of the partition, when the request came
	stable   log.Offset    // where transactions that are not decided begin, when the partition was read last
	seen     log.Offset    // the topic's end then
	span     matview.Span  // the first that does not end before the last record; zero: not looked up
	turn     int           // the connection's last fetch that began with this partition, or 0
	epoch    int32         // the leader epoch
	code     errcode.Code
	full     bool // nothing more fits
	reading  bool // its read of object storage is unfinished
	replaced bool // see failReplaced

	succession *succession // nil unless topic is that of a predecessor
	beforeCopy bool        // the client asks for an offset that a change of the primary key has skipped
}

// newFetcher opens the pending partitions of a set. q gives the limits.
func newFetcher(ctx context.Context, s *Service, q *kmsg.FetchRequest, set *fetchSet, serving node.Serving) *fetcher {
	f := &fetcher{s: s, q: q, set: set, serving: serving, maxBytes: min(max(1, int(q.MaxBytes)), s.shares.limit(&s.o))}
	f.nextCatalog = *s.nextCatalog.Load()
	f.openPending(ctx)
	return f
}

// openPending returns the pending partitions, after adding those that are new to this request.
func (f *fetcher) openPending(ctx context.Context) []*fetchPartition {
	slots := f.set.take()
	topics := f.s.o.Topics.For(ctx, identity.Consume)
	pending := make([]*fetchPartition, len(slots))
	for i, slot := range slots {
		if slot.open == nil {
			slot.open = f.open(topics, slot)
			f.partitions = append(f.partitions, slot.open)
		}
		pending[i] = slot.open
	}
	return pending
}

// reopen discards what was read and checks the partitions again.
func (f *fetcher) reopen(ctx context.Context) {
	f.release()
	f.bytes = 0
	topics := f.s.o.Topics.For(ctx, identity.Consume)
	for _, p := range f.partitions {
		if !p.replaced {
			*p = *f.open(topics, p.slot)
		}
	}
}

// open checks what the client asks of a partition.
func (f *fetcher) open(topics *topic.View, slot *fetchSlot) *fetchPartition {
	t, code := topics.Find(slot.topic)
	p := &fetchPartition{slot: slot, request: slot.request, topic: t, code: code}
	r := &p.request
	if slot.replacedIn(topics.Set) {
		p.failReplaced()
	}
	if p.code != errcode.None {
		return p
	}
	slot.table, p.epoch = t.Table.ID, f.s.o.Node.PartitionEpoch(t.Table.ID)
	if !t.Has(r.Partition) {
		p.topic, p.code = nil, errcode.UnknownTopicOrPartition
		return p
	}
	if p.code = f.s.o.Node.CheckRead(t.Table.ID, r.CurrentLeaderEpoch); p.code != errcode.None || f.openPredecessor(p) {
		return p
	}
	at := t.Partition(r.Partition)
	if first := int64(t.Table.FirstOffset); r.FetchOffset >= 0 && r.FetchOffset < first {
		p.beforeCopy, r.FetchOffset = true, first
	}
	f.ahead = f.ahead || r.FetchOffset > int64(f.s.o.Log.End(at))
	p.start = f.s.o.Offsets.Start(t, at)
	if r.FetchOffset < 0 || log.Offset(r.FetchOffset) < p.start || log.Offset(r.FetchOffset) > f.s.o.Log.End(at) {
		p.code = errcode.OffsetOutOfRange
		return p
	}
	if t.HoldsBatches() {
		p.batch = &packedBatches{next: log.Offset(r.FetchOffset)}
	} else {
		p.batch = newRowBatches(log.Offset(r.FetchOffset), 0, &f.s.shared)
	}
	return p
}

// tables returns the tables of the open partitions.
func (f *fetcher) tables() (ids []log.TableID) {
	for _, p := range f.partitions {
		if p.topic != nil {
			ids = append(ids, p.topic.Table.ID)
		}
	}
	return ids
}

// failBeyondEnd sets code for each offset beyond the local end, because a lagging node cannot know
// whether it is out of range.
func (f *fetcher) failBeyondEnd(code errcode.Code) {
	for _, p := range f.partitions {
		if p.code == errcode.OffsetOutOfRange && p.topic != nil && p.request.FetchOffset > int64(f.s.o.Log.End(p.source())) {
			p.code = code
		}
	}
}

// fill reads what is there and fits, each partition in turn. ahead holds partitions that were read
// in advance.
func (f *fetcher) fill(ahead []*fetchPartition) {
	for _, p := range f.inTurn() {
		f.take(p, ahead)
		f.fillPartition(p)
	}
}

// inTurn returns the partitions in the order in which they are filled. The one that has waited longest
// for the first place comes first, so that none starves, however the client orders its requests.
func (f *fetcher) inTurn() []*fetchPartition {
	if len(f.partitions) < 2 {
		return f.partitions
	}
	sorted := slices.Clone(f.partitions)
	slices.SortStableFunc(sorted, func(a, b *fetchPartition) int { return cmp.Compare(a.turn, b.turn) })
	return sorted
}

// wantsMore reports whether the partition can take more records in this response.
func (p *fetchPartition) wantsMore() bool { return p.batch != nil && !p.full && p.code == errcode.None }

func (f *fetcher) fillPartition(p *fetchPartition) {
	if !p.wantsMore() {
		return
	}
	if p.seen = f.s.o.Log.End(p.source()); !f.s.o.Node.Serves(p.slot.table) {
		p.code = errcode.NotLeaderOrFollower
		return
	}
	switch b := p.batch.(type) {
	case *packedBatches:
		f.fillPacked(p, b)
	case *rowBatches:
		f.fillRows(p, b)
		f.endStretch(p, b)
	}
	if p.batch.size() < minReadAhead { // what many partitions have read would be much more than the response
		p.scan = partitionScan{}
	}
}

// release gives the buffers of all partitions back.
func (f *fetcher) release() {
	for _, p := range f.partitions {
		if p.batch != nil {
			p.batch.Release()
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
	p.full, p.reading = true, errors.Is(err, errStillReading)
	if p.batch.size() > 0 || p.reading || p.hasLostPredecessor(f.s.o.Materializer.Catalog()) {
		return
	}
	if node.IsElsewhere(err) || !f.serving.Has(p.slot.table) {
		p.code = errcode.NotLeaderOrFollower
		return
	}
	if problem.Is(err, problem.Trimmed) || problem.Is(err, problem.OutOfRange) {
		p.code = errcode.OffsetOutOfRange
		return
	}
	p.code = errcode.Storage
	f.s.o.Logger.Error("kafka: fetch failed", "topic", p.topic.Name, "partition", p.request.Partition,
		"offset", uint64(p.batch.nextOffset()), "error", err)
}

// complete reports whether there is nothing to wait for.
func (f *fetcher) complete() bool {
	waiting := len(f.set.slots) > len(f.partitions) // for the idle ones
	for _, p := range f.partitions {
		if p.code != errcode.None {
			return true
		}
		waiting = waiting || !p.full
	}
	return f.bytes >= max(0, int(f.q.MinBytes)) || f.bytes >= f.maxBytes || !waiting
}

// await reads new records until the request is complete or ctx ends.
func (f *fetcher) await(ctx context.Context) {
	for read := f.partitions; !f.complete(); {
		for _, p := range read {
			if p.wantsMore() && !f.watch(p) {
				return
			}
		}
		select {
		case <-f.set.ready:
		case <-f.nextCatalog:
			f.followCatalog()
		case <-f.serving.Changed():
			f.serving = f.s.o.Node.Serving()
			f.set.markAll()
			f.reopen(ctx)
		case <-ctx.Done():
			return
		}
		read = f.openPending(ctx)
		for _, p := range read {
			f.fillPartition(p)
		}
	}
}

// watch makes the partition pending when it has more than was read. It reports whether it could.
func (f *fetcher) watch(p *fetchPartition) bool {
	if p.succession != nil || !p.topic.HoldsBatches() && p.stable < p.seen { // a span can end without a change in this partition
		f.set.poll(p.slot)
		return true
	}
	err := f.set.watch(f.s.o.Log, p.slot, p.source(), p.seen)
	if err != nil {
		f.fail(p, err)
	}
	return err == nil
}

// suspend prepares the set for the session's next request. A partition stays pending until the
// client has moved to its end, because a client may discard a response.
func (f *fetcher) suspend() {
	for _, p := range f.partitions {
		p.slot.open = nil
		if !p.wantsMore() || log.Offset(p.request.FetchOffset) != p.seen || !f.watch(p) {
			f.set.mark(p.slot)
		}
	}
}

// recheck removes the records that the caller may no longer consume.
func (f *fetcher) recheck(topics *topic.View) {
	f.failReplaced()
	for _, p := range f.partitions {
		if p.topic != nil && !topics.May(p.requested()) {
			p.topic, p.batch, p.code = nil, nil, errcode.TopicAuthorization
		}
	}
}

// response lists the partitions with records, an error, or bounds that the client does not know. For
// a full request these are all partitions, in its order.
func (f *fetcher) response() []kmsg.FetchResponseTopic {
	var topics []kmsg.FetchResponseTopic
	for _, p := range f.partitions {
		r := f.partitionResponse(p)
		if p.topic != nil && !f.serving.Has(p.slot.table) { // its offsets and its error may be those of an empty log
			p.topic, p.code = nil, errcode.NotLeaderOrFollower
			r = f.partitionResponse(p)
		}
		if !p.slot.report(&r) {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != p.slot.topic {
			topics = append(topics, kmsg.FetchResponseTopic{Topic: p.slot.topic})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, r)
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
		if f.q.IsolationLevel == protocol.ReadCommitted {
			r.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
		}
		return r
	}
	at := p.source()
	r.HighWatermark = int64(f.s.o.Log.End(at)) // read after the records: it never lies below them
	if p.batch != nil && !p.topic.HoldsBatches() && f.s.o.Materializer.Readiness().HasSpans(p.topic.Table) {
		r.HighWatermark = int64(max(p.stable, p.batch.nextOffset()))
	}
	r.LastStableOffset = r.HighWatermark
	if p.batch == nil { // nothing was read
		p.start, p.stable = f.s.o.Offsets.Start(p.topic, at), log.Offset(r.HighWatermark)
	}
	r.LogStartOffset = int64(p.start)
	if p.topic.HoldsBatches() {
		r.LastStableOffset = int64(max(p.stable, p.start))
	}
	if p.succession != nil {
		r.HighWatermark, r.LastStableOffset = p.succession.watermark, p.succession.watermark
	}
	if f.q.IsolationLevel == protocol.ReadCommitted {
		var err error
		if r.AbortedTransactions, err = f.aborted(p); err != nil { // records without it would be taken for committed
			f.s.o.Logger.Error("kafka: the aborted transactions cannot be read", "topic", p.topic.Name, "partition", p.request.Partition, "error", err)
			r.ErrorCode = errcode.Storage
			return r
		}
	}
	if p.batch != nil {
		r.RecordBatches = p.batch.finish()
	}
	return r
}

// replacedIn reports whether the topic that the slot has read was dropped or renamed. Its name may now
// belong to another topic.
func (slot *fetchSlot) replacedIn(all *topic.Set) bool {
	t := all.ByName(slot.topic)
	return slot.table != 0 && (t == nil || t.Table.ID != slot.table)
}

// failReplaced gives an error to the open partitions whose topic was dropped or renamed.
func (f *fetcher) failReplaced() {
	all := f.s.o.Topics.Current()
	for _, p := range f.partitions {
		if p.slot.replacedIn(all) {
			p.failReplaced()
		}
	}
}

// failReplaced reports the topic as unknown. The next request looks up the name again.
func (p *fetchPartition) failReplaced() {
	p.topic, p.batch, p.code, p.replaced = nil, nil, errcode.UnknownTopicOrPartition, true
	p.slot.table = 0
}

// followCatalog checks all partitions after a change of the catalog, including the idle ones.
func (f *fetcher) followCatalog() {
	f.nextCatalog = *f.s.nextCatalog.Load()
	f.failReplaced()
	all := f.s.o.Topics.Current()
	for _, slot := range f.set.slots {
		if slot.replacedIn(all) {
			f.set.mark(slot)
		}
	}
}
