package rerun

import (
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
)

// pin is the target of a set, with the state at that position or slightly after it.
type pin struct {
	at         log.Position
	snapshot   *call.Snapshot
	references int // guarded by snapshots.mu
}

// snapshots lets all queries with the same target share a pin. It is safe for concurrent use.
type snapshots struct {
	state *materializer.Materializer

	mu   sync.Mutex
	last *pin
}

// acquire returns a reference to a pin at the end of the log. Its snapshot is nil if the state cannot be
// read, which the next execution reports.
func (s *snapshots) acquire(end log.Position) *pin {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil || !s.last.at.Covers(end) || !end.Covers(s.last.at) {
		s.last = &pin{at: end}
		if v, err := s.state.View(); err == nil {
			s.last.snapshot = call.NewSnapshot(v)
		}
	}
	s.last.references++
	return s.last
}

// release removes a reference to p, which may be nil.
func (s *snapshots) release(p *pin) {
	if p == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.references--
	if p.references > 0 {
		return
	}
	p.snapshot.Close()
	if s.last == p {
		s.last = nil
	}
}
