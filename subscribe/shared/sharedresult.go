package shared

import (
	"context"
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/result"
)

// sharedResult is the result of one query, shared by all its subscribers. It has no goroutine: one
// of the waiting subscribers reads the log and updates the result for all of them.
type sharedResult struct {
	users   int           // number of subscribers; guarded by Results.mu
	working chan struct{} // holds a token while a subscriber updates result; capacity 1
	result  *liveResult
	pinning *sync.RWMutex   // see Results.AtEnd
	group   log.GroupID     // of the table
	query   *compiled.Query // its key in Results.mu.results; result may have a later version

	mu struct {
		sync.Mutex
		latest    resultVersion
		previous  []resultVersion // recent versions for resuming subscribers, newest last
		failed    error           // the result is no longer usable
		changed   chan struct{}   // closed when latest changes, reaches awaited, or fails
		interrupt func()          // ends the wait for changes; nil: no subscriber waits
		pins      map[*pin]*pinned
		awaited   log.Position // a subscriber waits for this position
	}
}

// resultVersion is a result that is unchanged over a range of positions.
type resultVersion struct {
	number  int          // counts from 1; 0: there is no result yet
	since   log.Position // first position at which this is known to be the result
	until   log.Position // last such position
	rows    result.Rows
	changes []result.Change // from the previous version to this one
}

func newSharedResult(r *liveResult, pinning *sync.RWMutex) *sharedResult {
	s := &sharedResult{result: r, pinning: pinning, query: r.query, working: make(chan struct{}, 1)}
	s.mu.changed, s.mu.pins = make(chan struct{}), make(map[*pin]*pinned)
	s.group, r.nextStop = r.options.Log.TableGroup(r.query.Table.ID), s.nextStop
	return s
}

// wait returns the result once its version differs from number and its position is at least from.
// If ctx ends first, wait returns its cause.
func (s *sharedResult) wait(ctx context.Context, number int, from log.Position) (resultVersion, error) {
	for {
		now, moved, err := s.check(number, from)
		if moved == nil {
			return now, err
		}
		select {
		case s.working <- struct{}{}:
			err := s.work(ctx, moved)
			<-s.working
			if err != nil {
				return resultVersion{}, err
			}
		case <-moved:
		case <-ctx.Done():
			return resultVersion{}, context.Cause(ctx)
		}
	}
}

// check returns the result if it satisfies wait, or its error if it has failed. Otherwise it
// returns a channel that is closed when wait should check again.
func (s *sharedResult) check(number int, from log.Position) (now resultVersion, moved <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now = s.mu.latest
	recent := now.number > 0 && now.until.Covers(from)
	switch {
	case s.mu.failed != nil:
		return resultVersion{}, nil, s.mu.failed
	case recent && now.number != number:
		return now, nil, nil
	case !recent:
		s.mu.awaited = s.mu.awaited.Max(from)
		if s.mu.interrupt != nil {
			s.mu.interrupt()
		}
	}
	return resultVersion{}, s.mu.changed, nil
}

// work advances the result by one step, unless moved is closed, which means that another subscriber
// has updated the result or found it failed since the check. work returns an error only if ctx has
// ended. All other errors are published.
func (s *sharedResult) work(ctx context.Context, moved <-chan struct{}) error {
	select {
	case <-moved:
		return nil
	default:
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.mu.interrupt = cancel
	s.mu.Unlock()
	changes, err := s.result.advance(waiting)
	if err != nil && event.IsEndOf(waiting, err) {
		err = nil
	}
	if err != nil {
		s.result.started = false // a failed result is incomplete and must not be cached
		s.result.memory.Close()  // at once, so that results that grow together do not all fail
	}
	s.publish(changes, err)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// publish makes the updated result, or its failure, visible to all subscribers.
func (s *sharedResult) publish(changes []result.Change, failed error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.interrupt = nil
	now := &s.mu.latest
	moved := failed != nil
	s.mu.failed = failed
	if failed == nil && s.result.complete() {
		at := log.PositionOf(s.result.at.Part(s.group))
		if now.number == 0 || len(changes) > 0 {
			s.keepLocked(*now)
			*now = resultVersion{number: now.number + 1, since: at, rows: s.result.output.Rows(), changes: changes}
			moved = true
		} else if s.result.skipped {
			// The result may have changed and changed back, and another node may have sent the
			// intermediate state.
			s.keepLocked(*now)
			now.since = at
		}
		now.until = at
		for _, p := range s.mu.pins {
			p.capture(*now)
		}
		if !s.mu.awaited.IsZero() && now.until.Covers(s.mu.awaited) {
			s.mu.awaited = log.Position{}
			moved = true
		}
	}
	if moved {
		close(s.mu.changed)
		s.mu.changed = make(chan struct{})
	}
}

// keptVersions is the number of previous versions that are kept. They share most of their memory
// with the latest.
const keptVersions = 8

// keepLocked keeps v for subscribers that resume at one of its positions.
func (s *sharedResult) keepLocked(v resultVersion) {
	if len(s.mu.previous) == keptVersions {
		s.mu.previous = slices.Delete(s.mu.previous, 0, 1)
	}
	if v.number > 0 {
		v.changes = nil
		s.mu.previous = append(s.mu.previous, v)
	}
}

// versionAt returns the version at a position, if it is still known.
func (s *sharedResult) versionAt(at log.Position) (v resultVersion, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range append(slices.Clip(s.mu.previous), s.mu.latest) {
		if v.number > 0 && at.Covers(v.since) && v.until.Covers(at) {
			v.until = at
			return v, true
		}
	}
	return resultVersion{}, false
}

// positionOf returns the latest position, and whether the result there still has the given version
// number.
func (s *sharedResult) positionOf(number int) (at log.Position, same bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.latest.until, s.mu.latest.number == number && s.mu.failed == nil
}

// pin asks a shared result for its version at exactly one position, which the result would otherwise
// skip when it applies several log entries at once. A result that is rebuilt can still skip it.
type pin struct {
	mu     sync.Mutex
	shared *sharedResult // nil: the subscription has ended
	at     log.Position  // zero: nothing is pinned
}

// pinned is the state of a pin in its result.
type pinned struct {
	at      log.Position
	version resultVersion // number 0: the result has not been at this position
}

// moveTo attaches the pin to another result, or to none.
func (p *pin) moveTo(shared *sharedResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.shared; s != nil {
		s.mu.Lock()
		delete(s.mu.pins, p)
		s.mu.Unlock()
	}
	p.shared = shared
}

// set pins the position of Results.AtEnd, which the result cannot have passed.
func (p *pin) set(at log.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at = at
	if s := p.shared; s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.pins[p] = &pinned{at: log.PositionOf(at.Part(s.group))}
		s.mu.pins[p].capture(s.mu.latest)
	}
}

// load returns the pinned position, and the result at that position if it is known.
func (p *pin) load() pinned {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.shared; s != nil && !p.at.IsZero() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if state := s.mu.pins[p]; state != nil {
			return *state
		}
	}
	return pinned{at: p.at}
}

// capture keeps v if it is the result at the pinned position.
func (p *pinned) capture(v resultVersion) {
	if p.version.number == 0 && p.at.Covers(v.since) && v.until.Covers(p.at) {
		p.version, p.version.until = v, p.at
	}
}

// nextStop returns the first pinned position after from, or `to` if there is none before it.
func (s *sharedResult) nextStop(from, to log.Position) log.Position {
	s.pinning.RLock()
	defer s.pinning.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.mu.pins {
		if !from.Covers(p.at) && to.Covers(p.at) {
			to = p.at
		}
	}
	return to
}
