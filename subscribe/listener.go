package subscribe

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/feed"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/visibility"
)

// A DirectSink sends events on the feed's goroutine, which avoids waking the goroutine that waits
// in Next.
type DirectSink interface {
	// TrySend sends d without blocking and reports whether it sent all of it. If it did not, Next
	// returns d. TrySend is called only while Next is waiting.
	TrySend(d *event.Delivery) bool
}

// listener takes the events of a subscription from its table's feed. It implements feed.Subscriber. Its
// fields belong to the running Next or, while that is parked, to the feed.
type listener struct {
	life     *lifetime
	entry    *stored.Entry
	guard    *visibility.Guard
	out      *event.Buffer
	events   event.Counters
	coalesce bool
	sink     DirectSink // nil: none

	receiver *feed.Receiver               // nil: not attached
	group    log.GroupID                  // of the table
	from     log.Position                 // the subscriber already has the events up to it
	overlaps bool                         // receiver may still get such events
	held     atomic.Pointer[feed.Message] // the events last returned, if they came from receiver

	parkMu sync.Mutex      // held while the feed uses the fields; guards the following ones
	parked bool            // Next is waiting
	unsent *event.Delivery // events that sink did not send completely; nil: none
}

// attach attaches to the feed of q, and returns the position after which its events start.
func (l *listener) attach(feeds *feed.Hub, q *compiled.Query, group log.GroupID) (at log.Position, err error) {
	l.receiver, at, err = feeds.Attach(q, l, nil)
	l.group, l.overlaps = group, true
	return at, err
}

func (l *listener) detach() {
	if l.receiver != nil {
		l.receiver.Close()
		l.receiver = nil
	}
}

// receive waits for the feed's next events after from. It returns none if the receiver was detached,
// if the guard is stale, if warnings are due, or if the subscription was evicted.
func (l *listener) receive(ctx context.Context, from log.Position) (*event.Delivery, error) {
	l.from = from
	for {
		waiting, attached := l.receiver.More()
		switch {
		case !attached, l.out.WarningsDue(), l.life.evicted.Load(), waiting && l.guard.IsOutdated():
			return nil, nil
		case waiting:
			m := l.receiver.Next()
			if m == nil {
				continue // the receiver was detached
			}
			l.held.Store(m)
			d := l.unseen(m)
			if d != nil && l.coalesce {
				d = l.receiveWaiting(d)
			}
			if d != nil {
				return d, nil
			}
			l.releaseHeld()
		case l.guard.IsStale():
			return nil, nil
		default:
			if d, err := l.wait(ctx); d != nil || err != nil {
				return d, err
			}
		}
	}
}

// receiveWaiting merges d, the most recently received delivery, with all deliveries that are
// pending at the receiver. It returns nil if no event remains.
func (l *listener) receiveWaiting(d *event.Delivery) *event.Delivery {
	events := slices.Clip(d.Events)
	for size := d.Memory(); size < l.out.Pool.BufferBytes; {
		if waiting, _ := l.receiver.More(); !waiting || l.guard.IsOutdated() {
			break
		}
		m := l.receiver.Next()
		if m == nil {
			break
		}
		l.releaseHeld()
		l.held.Store(m)
		if d := l.unseen(m); d != nil {
			events = append(events, d.Events...)
			size += d.Memory()
		}
	}
	if len(events) == 1 {
		return d
	}
	l.out.Batch().AddCoalesced(events)
	if !l.out.HasEvents() {
		l.out.Release()
		return nil
	}
	return l.out.Batch().Finish()
}

// unseen returns the events of m that the subscriber does not have yet, or nil.
func (l *listener) unseen(m *feed.Message) *event.Delivery {
	if e := &m.Delivery.Events[0]; e.Type == event.Progress {
		if l.entry.Sent().Covers(e.Cursor) {
			return nil
		}
		return m.Delivery
	}
	if !l.overlaps {
		return m.Delivery
	}
	l.overlaps = !m.Start.Covers(log.PositionOf(l.from.Part(l.group)))
	events := m.Delivery.Events
	first := slices.IndexFunc(events, func(e event.Event) bool { return !l.from.Covers(e.Cursor) })
	switch first {
	case -1:
		return nil
	case 0:
		return m.Delivery
	default:
		return &event.Delivery{Events: events[first:]}
	}
}

func (l *listener) releaseHeld() {
	if m := l.held.Swap(nil); m != nil {
		m.Release()
	}
}

// wait blocks until Next may have work to do. Meanwhile, the feed can send events to the sink. wait
// returns the delivery that the sink did not send completely, if there is one.
func (l *listener) wait(ctx context.Context) (*event.Delivery, error) {
	if !l.park() {
		return nil, nil
	}
	var err error
	select {
	case <-l.life.wakeup:
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-l.life.done:
		err = event.ErrClosed
	}
	return l.unpark(), err
}

// park allows the feed to use the fields that belong to Next. It returns false, without parking, if
// a message is pending or the receiver is detached.
func (l *listener) park() bool {
	l.parkMu.Lock()
	defer l.parkMu.Unlock()
	waiting, attached := l.receiver.More()
	l.parked = attached && !waiting
	return l.parked
}

// unpark reverses park. It returns the delivery that the sink did not send completely, or nil.
func (l *listener) unpark() *event.Delivery {
	l.parkMu.Lock()
	defer l.parkMu.Unlock()
	d := l.unsent
	l.parked, l.unsent = false, nil
	return d
}

// Dispatch sends the receiver's pending messages to the sink if Next is parked. If Next must handle
// them itself, Dispatch wakes it and returns true.
func (l *listener) Dispatch() (woken bool) {
	l.parkMu.Lock()
	defer l.parkMu.Unlock()
	for l.parked && !l.life.HasEnded() {
		waiting, attached := l.receiver.More()
		if attached && !waiting {
			return false
		}
		if !attached || l.sink == nil || l.guard.MayBeOutdated() || !l.sendDirect() {
			l.parked = false
			l.Signal()
			return true
		}
	}
	return false
}

// sendDirect sends the receiver's next message to the sink. It returns false if the receiver is
// detached or the sink did not send all events.
func (l *listener) sendDirect() bool {
	m := l.receiver.Next()
	if m == nil {
		return false // the receiver was detached
	}
	l.held.Store(m)
	if d := l.unseen(m); d != nil {
		if !l.sink.TrySend(d) {
			l.unsent = d
			return false
		}
		l.entry.RecordSent(d.Events, l.events.Count(d))
		l.entry.Confirm()
	}
	l.releaseHeld()
	return true
}

// Signal implements feed.Subscriber.
func (l *listener) Signal() { l.life.signal() }
