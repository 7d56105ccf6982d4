package materializer

import (
	"errors"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/idempotency"
)

// standIn is the state of a group from before the step that it is committing. Readers of all groups use
// it instead of waiting for groupState.mu, so that a slow commit delays no other group.
type standIn struct {
	view       *groupView
	remembered idempotency.Stats
	owners     atomic.Int32
}

// offerStandIn precedes the commit of a step. It returns nil if there is no other group to delay.
func (m *groupState) offerStandIn() *standIn {
	if len(m.all.states()) == 1 {
		return nil
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	v, err := m.viewLocked()
	if err != nil {
		return nil // readers then wait, and get the error themselves
	}
	s := &standIn{view: v, remembered: m.remembered}
	v.earlier, v.standIn = m.earlier.Share(), s
	s.owners.Store(1)
	m.standIn.Store(s)
	return s
}

// enter returns the stand-in of a commit in progress, which the caller must release. Otherwise it
// returns nil, and the caller holds mu for reading.
func (m *groupState) enter() *standIn {
	if m.mu.TryRLock() {
		return nil
	}
	if s := m.standIn.Load(); s != nil && s.share() {
		return s
	}
	m.mu.RLock()
	return nil
}

// leave ends what enter has begun.
func (m *groupState) leave(s *standIn) {
	if s == nil {
		m.mu.RUnlock()
	} else if err := s.release(); err != nil {
		m.all.logger.Warn("a snapshot of the state was not closed", "group", m.id, "error", err)
	}
}

// share adds an owner, unless the last one has released s.
func (s *standIn) share() bool {
	for n := s.owners.Load(); n > 0; n = s.owners.Load() {
		if s.owners.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

func (s *standIn) release() error {
	if s.owners.Add(-1) > 0 {
		return nil
	}
	return errors.Join(s.view.snapshot.Close(), s.view.earlier.Release())
}

// row is Materializer.Row. It releases s.
func (s *standIn) row(t *catalog.Table, p log.PartitionID, key []byte) (r KeyedRow, _ log.Position, _ error) {
	defer s.view.state.leave(s)
	rows, err := s.view.rowsOf(t)
	if err == nil {
		r, err = s.view.state.all.rowIn(rows, s.view.catalog, t, p, key)
	}
	return r, log.PositionOf(s.view.at.part()), err
}

// visible returns the checkpoint and the idempotency statistics of the last completed commit.
func (m *groupState) visible() (checkpoint, idempotency.Stats) {
	s := m.enter()
	defer m.leave(s)
	if s != nil {
		return s.view.at, s.remembered
	}
	return m.checkpoint, m.remembered
}
