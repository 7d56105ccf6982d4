package feed

import (
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/compiled"
)

// Subscriber is the owner of a Receiver. Its methods must not block.
type Subscriber interface {
	// Dispatch is called without locks after messages were published. It reports whether it has woken
	// a goroutine.
	Dispatch() (woken bool)
	// Signal is called with the feed's lock held, after the receiver was detached.
	Signal()
}

// Receiver is a subscriber's position in a broadcast. A subscriber that is too far behind is
// detached: its receiver gets no more events, and the subscriber reads the log itself until it has
// caught up.
type Receiver struct {
	feed      *feed
	broadcast *broadcast
	slot      int        // index in broadcast.receivers; guarded by the feed's mu
	owner     Subscriber // waits for the events; nil: alarm is called instead
	alarm     func()     // see Hub.Attach

	mu       sync.Mutex              // held to change the following fields
	last     atomic.Pointer[Message] // last message received; nil: detached
	resumeAt log.Position            // when detached: the subscriber has everything up to here
}

// Query returns the query whose events the receiver gets.
func (rc *Receiver) Query() *compiled.Query {
	rc.feed.mu.Lock()
	defer rc.feed.mu.Unlock()
	return rc.broadcast.query
}

// More reports whether another message is pending, and whether the receiver is attached. A detached
// receiver gets no further messages.
func (rc *Receiver) More() (waiting, attached bool) {
	last := rc.last.Load()
	return last != nil && last.next.Load() != nil, last != nil
}

// Next returns the next message. It returns nil if there is none, or the receiver is detached.
func (rc *Receiver) Next() *Message {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if waiting, _ := rc.More(); !waiting {
		return nil
	}
	m := rc.last.Load().next.Load()
	rc.last.Store(m)
	return m
}

// waiting returns the size of the messages that the subscriber has not received yet. The caller
// holds the feed's mu.
func (rc *Receiver) waiting() int64 { return rc.broadcast.published - rc.last.Load().total }

// Position returns the position up to which the subscriber has received all events.
func (rc *Receiver) Position() log.Position {
	rc.feed.mu.Lock()
	defer rc.feed.mu.Unlock()
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.positionLocked(rc.feed.mu.published)
}

func (rc *Receiver) positionLocked(published log.Position) log.Position {
	last := rc.last.Load()
	if last == nil {
		return rc.resumeAt
	}
	if next := last.next.Load(); next != nil {
		return next.Start
	}
	return published
}

// IsBehind reports whether the table has changes whose events have not been published.
func (rc *Receiver) IsBehind() bool {
	f := rc.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hub.options.Log.CountAfter(f.table.ID, f.mu.ends) > 0
}

// Close detaches the receiver. It is idempotent.
func (rc *Receiver) Close() { rc.detach(true) }

// detach detaches the receiver, as detachLocked does.
func (rc *Receiver) detach(idle bool) {
	rc.feed.mu.Lock()
	defer rc.feed.mu.Unlock()
	if rc.detachLocked(rc.feed.mu.published, idle) {
		rc.feed.removeReceiverLocked(rc)
	}
}

// detachLocked releases the messages that were not received, and reports whether it has detached
// the receiver. A receiver without pending messages is detached only if idle is set, because its
// subscriber may be waiting for a message. published is the position up to which all events have
// been published. The caller holds the feed's mu.
func (rc *Receiver) detachLocked(published log.Position, idle bool) bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if waiting, attached := rc.More(); !attached || !waiting && !idle {
		return false
	}
	rc.resumeAt = rc.positionLocked(published)
	for m := rc.last.Swap(nil).next.Load(); m != nil; m = m.next.Load() {
		m.Release()
	}
	return true
}
