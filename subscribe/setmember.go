package subscribe

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"kalamlog.dev/kalam/log"
)

// member is a query of a Set. It waits for its subscription in steps, each on its own goroutine.
// A step reads sub, and all other fields belong to Set.Next.
type member struct {
	index     int
	sub       *Subscription      // nil: it is being opened
	end       context.CancelFunc // ends sub, or its opening
	interrupt context.CancelFunc // ends the running step; nil: there is none

	joined  bool          // it must reach the set's targets
	reached *log.Position // the target at which the subscriber's rows are exact
	held    []Event       // received, but not yet forwarded
	tag     log.Tag       // of the last cursor
}

// step is the outcome of a member's step. After an interruption, only member is set.
type step struct {
	member  *member
	opened  *Subscription
	events  []Event
	reached *log.Position
	err     error
}

// start runs a step of m. A panic ends only this query.
func (s *Set) start(m *member, run func(context.Context) step) {
	ctx, cancel := context.WithCancel(context.Background())
	m.interrupt = cancel
	s.running.Go(func() {
		var done step
		defer func() {
			if v := recover(); v != nil {
				done.err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
			}
			cancel()
			done.member = m
			s.steps <- done
		}()
		done = run(ctx)
	})
}

// next waits for events until ctx ends.
func (m *member) next(ctx context.Context) step {
	d, err := m.sub.Next(ctx)
	switch {
	case err != nil && isEndOf(ctx, err):
		return step{}
	case err != nil:
		return step{err: err}
	}
	if last := d.Events[len(d.Events)-1]; last.Type == Failed {
		return step{err: last.Problem}
	}
	return step{events: d.Events}
}

// firstApproachWait is the initial interval at which a member checks whether its feed has passed
// the target, which causes no event if no change matches. The interval doubles, so that work that
// restarts after an interruption eventually completes.
const firstApproachWait = 500 * time.Microsecond

// approach waits until there are events, the subscription is at the target, or ctx ends.
func (m *member) approach(ctx context.Context, target *log.Position) step {
	for wait := firstApproachWait; ctx.Err() == nil; wait = min(2*wait, time.Minute) {
		if m.sub.isAt(*target) {
			return step{reached: target}
		}
		limited, cancel := context.WithTimeout(ctx, wait)
		done := m.next(limited)
		cancel()
		if done.events != nil || done.err != nil {
			return done
		}
	}
	return step{}
}

// aimAt interrupts the running step and pins the member's result, if it has one.
func (m *member) aimAt(target log.Position) {
	if m.sub.result != nil {
		m.sub.result.pin.set(target)
	}
	if m.interrupt != nil {
		m.interrupt()
	}
}

// partOf returns the part of p for the Raft group of the member's table.
func (m *member) partOf(p log.Position) log.Position {
	return log.PositionOf(p.Part(m.sub.registry.options.Log.GroupOf(log.Partition{Table: m.sub.currentTable()})))
}

func (m *member) close() {
	if m.end(); m.sub != nil {
		m.sub.Close()
	}
}

// isAt reports whether Next has returned everything that the changes up to p cause, including
// changes of the caller's visibility. It must not be called while Next is running.
func (s *Subscription) isAt(p log.Position) (at bool) {
	if s.beginNext() != nil {
		return false
	}
	defer func() { at = s.endNext() == nil && at }()
	if r := s.result; r != nil {
		sent, _ := s.sent()
		at = r.readySent && r.closing == "" && r.sent.number > 0 && sent.Covers(s.tablePart(p))
	} else {
		at = s.changeover == nil && s.resetReason == "" && !s.readyDue && s.Covers(p)
	}
	return at && !s.isOutdated() && !s.stale.Load()
}
