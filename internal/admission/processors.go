package admission

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
)

const (
	firstSlice = 2 * time.Millisecond // work that ends within it never waits
	timeSlice  = time.Millisecond

	// If other goroutines have kept all processors for starvation or longer, the waiting work then runs
	// without pauses for half of that time, but at most for longestCatchUp.
	starvation     = 5 * time.Millisecond
	longestCatchUp = 50 * time.Millisecond
)

// Scheduler divides the processor time of a node among the long work of clients.
//
// Go's scheduler knows no priorities, and lets a goroutine run for 10 ms or more. While all processors
// are busy, it also polls the network only every 10 ms. Long work therefore calls [Yield], and waits
// in a fair queue after each time slice. The first in the queue continues when a processor has nothing
// else to run and has polled the network. Running work holds nothing, so it may block at any time.
//
// A nil Scheduler never delays work. It is safe for concurrent use.
type Scheduler struct {
	machine machine
	epoch   time.Time

	first        *Gate         // is held by the first in the queue
	catchUpUntil time.Duration // guarded by first

	threads threads
}

// NewScheduler returns a Scheduler, which must be closed. The monitor may be nil.
func NewScheduler(m *Monitor) (*Scheduler, error) {
	on, err := newGoRuntime()
	if err != nil {
		return nil, err
	}
	return newScheduler(m, on, runtime.GOMAXPROCS(0)), nil
}

func newScheduler(m *Monitor, on machine, processors int) *Scheduler {
	return &Scheduler{
		machine: on, epoch: now(), threads: newThreads(m, processors),
		first: NewGate(GateOptions{Limit: 1, Cause: Cause{Resource: Processors}, Monitor: m}),
	}
}

// Close releases the file descriptors of s. Work that still runs is no longer paused.
func (s *Scheduler) Close() error { return s.machine.close() }

// elapsed is cheaper than now, because it reads only the monotonic clock.
func (s *Scheduler) elapsed() time.Duration { return time.Since(s.epoch) }

// Client identifies the user and the connection whose turns some work takes.
type Client struct {
	user       user
	connection Connection
}

// ClientOf returns the Client of the request in ctx.
func ClientOf(ctx context.Context) Client { return Client{userOf(ctx), ConnectionOf(ctx)} }

// asContext returns a context that has nothing but c.
func (c Client) asContext() context.Context {
	caller := identity.Caller{Name: c.user.name, Login: identity.Login{Foreign: c.user.foreign, Address: c.user.network}}
	return identity.NewContext(WithConnection(context.Background(), c.connection), caller)
}

// work is the context of a request that takes turns. Several goroutines may share it.
type work struct {
	context.Context
	scheduler *Scheduler
	client    Client
	began     time.Duration
	sliceEnd  atomic.Int64
}

type workKey struct{}

// Value implements context.Context.
func (w *work) Value(key any) any {
	if _, ok := key.(workKey); ok {
		return w
	}
	return w.Context.Value(key)
}

func workOf(ctx context.Context) *work {
	w, _ := ctx.Value(workKey{}).(*work)
	return w
}

// Begin returns the context for work that begins now, and that takes the turns of the user and the
// connection in ctx. It returns ctx itself for the server's own work, and for a part of other work.
func (s *Scheduler) Begin(ctx context.Context) context.Context {
	if s == nil || ConnectionOf(ctx) == 0 {
		return ctx
	}
	return s.BeginFor(ctx, ClientOf(ctx))
}

// BeginFor is Begin for the work of a client whose request has ended, such as that of a live query.
func (s *Scheduler) BeginFor(ctx context.Context, c Client) context.Context {
	if s == nil || workOf(ctx) != nil {
		return ctx
	}
	w := &work{Context: ctx, scheduler: s, client: c, began: s.elapsed()}
	w.sliceEnd.Store(int64(w.began + firstSlice))
	return w
}

// Yield lets others run if the work in ctx has used its time slice and all processors are busy. It
// returns ctx.Err(). Loops should call it about every 0.1 ms, but not while they hold a mutex that
// others need. Within a slice, it costs about as much as reading the clock.
func Yield(ctx context.Context) error {
	if w := workOf(ctx); w != nil && w.hasUsedSlice() {
		w.nextSlice(ctx, w.scheduler.machine.isBusy())
	}
	return ctx.Err()
}

func (w *work) hasUsedSlice() bool { return int64(w.scheduler.elapsed()) >= w.sliceEnd.Load() }

// nextSlice starts another time slice. If the processors are busy, it first waits for its turn.
func (w *work) nextSlice(ctx context.Context, busy bool) {
	s := w.scheduler
	if busy && w.enter(ctx, s.first) {
		paused := s.pause()
		s.first.Release(1)
		if paused {
			runtime.Gosched() // for the goroutines that the same poll has woken, and the next in the queue
		}
	}
	w.sliceEnd.Store(int64(s.elapsed() + timeSlice))
}

// pause waits for an idle processor. It returns false if the waiting work has to catch up.
func (s *Scheduler) pause() bool {
	start := s.elapsed()
	if start < s.catchUpUntil {
		return false
	}
	s.machine.awaitIdle()
	end := s.elapsed()
	if end-start < starvation {
		return true
	}
	s.catchUpUntil = end + min((end-start)/2, longestCatchUp)
	return false
}

// enter takes a unit of g, and returns false if ctx ends first. The work has been admitted already, so
// the end of ctx is not reported as a refusal.
func (w *work) enter(ctx context.Context, g *Gate) bool {
	if g.TryAcquire(1) {
		return true
	}
	waiting, cancel := context.WithCancel(w.client.asContext())
	defer cancel()
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	return g.Acquire(waiting, 1) == nil
}
