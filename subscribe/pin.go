package subscribe

import (
	"sync"

	"kalamlog.dev/kalam/log"
)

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

// set pins a position. The caller holds Registry.pinning since it has read the position from the
// log, so the result cannot have passed it.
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
	s.result.registry.pinning.RLock()
	defer s.result.registry.pinning.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.mu.pins {
		if !from.Covers(p.at) && to.Covers(p.at) {
			to = p.at
		}
	}
	return to
}
