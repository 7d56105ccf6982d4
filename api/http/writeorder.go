package http

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
)

// writeOrder keeps the writes of a connection in the order in which they came, table by table. A
// write to one table may follow another as soon as that has its place in the log, so that many
// share a commit. It is not safe for concurrent use.
type writeOrder struct {
	pipeline log.Pipeline
	// by table: closed when another write may follow its last one
	last   map[string]<-chan struct{}
	writes *sync.WaitGroup // those since the barrier; nil: none
	// closed when the last write of unknown tables is done; nil: none
	barrier <-chan struct{}
}

// turn is a write's place.
type turn struct {
	before   []<-chan struct{} // it begins when they are closed
	writes   *sync.WaitGroup   // and these are done; nil: none
	pipeline *log.Pipeline     // that it is proposed in; nil: none
	next     func()            // lets the next write of its table follow
	done     func()            // says that nothing of it goes on; calls next
	repeats  bool              // it may lose a race and begin again, so no write follows before it is done
}

// maxOrdered is how many tables are remembered before those without a write in progress are
// forgotten.
const maxOrdered = 100

// ofNone gives a place to what changes nothing, or needs no order.
func (o *writeOrder) ofNone() turn { return turn{next: func() {}, done: func() {}} }

// of gives the next write of a table its place.
func (o *writeOrder) of(table string) turn {
	if len(o.last) >= maxOrdered {
		o.forget()
	}
	if o.last == nil {
		o.last = make(map[string]<-chan struct{})
	}
	if o.writes == nil {
		o.writes = new(sync.WaitGroup)
	}
	t := turn{pipeline: &o.pipeline}
	if before := o.last[table]; before != nil {
		t.before = append(t.before, before)
	} else if o.barrier != nil {
		t.before = append(t.before, o.barrier)
	}
	follow := make(chan struct{})
	o.last[table] = follow
	t.next = sync.OnceFunc(func() { close(follow) })
	writes := o.writes
	writes.Add(1)
	t.done = func() { t.next(); writes.Done() }
	return t
}

// ofAll gives a place to a write that may be of any table: behind all before it, and before all
// that come.
func (o *writeOrder) ofAll() turn {
	t := turn{writes: o.writes, next: func() {}}
	if o.barrier != nil {
		t.before = append(t.before, o.barrier)
	}
	done := make(chan struct{})
	o.last, o.writes, o.barrier = nil, nil, done
	t.done = func() { close(done) }
	return t
}

// forget drops the tables whose last write may be followed. What the barrier still holds up may
// not.
func (o *writeOrder) forget() {
	for table, last := range o.last {
		select {
		case <-last:
			delete(o.last, table)
		default:
		}
	}
}

// wait returns when the write may begin.
func (t *turn) wait(ctx context.Context) error {
	for _, before := range t.before {
		select {
		case <-before:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if t.writes != nil {
		t.writes.Wait() // they end with ctx
	}
	return nil
}

// turnKey is the key of a request's turn in its context: a request on a WebSocket reaches the route
// that writes the rows through an http.Handler, which takes no other argument.
type turnKey struct{}

// newContext returns the context of the write's request.
func (t *turn) newContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, turnKey{}, t)
}

// turnOf returns the turn of a request, nil if it did not come on a WebSocket.
func turnOf(ctx context.Context) *turn {
	t, _ := ctx.Value(turnKey{}).(*turn)
	return t
}

// proposal says how one of the write's batches is proposed. When the last one is queued, the next
// write of the table may follow.
func (t *turn) proposal(last bool) log.ProposeOptions {
	switch {
	case t == nil:
		return log.ProposeOptions{}
	case last && !t.repeats:
		return log.ProposeOptions{Pipeline: t.pipeline, Queued: t.next}
	default:
		return log.ProposeOptions{Pipeline: t.pipeline}
	}
}
