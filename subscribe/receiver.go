package subscribe

import (
	"sync"

	"kalamlog.dev/kalam/log"
)

// receiver is a subscriber's position in a broadcast. A subscriber that is too far behind is
// detached: its receiver gets no more events, and the subscriber reads the log itself until it has
// caught up.
type receiver struct {
	feed      *feed
	broadcast *broadcast
	slot      int           // index in broadcast.receivers; guarded by the feed's mu
	owner     *Subscription // waits for the events; nil: alarm is called instead
	alarm     func()        // see Registry.attach

	mu       sync.Mutex
	last     *message     // last message received; nil: detached
	resumeAt log.Position // when detached: the subscriber has everything up to here
}

// query returns the query whose events the receiver gets.
func (rc *receiver) query() *liveQuery {
	rc.feed.mu.Lock()
	defer rc.feed.mu.Unlock()
	return rc.broadcast.query
}

// more reports whether another message is pending, and whether the receiver is attached. A detached
// receiver gets no further messages.
func (rc *receiver) more() (waiting, attached bool) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.last == nil {
		return false, false
	}
	return rc.last.next.Load() != nil, true
}

// next returns the next message. It returns nil if there is none, or the receiver is detached.
func (rc *receiver) next() *message {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.last == nil {
		return nil
	}
	m := rc.last.next.Load()
	if m != nil {
		rc.last = m
	}
	return m
}

// waiting returns the size of the messages that the subscriber has not received yet. The caller
// holds the feed's mu.
func (rc *receiver) waiting() int64 {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.broadcast.published - rc.last.total
}

// position returns the position up to which the subscriber has received all events.
func (rc *receiver) position() log.Position {
	rc.feed.mu.Lock()
	defer rc.feed.mu.Unlock()
	rc.mu.Lock()
	defer rc.mu.Unlock()
	switch {
	case rc.last == nil:
		return rc.resumeAt
	case rc.last.next.Load() != nil:
		return rc.last.next.Load().start
	default:
		return rc.feed.mu.published
	}
}

// resumePosition returns the position up to which the subscriber of a detached receiver has
// received all events.
func (rc *receiver) resumePosition() log.Position {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.resumeAt
}

// detach detaches the receiver, as detachLocked does.
func (rc *receiver) detach(idle bool) {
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
func (rc *receiver) detachLocked(published log.Position, idle bool) bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.last == nil || rc.last.next.Load() == nil && !idle {
		return false
	}
	rc.resumeAt = published
	if next := rc.last.next.Load(); next != nil {
		rc.resumeAt = next.start
	}
	for m := rc.last.next.Load(); m != nil; m = m.next.Load() {
		m.release()
	}
	rc.last = nil
	return true
}
