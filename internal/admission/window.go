package admission

import (
	"context"
	"sync"
	"time"
)

// Writes are admitted in two lanes, so a small one never waits for the room that a large one needs.
const (
	smallLane = iota
	largeLane
	lanes
)

const (
	largestSmall  = 32 << 10 // bytes of a write in the small lane
	writeOverhead = 256      // what a write costs beyond its bytes, in bytes
)

// IsSmall reports whether a write of the given size is admitted apart from the large ones.
func IsSmall(bytes int) bool { return bytes <= largestSmall }

// classify returns the lane and the units of a write of the given size.
func classify(bytes int) (lane int, units int64) {
	if !IsSmall(bytes) {
		lane = largeLane
	}
	return lane, int64(bytes) + writeOverhead
}

const (
	targetDelay = 80 * time.Millisecond  // that admitted writes may add to the latency of a lone one
	longestBase = 250 * time.Millisecond // a lone write that takes longer has waited for other nodes' writes

	firstWindow   = 1 << 20
	leastWindow   = 8 << 10
	largestWindow = 16 << 20
	// While large writes cause the delay, the small lane keeps half of their bytes, up to this limit.
	largestShare = 128 << 10
	// A window that has been unused for this long starts again, because the next writes may cost more.
	windowLifetime = time.Second
)

// Window admits as many writes to a Raft group as the group completes within a short delay. It learns
// that amount from the latency of the writes, so it covers the disk, the network, apply, and the writes
// of other nodes. It is safe for concurrent use.
type Window struct {
	gates [lanes]*Gate
	// bypass admits a few small writes of users who do not wait, while others do. The first in the queue
	// would still wait until a write is applied, and then for the large one that is admitted with it.
	bypass *Gate

	mu     sync.Mutex
	limits [lanes]int64
	used   [lanes]time.Time // when a write was last completed
	base   time.Duration    // latency of a lone small write
}

// NewWindow returns the Window of the group that subject names. The monitor may be nil.
func NewWindow(m *Monitor, subject string) *Window {
	w := &Window{bypass: NewGate(GateOptions{Limit: largestSmall})}
	for lane := range lanes {
		w.limits[lane] = firstWindow
		w.gates[lane] = NewGate(GateOptions{Limit: firstWindow, Overdraws: true, Lends: true, Cause: Cause{Apply, subject}, Monitor: m})
	}
	return w
}

// Ticket is an admitted write. The zero value is a write of the server itself.
type Ticket struct {
	window   *Window
	bypassed bool
	lane     int
	units    int64
	load     int64 // units in the lane at the admission, including its own
	alone    bool
	admitted time.Time
}

// Enter waits until a write of the given size may be proposed. The size includes an allowance for work
// that does not follow from its bytes. The server's own writes never wait.
// The errors are those of Gate.Acquire. Unless there is one, the caller must call Ticket.Done.
func (w *Window) Enter(ctx context.Context, bytes int) (Ticket, error) {
	if ConnectionOf(ctx) == 0 {
		return Ticket{}, nil
	}
	lane, units := classify(bytes)
	gate := w.gates[lane]
	if gate.Held() == 0 {
		w.restartIfUnused(lane)
	}
	if !gate.TryAcquire(units) {
		if lane == smallLane && gate.onlyOthersWait(ctx) && w.bypass.TryAcquire(units) {
			markAdmitted(ctx)
			return Ticket{window: w, bypassed: true, units: units}, nil
		}
		if err := waitPatiently(ctx, func(ctx context.Context) error { return gate.Acquire(ctx, units) }); err != nil {
			return Ticket{}, err
		}
	}
	markAdmitted(ctx)
	t := Ticket{window: w, lane: lane, units: units, load: gate.Held(), admitted: now()}
	t.alone = lane == smallLane && t.load == units && w.gates[largeLane].Held() == 0
	return t, nil
}

func (w *Window) restartIfUnused(lane int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limits[lane] != firstWindow && now().Sub(w.used[lane]) > windowLifetime {
		w.setLimitLocked(lane, firstWindow)
	}
}

// Done ends a write. The latency counts only if the write was applied.
func (t Ticket) Done(applied bool) {
	if t.window == nil {
		return
	}
	if t.bypassed {
		t.window.bypass.Release(t.units)
		return
	}
	if applied {
		t.window.adapt(t)
	}
	t.window.gates[t.lane].Release(t.units)
}

// adapt moves the limit toward the load at which the latency of t would have been the allowed one.
func (w *Window) adapt(t Ticket) {
	at := now()
	latency := max(at.Sub(t.admitted), time.Microsecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used[t.lane] = at
	if t.alone {
		w.base += (min(latency, longestBase) - w.base) / 8
	}
	allowed := w.base + targetDelay
	fitting := int64(float64(t.load) * float64(allowed) / float64(latency))
	limit := w.limits[t.lane]
	if latency <= allowed {
		w.setLimitLocked(t.lane, max(limit, min(fitting, 2*t.load, largestWindow)))
		return
	}
	least := int64(leastWindow)
	if t.lane == smallLane {
		least = max(least, min(w.gates[largeLane].Held()/2, largestShare))
	}
	w.setLimitLocked(t.lane, max(min(limit, fitting), least))
}

func (w *Window) setLimitLocked(lane int, limit int64) {
	if limit != w.limits[lane] {
		w.limits[lane] = limit
		w.gates[lane].SetLimit(limit)
	}
}
