package fetch

import (
	"context"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/concurrent/parallel"
	"kalamlog.dev/kalam/log"
)

// A consumer that is behind takes a while to decode a response before it asks for the next one.
// Meanwhile the server gathers what that will be.
const (
	// minReadAhead is how large a response must have been.
	minReadAhead = 64 << 10
	// maxReadAhead bounds what is gathered for all connections together.
	maxReadAhead = 64 << 20
	// readAheadTTL is how long unused records are kept.
	readAheadTTL = 2 * time.Second
)

// readAhead is what a client will likely ask for. It belongs to whoever takes it from Connection.next.
type readAhead struct {
	fetcher *fetcher // once done is closed
	bytes   int64    // it may take
	done    chan struct{}
	forget  *time.Timer
}

// gatherAhead begins to gather the answer to q, the request that a client is expected to send next.
// scans have come to where its partitions go on.
func (p *Connection) gatherAhead(ctx context.Context, s *Service, q *kmsg.FetchRequest, scans []partitionScan) {
	a := &readAhead{bytes: int64(q.MaxBytes), done: make(chan struct{})}
	if a.bytes < minReadAhead || len(q.Topics) == 0 {
		return
	}
	if s.ahead.Add(a.bytes) > maxReadAhead {
		s.ahead.Add(-a.bytes)
		return
	}
	s.wg.Go(func() {
		defer close(a.done)
		set := newFetchSet()
		set.update(q)
		a.fetcher = newFetcher(ctx, s, q, set, s.o.Node.Serving())
		for i, to := range a.fetcher.partitions {
			if to.slot.table == scans[i].table { // a change of its key replaces a table
				to.scan = scans[i]
			}
		}
		a.fetcher.fillInParallel()
	})
	p.next.Store(a)
	a.forget = time.AfterFunc(readAheadTTL, func() {
		if p.next.CompareAndSwap(a, nil) {
			a.drop()
		}
	})
}

// fillInParallel divides the partitions, and the limit in proportion, among the processors. Each share
// can exceed its limit by one record, so take checks the limits again.
func (f *fetcher) fillInParallel() {
	n := len(f.partitions)
	shares := max(1, min(n, runtime.GOMAXPROCS(0), f.maxBytes/rowsPerFetch))
	parallel.For(shares, func(i int) {
		share := *f
		share.partitions = f.partitions[i*n/shares : (i+1)*n/shares]
		share.maxBytes = f.maxBytes * len(share.partitions) / n
		share.fill(nil)
	})
}

// fill fills f, using what was gathered for it.
func (p *Connection) fill(f *fetcher) {
	var ahead []*fetchPartition
	if a := p.next.Swap(nil); a != nil {
		defer a.drop()
		<-a.done
		if a.fetcher.q.IsolationLevel == f.q.IsolationLevel {
			ahead = a.fetcher.partitions
		}
	}
	for _, to := range f.partitions {
		if to.topic != nil {
			to.turn = p.turns[to.topic.Partition(to.request.Partition)]
		}
	}
	f.fill(ahead)
}

// take gives a partition the records that were gathered for it, if they fit and have the table's
// current columns.
func (f *fetcher) take(to *fetchPartition, ahead []*fetchPartition) {
	if len(ahead) == 0 || to.code != errcode.None || f.s.o.Offsets.InFiles(to.topic, to.request.Partition, log.Offset(to.request.FetchOffset)) {
		return
	}
	i := slices.IndexFunc(ahead, func(from *fetchPartition) bool {
		return from.code == errcode.None && from.topic.ID == to.topic.ID && from.topic.Rows == to.topic.Rows && from.epoch == to.epoch &&
			from.request.Partition == to.request.Partition && from.request.FetchOffset == to.request.FetchOffset
	})
	if i < 0 {
		return
	}
	if from := ahead[i]; from.batch != nil && from.batch.size() > 0 && from.batch.size() <= f.room(to) {
		to.batch, to.scan, to.seen, to.stable, to.full = from.batch, from.scan, from.seen, from.stable, from.full
		from.batch = nil
		f.bytes += to.batch.size()
	}
}

// drop releases the records that were not used.
func (a *readAhead) drop() {
	a.forget.Stop()
	<-a.done
	a.fetcher.release()
	a.fetcher.s.ahead.Add(-a.bytes)
}

// nextRequest returns the request that a client sends next if it reads on, and the scan of each of its
// partitions: those of which there was more than fitted, and which the next response will reach.
func (f *fetcher) nextRequest() (*kmsg.FetchRequest, []partitionScan) {
	q, scans := kmsg.FetchRequest{IsolationLevel: f.q.IsolationLevel, MinBytes: f.q.MinBytes}, []partitionScan(nil)
	room, largest := 0, 0
	for _, p := range f.partitions {
		if p.batch != nil {
			largest = max(largest, p.batch.size())
		}
	}
	for _, p := range f.inTurn() {
		if len(scans)*largest+largest/2 < f.maxBytes && p.full && !p.reading && p.code == errcode.None && p.succession == nil &&
			!f.s.o.Offsets.InFiles(p.topic, p.request.Partition, p.batch.nextOffset()) {
			part := p.request
			part.FetchOffset = int64(p.batch.nextOffset())
			q.Topics = append(q.Topics, kmsg.FetchRequestTopic{
				Topic: p.slot.topic, Partitions: []kmsg.FetchRequestTopicPartition{part},
			})
			scans = append(scans, p.scan)
			room += max(int(part.PartitionMaxBytes), p.batch.size())
		}
	}
	q.MaxBytes = int32(min(room, f.maxBytes))
	return &q, scans
}
