// Package queryset brings several live queries to the same position, so that a client can show their
// rows together. It does not know how a query computes its events.
package queryset

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/view/align"
	"kalamlog.dev/kalam/subscribe/event"
)

// Query is one live query of a Set.
type Query struct {
	Resumes bool                                            // the other queries must not advance without it
	Open    func(ctx context.Context) (Subscription, error) // the subscription must end with ctx
}

// Options connects a Set to its node. All fields are required.
type Options struct {
	// AtEnd calls pin with the end of the log, which no subscription that needs a pin may pass meanwhile.
	AtEnd  func(pin func(log.Position))
	Align  func(tables []log.TableID) *align.Reader
	Logger *slog.Logger
}

// Set merges the events of several live queries, and sends a Consistent event whenever all of them
// are at the same position. The payload of every other event names its query by index.
type Set struct {
	options  Options
	caller   identity.Caller // is logged with a long pause
	cancel   context.CancelFunc
	closed   <-chan struct{}
	steps    chan step // has room for one step of each member
	running  sync.WaitGroup
	offering atomic.Bool // see requestOffer

	mu      sync.Mutex    // held by Next; guards the following fields
	members []*member     // those that have not ended
	size    int           // initial number of members
	target  *log.Position // where the members meet next; nil: they wait for events
	outrun  bool          // a new target is needed
	out     event.Batch

	tables   []log.TableID // scratch space of seekTarget
	reader   *align.Reader // of its last call
	endOffer context.CancelFunc
}

// New starts the queries. The set ends with ctx, and the caller must close it.
func New(ctx context.Context, queries []Query, o Options) *Set {
	ctx, cancel := context.WithCancel(ctx)
	s := &Set{options: o, endOffer: func() {}, cancel: cancel, closed: ctx.Done(), steps: make(chan step, len(queries)), size: len(queries)}
	s.caller, _ = identity.FromContext(ctx)
	for i, q := range queries {
		lifetime, end := context.WithCancel(ctx)
		m := &member{index: i, joined: q.Resumes, end: end}
		s.members = append(s.members, m)
		s.start(m, func(context.Context) step {
			sub, err := q.Open(lifetime)
			return step{opened: sub, err: err}
		})
	}
	return s
}

// Close ends all queries. It is idempotent, and may be called while Next is running.
func (s *Set) Close() {
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.members {
		m.close()
	}
	s.members = nil
	s.endOffer()
	s.running.Wait()
}

// Next is like that of one query. The failure of one query is an Ended event, and the others
// continue. The set fails if the server shuts down, the caller's login ends or no query is left.
func (s *Set) Next(ctx context.Context) (*event.Delivery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.Reset()
	if s.out.Memory() > setBatchBytes {
		s.out = event.Batch{}
	}
	for {
		if len(s.steps) == 0 {
			s.advance()
		}
		if s.out.Len() > 0 {
			return s.out.Finish(), nil
		}
		var retry <-chan time.Time
		if s.outrun {
			retry = time.After(retargetInterval)
		}
		select {
		case <-retry:
		case done := <-s.steps:
			s.finish(done)
		case <-s.closed:
			return nil, event.ErrClosed
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// retargetInterval is how often a set that has found no target tries again. A view can become whole
// without an event.
const retargetInterval = 10 * time.Millisecond

// setBatchBytes is the size of events at which Next returns without those of further members.
const setBatchBytes = 64 << 10

// finish records the outcome of a member's step.
func (s *Set) finish(done step) {
	m := done.member
	m.interrupt = nil
	select {
	case <-s.closed:
		return
	default:
	}
	switch {
	case done.err != nil:
		s.remove(m, done.err)
	case done.opened != nil:
		m.sub = done.opened
	default:
		m.held, m.reached = done.events, done.reached
		// Cursors do not show that a policy has read a later state of another Raft group.
		if m.joined && s.target != nil && !s.target.Covers(m.sub.ReadBy()) {
			s.outrun = true
		}
	}
}

// remove ends a member and reports why.
func (s *Set) remove(m *member, err error) {
	p := problem.As(err)
	if p == nil {
		s.options.Logger.Error("live query of a set failed", "err", err)
		p = problem.New(problem.Internal, "the live query failed").Because(err)
	}
	m.close()
	s.members = slices.DeleteFunc(s.members, func(other *member) bool { return other == m })
	if p.Code != problem.ShuttingDown && p.Code != problem.Unauthorized {
		s.out.AddOfMember(m.index, &event.Event{Type: event.Ended, Problem: p})
		if len(s.members) > 0 {
			return
		}
		p = problem.New(problem.Cancelled, "all queries of the set have ended")
	}
	s.out.AddFailed(p)
	s.cancel()
}

// advance forwards the events that are due, and starts a step for each member that needs one.
func (s *Set) advance() {
	for s.out.Len() == 0 && len(s.members) > 0 {
		for _, m := range s.members {
			s.forward(m)
			if s.out.Size() > setBatchBytes {
				return
			}
		}
		if !s.outrun || slices.ContainsFunc(s.members, func(m *member) bool { return m.joined && m.sub == nil }) {
			s.startSteps()
			return
		}
		mayHold := s.target != nil // events that the next round must forward first
		s.seekTarget()
		if s.outrun && !mayHold {
			s.startSteps()
			return
		}
	}
}

// startSteps starts the members that are idle and not at the target. If all are at the target, it
// sends the Consistent event instead.
func (s *Set) startSteps() {
	if s.target != nil && !slices.ContainsFunc(s.members, func(m *member) bool { return m.joined && m.reached != s.target }) {
		s.addConsistent()
		s.target = nil
		return
	}
	for _, m := range s.members {
		switch target, goal := s.target, m.goal; {
		case m.interrupt != nil:
		case target == nil || !m.joined:
			s.start(m, m.next)
		case m.reached != target:
			s.start(m, func(ctx context.Context) step { return m.approach(ctx, target, goal) })
		}
	}
}

// forward sends the held events of a member, up to its first change after the target. Events
// without a cursor cannot be divided, so they may take the member past the target.
func (s *Set) forward(m *member) {
	for ; len(m.held) > 0; m.held = m.held[1:] {
		e := &m.held[0]
		if e.MovesCursor() {
			beyond := s.target == nil || !m.goal.Covers(e.Cursor)
			if beyond && s.target != nil && m.joined && e.IsRow() && !s.outrun {
				m.reached = s.target
				return
			}
			s.outrun = s.outrun || beyond || !m.joined
			m.joined, m.tag = true, e.Cursor.Tag()
		}
		if e.Type != event.Ready && e.Type != event.Progress {
			s.out.AddOfMember(m.index, e)
		}
	}
	m.held = nil
}

// addConsistent adds the event with the target, and with the position from which each query resumes.
func (s *Set) addConsistent() {
	positions := make([]string, s.size)
	for _, m := range s.members {
		if m.joined {
			positions[m.index] = m.sub.TablePart(m.goal).WithTag(m.tag).String()
		}
	}
	s.out.AddConsistent(*s.target, positions)
}
