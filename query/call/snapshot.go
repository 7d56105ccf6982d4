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

// Snapshot is the state that all queries of a REPEATABLE READ transaction see.
type Snapshot struct {
	Catalog  *catalog.Catalog
	Position log.Position
	OfSet    bool // it is the target of a set of live queries, which has checked the lag of their views

	// These fields are set only for a transaction.
	Movable bool          // no statement has depended on Position yet
	Current []log.TableID // the materialized views without any lag
	Aligned []log.TableID // the tables of the query that has moved it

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

// NewTransactionSnapshot is like NewSnapshot for a transaction.
func NewTransactionSnapshot(v *materializer.View) *Snapshot {
	current := currentViews(v)
	s := NewSnapshot(v)
	s.Movable, s.Current = true, current
	return s
}

func currentViews(v *materializer.View) (ids []log.TableID) {
	reports, _ := v.ViewReports() // after an error, any view may lag
	for i := range reports {
		if r := &reports[i]; r.Generation == r.Table.Derived.Active && r.Condition == "current" && r.Whole() {
			ids = append(ids, r.Table.ID)
		}
	}
	return ids
}

// Move replaces the state with v, which has the same catalog, and in which some tables are aligned.
func (s *Snapshot) Move(v *materializer.View, aligned []log.TableID) {
	s.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view, s.Position, s.Current, s.Aligned = v, v.Position(), currentViews(v), aligned
	s.timer.Reset(keepView)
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
