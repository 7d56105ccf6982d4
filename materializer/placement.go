package materializer

import (
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// A node keeps an empty state for each placed group of which it has no replica. Apply uses a state whether
// or not it is served, but readers get the error of log.Elsewhere.

var (
	_ log.AssigningFold = (*groupState)(nil)
	_ log.MovableFold   = (*groupState)(nil)
)

// OnAssignment implements log.AssigningFold.
func (m *groupState) OnAssignment(assign func(log.GroupID, log.Assignment)) { m.assign = assign }

// assignmentFeature passes the assignments in system.cluster to the log.
type assignmentFeature struct {
	apply.Base
	state *groupState
}

// Write implements apply.Feature.
func (f *assignmentFeature) Write(t *catalog.Table, c *row.Change, _ log.Appender) error {
	if c.New == nil || f.state.assign == nil {
		return nil
	}
	r, err := t.DecodeRow(c.New)
	if err != nil {
		return err
	}
	return f.state.noteAssignment(r)
}

// loadAssignments passes the stored assignments to the log.
func (m *groupState) loadAssignments() error {
	if m.assign == nil {
		return nil
	}
	t := m.Catalog().TableByID(catalog.SystemCluster)
	for r, err := range keyedRows(t, m.backend.Scan(statekey.Rows(t.ID, 0), storage.Range{})) {
		if err == nil {
			err = m.noteAssignment(r.Row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *groupState) noteAssignment(r row.Row) error {
	id, ok := catalog.AssignedGroup(r.Column(0).Str())
	if !ok {
		return nil
	}
	var a log.Assignment
	if err := json.Unmarshal([]byte(r.Column(1).Str()), &a); err != nil {
		return fmt.Errorf("read the assignment of group %d: %w", id, err)
	}
	m.assign(id, a)
	return nil
}

// SetPlaced implements log.MovableFold.
func (m *groupState) SetPlaced(served bool) {
	all := m.all
	if m.placed.Load() && m.unserved.Load() != served {
		return
	}
	all.joining.Lock()
	m.placed.Store(true)
	m.unserved.Store(!served)
	all.versions++
	all.rejoinLocked()
	all.joining.Unlock()
	if int(m.id) <= len(all.states()) && all.isOpen() {
		all.notifyCatalog()
	}
}

// Clear implements log.MovableFold.
func (m *groupState) Clear() error {
	m.setRestoring(true)
	if err := m.clear(); err != nil {
		return err
	}
	return m.backend.Sync()
}

// require returns the error of log.Elsewhere unless readers may use the state.
func (m *groupState) require() error {
	if m.unserved.Load() {
		return log.Elsewhere(log.GroupSet(0).With(m.id))
	}
	return nil
}

// unservedView returns the view of a group that is not served, or nil.
func (m *groupState) unservedView() *groupView {
	err := m.require()
	if err == nil {
		return nil
	}
	return &groupView{state: m, snapshot: storage.Failing{Err: err}, catalog: m.blank, spans: new(tablespan.Set), unserved: true}
}

// Served returns the Raft groups whose rows v can read.
func (v *View) Served() (served log.GroupSet) {
	for _, g := range v.groups {
		if !g.unserved {
			served = served.With(g.state.id)
		}
	}
	return served
}

// Serves reports whether v can read the rows of a table, and what system tables say about it.
func (v *View) Serves(id log.TableID) bool { return !v.groupOf(log.Partition{Table: id}).unserved }
