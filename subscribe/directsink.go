package subscribe

import (
	"context"
	"runtime"
	"slices"
	"sync"
)

// A DirectSink sends events on the feed's goroutine, which avoids waking the goroutine that waits
// in Next.
type DirectSink interface {
	// TrySend sends d without blocking and reports whether it sent all of it. If it did not, Next
	// returns d. TrySend is called only while Next is waiting.
	TrySend(d *Delivery) bool
}

// SetDirectSink makes the feed send events to sink while Next is waiting. These events count as
// returned by Next and as confirmed. Events that are coalesced or carry a mark are always returned
// by Next. SetDirectSink must be called before Next.
func (s *Subscription) SetDirectSink(sink DirectSink) { s.sink = sink }

// wait blocks until Next may have work to do. Meanwhile, the feed can send events to the sink. wait
// returns the delivery that the sink did not send completely, if there is one.
func (s *Subscription) wait(ctx context.Context) (*Delivery, error) {
	if !s.park() {
		return nil, nil
	}
	var err error
	select {
	case <-s.wakeup:
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-s.done:
		err = errClosed
	}
	return s.unpark(), err
}

// park allows the feed to use the fields that belong to Next. It returns false, without parking, if
// a message is pending or the receiver is detached.
func (s *Subscription) park() bool {
	s.parkMu.Lock()
	defer s.parkMu.Unlock()
	waiting, attached := s.receiver.more()
	s.parked = attached && !waiting
	return s.parked
}

// unpark reverses park. It returns the delivery that the sink did not send completely, or nil.
func (s *Subscription) unpark() *Delivery {
	s.parkMu.Lock()
	defer s.parkMu.Unlock()
	d := s.unsent
	s.parked, s.unsent = false, nil
	return d
}

// dispatch sends the receiver's pending messages to the sink if Next is parked. If Next must handle
// them itself, dispatch wakes it and returns true.
func (s *Subscription) dispatch() (woken bool) {
	s.parkMu.Lock()
	defer s.parkMu.Unlock()
	for s.parked && !s.hasEnded() {
		waiting, attached := s.receiver.more()
		if attached && !waiting {
			return false
		}
		if !attached || s.sink == nil || s.request.Coalesce || s.request.Ack == AckClient || s.mayBeOutdated() || !s.sendDirect() {
			s.parked = false
			s.signal()
			return true
		}
	}
	return false
}

// hasEnded reports whether the subscription has ended.
func (s *Subscription) hasEnded() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// sendDirect sends the receiver's next message to the sink. It returns false if the receiver is
// detached or the sink did not send all events.
func (s *Subscription) sendDirect() bool {
	m := s.receiver.next()
	if m == nil {
		return false // the receiver was detached
	}
	s.held.Store(m)
	if d := s.unseen(m); d != nil {
		if !s.sink.TrySend(d) {
			s.unsent = d
			return false
		}
		s.recordSent(d)
		s.Confirm()
	}
	s.releaseHeld()
	return true
}

// signal wakes a Next that is waiting for the feed.
func (s *Subscription) signal() {
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

const (
	// subscribersPerWorker is the minimum number of subscribers that one goroutine of a feed serves
	// before the feed starts another.
	subscribersPerWorker = 128
	// wakeBatchSize is the number of goroutines that a feed wakes before it yields the processor.
	// Without yielding, the next writer would be scheduled after all subscribers.
	wakeBatchSize = 16
)

// dispatch delivers the published events to the subscribers that are waiting for them. It uses at
// most half of the processors. The feed resumes reading only after dispatch returns, so changes
// that are written in the meantime are sent together.
func (f *feed) dispatch() {
	if len(f.due) == 0 {
		return
	}
	share := max(subscribersPerWorker, len(f.due)/max(1, runtime.GOMAXPROCS(0)/2)+1)
	first, others := f.due[:min(share, len(f.due))], f.due[min(share, len(f.due)):]
	var workers sync.WaitGroup
	for part := range slices.Chunk(others, share) {
		workers.Go(func() { dispatchAll(part) })
	}
	dispatchAll(first)
	workers.Wait()
	clear(f.due)
	f.due = f.due[:0]
}

func dispatchAll(due []*Subscription) {
	woken := 0
	for _, s := range due {
		if s.dispatch() {
			woken++
		}
		if woken == wakeBatchSize {
			runtime.Gosched()
			woken = 0
		}
	}
}
