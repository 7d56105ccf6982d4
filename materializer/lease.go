package materializer

import (
	"sync"
	"time"
)

// eraseGrace is how long a Lease can delay EraseStore.
const eraseGrace = 3 * time.Second

// Lease keeps a View open for an unknown time. EraseStore and Close end it, because they wait for all
// views. It is safe for concurrent use.
type Lease struct {
	all   *leases
	view  *View
	users int // the lease itself and the results of View; guarded by all.mu
}

// leases are those of a Materializer that have not ended.
type leases struct {
	mu      sync.Mutex
	open    map[*Lease]bool
	erasing int
}

// Lease takes ownership of v. The caller must call End.
func (m *Materializer) Lease(v *View) *Lease {
	l := &Lease{all: &m.leases, view: v, users: 1}
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if l.all.open == nil {
		l.all.open = map[*Lease]bool{}
	}
	l.all.open[l] = true
	if l.all.erasing > 0 {
		time.AfterFunc(eraseGrace, l.End)
	}
	return l
}

// View returns the state, which the caller must close, or nil if the lease has ended.
func (l *Lease) View() *View {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if !l.all.open[l] {
		return nil
	}
	l.users++
	return &View{groups: l.view.groups, catalog: l.view.catalog, lease: l}
}

// End closes the view as soon as nobody uses it. It is idempotent.
func (l *Lease) End() {
	l.all.mu.Lock()
	open := l.all.open[l]
	delete(l.all.open, l)
	l.all.mu.Unlock()
	if open {
		l.release()
	}
}

func (l *Lease) release() {
	l.all.mu.Lock()
	l.users--
	last := l.users == 0
	l.all.mu.Unlock()
	if last {
		l.view.Close()
	}
}

// limit ends the open leases after a delay. New ones last for eraseGrace until lift is called.
func (s *leases) limit(delay time.Duration) (lift func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erasing++
	for l := range s.open {
		time.AfterFunc(delay, l.End)
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.erasing--
	}
}
