package admission

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
)

const (
	// Negligible is the number of bytes that a request may use without a reservation.
	Negligible = 64 << 10

	largestMedium = 1 << 20 // bytes of a reservation in the medium lane

	// MemoryPatience is how long a request waits for memory if its client can be told to retry.
	MemoryPatience = 5 * time.Second
	// DeadlockPatience is how long a request waits for memory if the holders of that memory may be
	// waiting for it.
	DeadlockPatience = time.Minute
)

// MemoryBudget limits the memory of a node's requests and live results. Requests wait for their
// memory in lanes by size, so none waits behind a much larger one. Live results do not wait; see
// MemoryAccount. A nil MemoryBudget has no limit. It is safe for concurrent use.
type MemoryBudget struct {
	limit   int64
	monitor *Monitor

	input, bulk *memoryLane // see Input
	bulkTurn    *Gate       // is held by the Input in bulk

	medium    *memoryLane
	large     *memoryLane // shrinks as the live results grow
	oversized *memoryLane // for one request at a time

	mu      sync.Mutex
	results int64 // bytes of all accounts
	byUser  map[user]int64
}

// NewMemoryBudget returns a budget of limit bytes, or nil if limit is 0. The monitor may be nil.
func NewMemoryBudget(m *Monitor, limit int64) *MemoryBudget {
	if limit == 0 {
		return nil
	}
	b := &MemoryBudget{limit: limit, monitor: m, byUser: map[user]int64{}}
	b.input, b.bulk, b.bulkTurn = newMemoryLane(m, limit/4), newMemoryLane(m, 0), newMemoryGate(m)
	b.medium, b.large, b.oversized = newMemoryLane(m, limit/8), newMemoryLane(m, b.largeLimitLocked()), newMemoryLane(m, 0)
	return b
}

func (b *MemoryBudget) largeLimitLocked() int64 { return max(b.limit/8*5-b.results, b.limit/8) }

// Reserve waits until the request in ctx may use the given memory, which it holds until it calls
// release. A request must not wait for a second reservation while it holds one. The errors are those of
// Gate.Acquire.
func (b *MemoryBudget) Reserve(ctx context.Context, bytes int64) (release func(), err error) {
	if b == nil || bytes <= Negligible {
		return func() {}, nil
	}
	lane, u := b.laneFor(bytes), userOf(ctx)
	var spare *Gate
	if holdsLocks(ctx) {
		spare = lane.spareForLocks
	}
	if spare, err = lane.acquire(ctx, u, bytes, spare); err != nil {
		return nil, err
	}
	return lane.releaser(u, bytes, spare), nil
}

// TryReserve is like Reserve, but returns nil instead of waiting.
func (b *MemoryBudget) TryReserve(ctx context.Context, bytes int64) (release func()) {
	if b == nil || bytes <= Negligible {
		return func() {}
	}
	lane, u := b.laneFor(bytes), userOf(ctx)
	if !lane.tryAcquire(u, bytes) {
		return nil
	}
	return lane.releaser(u, bytes, nil)
}

func (b *MemoryBudget) laneFor(bytes int64) *memoryLane {
	switch {
	case bytes <= largestMedium:
		return b.medium
	case bytes <= b.large.share():
		return b.large
	}
	return b.oversized
}

// Used returns the bytes that are reserved for requests and for live results.
func (b *MemoryBudget) Used() (requests, results int64) {
	if b == nil {
		return 0, 0
	}
	for _, lane := range []*memoryLane{b.input, b.bulk, b.medium, b.large, b.oversized} {
		requests += lane.node.Held()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return requests, b.results
}

// Register registers the metrics of b.
func (b *MemoryBudget) Register(r prometheus.Registerer) {
	f := metric.New(r, "kalam_admission_")
	f.GaugeFunc("request_bytes", "Memory that is reserved for statements and uploads.", func() float64 {
		requests, _ := b.Used()
		return float64(requests)
	})
	f.GaugeFunc("result_bytes", "Memory of the results of live queries.", func() float64 {
		_, results := b.Used()
		return float64(results)
	})
}

type locksKey struct{}

// WithLocks returns the context for reserving memory while holding locks. The holders of the memory may
// be waiting for those locks, so one such request at a time exceeds the budget. The others give up after
// DeadlockPatience.
func WithLocks(ctx context.Context) context.Context { return context.WithValue(ctx, locksKey{}, true) }

func holdsLocks(ctx context.Context) bool { return ctx.Value(locksKey{}) != nil }
