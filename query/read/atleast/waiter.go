package atleast

import (
	"cmp"
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/lock"
)

// Latest is the token for all writes acknowledged so far by any node.
const Latest = "latest"

// patience limits the wait for a WAL position. It equals that of log.Log.Reach.
const patience = 10 * time.Second

// Waiter waits for positions on one node. It has no goroutines, and is safe for concurrent use.
type Waiter struct {
	log          *log.Log
	materializer *materializer.Materializer

	mu     sync.Mutex
	queues map[uint32]*queue // by the ID of the subscription
}

// New returns a Waiter.
func New(l *log.Log, m *materializer.Materializer) *Waiter {
	return &Waiter{log: l, materializer: m, queues: map[uint32]*queue{}}
}

// Reach waits until the reads of this node include what a client's token stands for, and returns that
// as a position of the log. For a WAL position, the error is a *problem.Error PositionInvalid if the
// caller has no such subscription, WrongState if that cannot advance, and Timeout if it is behind.
func (w *Waiter) Reach(ctx context.Context, caller identity.Caller, token string) (log.Position, error) {
	if token == Latest {
		return w.log.Latest(ctx)
	}
	if p, ok := parseWALPosition(token); ok {
		return w.reachWAL(ctx, caller, p)
	}
	p, err := log.ParsePosition(token)
	if err != nil {
		return p, err
	}
	return p, w.log.Reach(ctx, p)
}

// reachWAL refuses a position only after it has caught up, because another node may just have created or
// enabled the subscription, or granted a privilege.
func (w *Waiter) reachWAL(ctx context.Context, caller identity.Caller, target walPosition) (log.Position, error) {
	ctx, done := lock.Waiting(ctx)
	defer done()
	deadline := clock.System{}.Now().Add(patience)
	at, refused, err := w.attempt(ctx, deadline, caller, target)
	if !refused {
		return at, err
	}
	if err := w.log.CatchUpWith(ctx, log.CatalogGroup); err != nil {
		return at, err
	}
	at, _, err = w.attempt(ctx, deadline, caller, target)
	return at, err
}

// attempt waits for a WAL position. refused reports that the error depends on the definitions.
func (w *Waiter) attempt(ctx context.Context, deadline time.Time, caller identity.Caller, target walPosition) (_ log.Position, refused bool, _ error) {
	subscription, err := findSubscription(w.materializer.Catalog(), caller, target.subscription)
	if err != nil {
		return log.Position{}, true, err
	}
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	p, err := w.await(limited, subscription.ID, target.lsn)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		if isolated := w.log.Isolated(); isolated != nil { // the subscription itself may be current
			return log.Position{}, false, isolated
		}
		p, err = w.observe(subscription.ID)
	}
	switch {
	case err != nil:
		return log.Position{}, false, cmp.Or(context.Cause(ctx), err)
	case !p.includes(target.lsn):
		return log.Position{}, p.isStuck(), p.explain(subscription)
	}
	return p.at, false, w.log.Wait(ctx, p.at) // a view can be slightly ahead of the log's position
}

// await returns the first progress of a subscription that answers a request for l.
func (w *Waiter) await(ctx context.Context, id uint32, l lsn) (*progress, error) {
	q := w.queueOf(id)
	r := q.add(l)
	defer q.remove(r)
	p, err := w.observe(id) // the watcher may have published the last change before r was added
	if err != nil {
		return nil, err
	}
	q.publish(p)
	select {
	case answer := <-r.answer:
		return answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case q.watcher <- struct{}{}:
		defer func() { <-q.watcher }()
		return w.watch(ctx, id, q, r)
	}
}

// watch publishes each change of a subscription's progress until r has its answer.
func (w *Waiter) watch(ctx context.Context, id uint32, q *queue, r *request) (*progress, error) {
	for len(r.answer) == 0 {
		p, err := w.observe(id)
		if err != nil {
			return nil, err
		}
		q.publish(p)
		if len(r.answer) > 0 {
			break
		}
		if err := w.awaitChange(ctx, p); err != nil {
			return nil, err
		}
	}
	return <-r.answer, nil
}

func (w *Waiter) queueOf(id uint32) *queue {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queues[id] == nil {
		w.queues[id] = newQueue()
	}
	return w.queues[id]
}
