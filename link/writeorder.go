package link

import (
	"container/list"
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"
)

const (
	// A write is overdue after this many times the usual latency, and at least after leastOverdue.
	overdueFactor = 4
	leastOverdue  = 50 * time.Millisecond

	// catchUpWrites is how many writes still join the line after the trouble has passed. Without a
	// limit the line of a busy client would never end.
	catchUpWrites = 64
)

// writeOrder keeps retries and outages from reordering the writes of a session.
//
// While the server answers, writes are sent at once: calls that overlap for a moment have no order
// that a program could rely on. As soon as a write fails or is overdue, the writes form a line. They
// are then sent one at a time, in the order of the calls, until the line is empty.
//
// The zero value is ready to use. It is safe for concurrent use.
type writeOrder struct {
	mu      sync.Mutex
	latency time.Duration          // moving average of writes that were answered
	queues  map[string]*writeQueue // by Authorization: a rate limit of one user delays no other
}

// writeQueue has the unfinished writes of one user.
type writeQueue struct {
	turns   list.List // of *turn, in the order of the calls
	inLine  int       // turns with that flag
	failing int       // likewise
	waiting int       // turns that may not be sent yet
	room    int       // how many more may join the line after an outage

	outage      error // the last failure since a write was answered; nil: none
	outageBegan time.Time
	resume      time.Time // until when the server has asked for a pause
}

// turn is the place of one write. Its methods do nothing if it is nil.
type turn struct {
	order   *writeOrder
	user    string
	queue   *writeQueue
	element *list.Element
	called  time.Time
	sent    time.Time
	inLine  bool          // it is sent when it is first, and later writes wait for it
	failing bool          // it is being retried
	ready   chan struct{} // closed when it may be sent; nil: it may
}

func now() time.Time { return time.Now() } //nolint:forbidigo // the client takes no clock

// enter gives a write its place. The caller calls leave.
func (o *writeOrder) enter(user string) *turn {
	o.mu.Lock()
	defer o.mu.Unlock()
	q := o.queues[user]
	if q == nil {
		if o.queues == nil {
			o.queues = make(map[string]*writeQueue)
		}
		q = new(writeQueue)
		o.queues[user] = q
	}
	t := &turn{order: o, user: user, queue: q, called: now()}
	t.sent = t.called
	if first := turnOf(q.turns.Front()); first != nil && !first.inLine && t.called.Sub(first.sent) > max(leastOverdue, overdueFactor*o.latency) {
		first.joinLine()
		q.room = catchUpWrites
	}
	t.element = q.turns.PushBack(t)
	if q.inLine == 0 {
		return t
	}
	t.hold()
	if q.failing > 0 || q.outage != nil { // an outage outlasts the writes that give up
		t.joinLine()
	} else if q.room > 0 {
		q.room--
		t.joinLine()
	}
	return t
}

func turnOf(e *list.Element) *turn {
	if e == nil {
		return nil
	}
	return e.Value.(*turn)
}

func (t *turn) joinLine() {
	if !t.inLine {
		t.inLine = true
		t.queue.inLine++
	}
}

func (t *turn) hold() {
	t.ready = make(chan struct{})
	t.queue.waiting++
}

func (t *turn) release() {
	if t.ready != nil {
		close(t.ready)
		t.ready, t.sent = nil, now()
		t.queue.waiting--
	}
}

// failed notes that an attempt has failed with err, and that the write will be sent again.
func (t *turn) failed(err error) {
	if t == nil {
		return
	}
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	q := t.queue
	if q.failing == 0 {
		for e := q.turns.Front(); e != nil; e = e.Next() {
			turnOf(e).joinLine()
		}
	}
	if !t.failing {
		t.failing = true
		q.failing++
	}
	if q.outage == nil {
		q.outageBegan = now()
	}
	q.outage, q.room = err, catchUpWrites
	if q.turns.Front() != t.element {
		t.hold()
	}
}

// postpone notes that the server has asked for a pause. During an outage, the pause also applies to
// the writes that follow this one if it gives up.
func (t *turn) postpone(pause time.Duration) {
	if t == nil || pause <= 0 {
		return
	}
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	t.queue.resume = now().Add(pause)
}

// wait returns when the write may be sent. It gives up when it has waited for patience during an
// outage. since is when the outage began for this write, zero if there is none.
func (t *turn) wait(ctx context.Context, patience time.Duration) (since time.Time, err error) {
	for t != nil {
		t.order.mu.Lock()
		ready, outage, began := t.ready, t.queue.outage, t.queue.outageBegan
		pause := t.queue.resume.Sub(now())
		t.order.mu.Unlock()
		left := max(patience, leastOverdue)
		if since = (time.Time{}); outage != nil {
			since = t.called.Add(max(began.Sub(t.called), 0))
			left = since.Add(patience).Sub(now())
		}
		if ready == nil && (outage == nil || pause <= 0) {
			break
		}
		if ready == nil {
			left = min(left, pause)
		}
		if left <= 0 {
			return since, fmt.Errorf("link: gave up waiting for an earlier write: %w", outage)
		}
		select {
		case <-ready:
		case <-time.After(left):
		case <-ctx.Done():
			return since, context.Cause(ctx)
		}
	}
	return since, nil
}

// leave ends the write, and lets those go on that waited for it. answered says that the server has
// applied or refused it. Further calls do nothing.
func (t *turn) leave(answered bool) {
	if t == nil || t.element == nil {
		return
	}
	o, q := t.order, t.queue
	o.mu.Lock()
	defer o.mu.Unlock()
	t.release()
	q.turns.Remove(t.element)
	t.element = nil
	if t.inLine {
		q.inLine--
	}
	if t.failing {
		q.failing--
	}
	if answered && (t.failing || q.failing == 0) {
		q.outage = nil
	}
	if answered && !t.failing {
		const weight = 8
		o.latency += (min(now().Sub(t.sent), time.Second) - o.latency) / weight
	}
	if q.turns.Len() == 0 {
		delete(o.queues, t.user)
	}
	q.advance()
}

// advance releases the first write, and those that have no write of the line before them.
func (q *writeQueue) advance() {
	for e := q.turns.Front(); e != nil && q.waiting > 0; e = e.Next() {
		t := turnOf(e)
		if !t.inLine || e.Prev() == nil {
			t.release()
		}
		if t.inLine {
			return
		}
	}
}

var (
	queryStart = regexp.MustCompile(`(?is)^(?:[\s(]|--[^\n]*\n|/\*(?:[^*]|\*+[^*/])*\*+/)*(?:select|with|from|values|table|show|describe|explain|pivot|unpivot)\b`)
	mayChange  = regexp.MustCompile(`(?i)\b(?:insert|update|delete|merge)\b|;\s*\S`)
	singleTake = regexp.MustCompile(`(?i)^(?:\s|--[^\n]*\n|/\*(?:[^*]|\*+[^*/])*\*+/)*take\b(?:[^;"]|"[^"]*")*(?:;\s*)?$`)
)

// isOrdered reports whether sql keeps its order among the writes. TAKE does not, because it would
// block the writes whose jobs it waits for.
func isOrdered(sql string) bool { return !isQuery(sql) && !singleTake.MatchString(sql) }

// isQuery reports whether sql is certainly a single query, which does not wait for writes or delay
// them.
func isQuery(sql string) bool { return queryStart.MatchString(sql) && !mayChange.MatchString(sql) }
