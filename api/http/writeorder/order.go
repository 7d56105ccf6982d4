// Package writeorder keeps the writes of a WebSocket in their order while they run concurrently.
package writeorder

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/revision"
)

// Order preserves the arrival order of a connection's writes for each table. A write may start
// as soon as the previous write to its table is queued in the log, so that many writes share a
// commit. It is not safe for concurrent use.
type Order struct {
	pipeline log.Pipeline
	retries  revision.Order
	last     map[string]place // of the last write to each table
	writes   *sync.WaitGroup  // the writes since the barrier; nil if there are none
	// barrier is closed when the last write to unknown tables has finished. It is nil if there was
	// no such write.
	barrier <-chan struct{}
}

// place has the channels that are closed when the next write to a table may start, and when a write has finished.
type place struct{ next, done <-chan struct{} }

// Ticket is the place of a write in a Order.
type Ticket struct {
	before   []<-chan struct{} // the write starts when these are closed
	writes   *sync.WaitGroup   // and these writes have finished; may be nil
	earlier  <-chan struct{}   // see AwaitEarlier; may be nil
	pipeline *log.Pipeline     // the pipeline to propose in; may be nil
	retries  *revision.Order   // set with pipeline
	next     func()            // lets the next write to the same table start
	Done     func()            // marks the write as finished; calls next
	MayRetry bool              // it may be retried, so the next write waits for Done
}

// maxOrdered is the number of tracked tables at which those without a write in progress are pruned.
const maxOrdered = 100

// Unordered returns a ticket for a request that changes nothing or needs no ordering.
func Unordered() Ticket { return Ticket{next: func() {}, Done: func() {}} }

// ForTable returns the ticket for the next write to a table.
func (o *Order) ForTable(table string) Ticket {
	if len(o.last) >= maxOrdered {
		o.prune()
	}
	if o.last == nil {
		o.last = make(map[string]place)
	}
	if o.writes == nil {
		o.writes = new(sync.WaitGroup)
	}
	t := Ticket{pipeline: &o.pipeline, retries: &o.retries}
	if before, ok := o.last[table]; ok {
		t.before, t.earlier = append(t.before, before.next), before.done
	} else if o.barrier != nil {
		t.before = append(t.before, o.barrier)
	}
	follow, done := make(chan struct{}), make(chan struct{})
	o.last[table] = place{follow, done}
	t.next = sync.OnceFunc(func() { close(follow) })
	writes := o.writes
	writes.Add(1)
	t.Done = func() { t.next(); close(done); writes.Done() }
	return t
}

// ForAllTables returns a ticket for a write that may affect any table. It waits for all earlier
// writes and blocks all later ones.
func (o *Order) ForAllTables() Ticket {
	t := Ticket{writes: o.writes, next: func() {}}
	if o.barrier != nil {
		t.before = append(t.before, o.barrier)
	}
	done := make(chan struct{})
	o.last, o.writes, o.barrier = nil, nil, done
	t.Done = func() { close(done) }
	return t
}

// prune removes the tables whose last write has finished.
func (o *Order) prune() {
	for table, last := range o.last {
		select {
		case <-last.done:
			delete(o.last, table)
		default:
		}
	}
}

// Wait returns when the write may start.
func (t *Ticket) Wait(ctx context.Context) error {
	for _, before := range t.before {
		select {
		case <-before:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if t.writes != nil {
		t.writes.Wait() // these writes end when ctx is done
	}
	return nil
}

// AwaitEarlier returns when the previous write to the table has finished, and is not merely queued.
func (t *Ticket) AwaitEarlier(ctx context.Context) error {
	if t.earlier == nil {
		return nil
	}
	select {
	case <-t.earlier:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// orderTicketKey is the context key of a request's ticket. A WebSocket request reaches the rows
// route through an http.Handler, which takes no other argument.
type orderTicketKey struct{}

// NewContext returns a context that carries t.
func (t *Ticket) NewContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, orderTicketKey{}, t)
}

// FromContext returns the ticket of a request, or nil if it did not arrive on a WebSocket.
func FromContext(ctx context.Context) *Ticket {
	t, _ := ctx.Value(orderTicketKey{}).(*Ticket)
	return t
}

// ProposeOptions implements ingest.Order. The next write to the table may start when the last batch
// is queued. t may be nil.
func (t *Ticket) ProposeOptions(last bool) log.ProposeOptions {
	switch {
	case t == nil:
		return log.ProposeOptions{}
	case last && !t.MayRetry:
		return log.ProposeOptions{Pipeline: t.pipeline, Queued: t.next}
	default:
		return log.ProposeOptions{Pipeline: t.pipeline}
	}
}

// Retries returns the mutation.Batch.Order of the write. t may be nil.
func (t *Ticket) Retries() *revision.Order {
	if t == nil {
		return nil
	}
	return t.retries
}
