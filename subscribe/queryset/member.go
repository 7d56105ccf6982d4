package queryset

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/event"
)

// Subscription is a running query of a Set. IsAt is never called while Next is running.
type Subscription interface {
	Next(ctx context.Context) (*event.Delivery, error)
	// IsAt reports whether Next has returned everything that the changes up to p cause, including
	// changes of the caller's visibility.
	IsAt(p log.Position) bool
	// WholeAt returns p if the query has a complete result there, which a materialized view may not.
	// Otherwise it returns the position of the last one, or false if the query cannot stay there.
	WholeAt(p log.Position) (_ log.Position, ok bool)
	// AppendTables appends the tables whose rows the query shows.
	AppendTables(ids []log.TableID) []log.TableID
	// Pin asks the subscription not to skip p.
	Pin(p log.Position)
	// TablePart returns the part of p from which the query can resume.
	TablePart(p log.Position) log.Position
	// ReadBy returns the position up to which its policies have read other tables.
	ReadBy() log.Position
	Close()
}

// member is a query of a Set. It waits for its subscription in steps, each on its own goroutine.
// A step reads sub, and all other fields belong to Set.Next.
type member struct {
	index     int
	sub       Subscription       // nil: it is being opened
	end       context.CancelFunc // ends sub, or its opening
	interrupt context.CancelFunc // ends the running step; nil: there is none

	joined  bool          // it must reach the set's targets
	goal    log.Position  // WholeAt of the target
	reached *log.Position // the target at which the subscriber's rows are exact
	held    []event.Event // received, but not yet forwarded
	tag     log.Tag       // of the last cursor
}

// step is the outcome of a member's step. After an interruption, only member is set.
type step struct {
	member  *member
	opened  Subscription
	events  []event.Event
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
	case err != nil && event.IsEndOf(ctx, err):
		return step{}
	case err != nil:
		return step{err: err}
	}
	if last := d.Events[len(d.Events)-1]; last.Type == event.Failed {
		return step{err: last.Problem}
	}
	return step{events: d.Events}
}

// firstApproachWait is the initial interval at which a member checks whether its feed has passed
// the target, which causes no event if no change matches. The interval doubles, so that work that
// restarts after an interruption eventually completes.
const firstApproachWait = 500 * time.Microsecond

// approach waits until there are events, the subscription is at its goal for the target, or ctx ends.
func (m *member) approach(ctx context.Context, target *log.Position, goal log.Position) step {
	for wait := firstApproachWait; ctx.Err() == nil; wait = min(2*wait, time.Minute) {
		if m.sub.IsAt(goal) {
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
	m.sub.Pin(target)
	if m.interrupt != nil {
		m.interrupt()
	}
}

func (m *member) close() {
	m.end()
	if m.sub != nil {
		m.sub.Close()
	}
}
