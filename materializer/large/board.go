package large

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
)

// Board shows the unfinished transactions of all Raft groups, as far as this node has applied them.
// It is safe for concurrent use.
type Board struct {
	mu      sync.Mutex // serializes Publish
	current atomic.Pointer[posting]
	driven  sync.Map // the IDs that a goroutine of this node is committing or settling
	omitted sync.Map // the arguments of Omit

	ended *prometheus.CounterVec
	waits prometheus.Counter
}

type posting struct {
	records  Records
	replaced chan struct{}
	moment   Moment
	recent   Records // the last of those that have ended, oldest first
}

// Moment counts the transactions that have left a Board.
type Moment uint64

// maxRecent is the number of ended transactions whose tables a Board remembers.
const maxRecent = 64

// NewBoard returns an empty Board. It registers its metrics unless r is nil.
func NewBoard(r prometheus.Registerer) *Board {
	f := metric.New(r, "kalam_large_")
	b := &Board{
		ended: f.Counters("commits_total", "Large commits that this node has run (committed, failed) or taken over (finished, discarded).", "outcome"),
		waits: f.Counter("waits_total", "Times that a request has waited for the fence of a large transaction."),
	}
	b.current.Store(&posting{replaced: make(chan struct{})})
	f.GaugeFunc("transactions", "Large transactions that are being staged or applied.", func() float64 { return float64(len(b.Records())) })
	f.GaugeFunc("pending_chunks", "Chunks of large transactions that are staged but not applied.", func() (n float64) {
		for _, r := range b.Records() {
			n += float64(r.Chunks - r.Chunk)
		}
		return n
	})
	return b
}

// Records returns the unfinished transactions.
func (b *Board) Records() Records { return b.current.Load().records }

// Omit makes apply ignore the steps of a transaction, and Settle revoke its decision. Only a restore
// may call it, before it replays that decision, and only if the replay ends before the last step.
// The transaction must not be Exposed.
func (b *Board) Omit(id ID) { b.omitted.Store(id, nil) }

// Publish replaces the records of a group.
func (b *Board) Publish(group log.GroupID, records Records) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.current.Load()
	all := append(old.records.without(func(r *Record) bool { return r.Group == group }), records...)
	ended := old.records.without(func(r *Record) bool { return all.find(r.ID) != nil })
	recent := append(slices.Clip(old.recent), ended...)
	b.current.Store(&posting{all, make(chan struct{}), old.moment + Moment(len(ended)), recent[max(0, len(recent)-maxRecent):]})
	close(old.replaced)
}

// Now returns the argument with which MayHaveApplied concerns later reads.
func (b *Board) Now() Moment { return b.current.Load().moment }

// MayHaveApplied reports whether a read of a table since a moment may have seen a part of a transaction.
func (b *Board) MayHaveApplied(id log.TableID, since Moment) bool {
	p := b.current.Load()
	n := int(p.moment - since)
	return n > len(p.recent) || slices.ContainsFunc(p.recent[len(p.recent)-n:], func(r *Record) bool { return r.Writes(id) }) ||
		slices.ContainsFunc(p.records, func(r *Record) bool { return r.Decided != 0 && r.Writes(id) })
}

// Await waits for the end of the transactions that match now, and reports whether there were any.
func (b *Board) Await(ctx context.Context, matches func(*Record) bool) (waited bool, _ error) {
	for _, r := range b.Records() {
		if !matches(r) {
			continue
		}
		waited = true
		if err := b.AwaitEnd(ctx, r.ID); err != nil {
			return true, err
		}
	}
	return waited, nil
}

// AwaitEnd waits until a transaction is applied or discarded.
func (b *Board) AwaitEnd(ctx context.Context, id ID) error {
	b.waits.Inc()
	ctx, done := lock.Waiting(ctx)
	defer done()
	for p := b.current.Load(); p.records.find(id) != nil; p = b.current.Load() {
		select {
		case <-p.replaced:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
