package call

import (
	"sync"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// keepView is how long a Snapshot keeps its view open. Purges and shutdowns wait for open views.
const keepView = 3 * time.Second

// Snapshot is an earlier state, such as the target of a set of live queries. DuckDB reads it by time travel.
type Snapshot struct {
	Catalog  *catalog.Catalog
	Position log.Position

	timer *time.Timer
	mu    sync.RWMutex
	view  *materializer.View
}

// NewSnapshot returns the snapshot of a view, which it closes later.
func NewSnapshot(v *materializer.View) *Snapshot {
	s := &Snapshot{Catalog: v.Catalog(), Position: v.Position(), view: v}
	s.timer = time.AfterFunc(keepView, s.closeView)
	return s
}

// Hold returns the view, or nil if it is closed. In both cases, the caller must call Unhold.
func (s *Snapshot) Hold() *materializer.View {
	s.mu.RLock()
	return s.view
}

// Unhold allows the view to be closed.
func (s *Snapshot) Unhold() { s.mu.RUnlock() }

// Close closes the view. s may be nil.
func (s *Snapshot) Close() {
	if s != nil {
		s.timer.Stop()
		s.closeView()
	}
}

func (s *Snapshot) closeView() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view != nil {
		s.view.Close()
		s.view = nil
	}
}
