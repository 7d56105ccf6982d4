package materializer

import (
	"fmt"
	"slices"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// growth has the states of the Raft groups, and what is needed to add one.
type growth struct {
	initial int
	states  atomic.Pointer[[]*groupState] // by log.GroupID, from the first
	backend func(group log.GroupID, groups int) Opener
	add     func(log.NewGroup) error
}

// OnGrowth implements log.GrowingFold.
func (m *Materializer) OnGrowth(add func(log.NewGroup) error) { m.growth.add = add }

// states returns the states of all groups that this node has. The catalog may not have the last ones yet.
func (m *Materializer) states() []*groupState { return *m.growth.states.Load() }

// groups returns the states of the groups in the newest catalog.
func (m *Materializer) groups() []*groupState {
	n := m.Catalog().Groups() // first, because the states grow before the catalog
	return m.states()[:n]
}

// groupOf returns the state that has the rows of p. If this node lacks that group, it returns the first
// one, which does not know the table either.
func (m *Materializer) groupOf(p log.Partition) *groupState {
	if states, g := m.states(), log.GroupOf(p, m.growth.initial); int(g) <= len(states) {
		return states[g-1]
	}
	return m.groupState
}

// grow opens the groups of c that this node lacks. The first group calls it before it publishes c.
func (m *Materializer) grow(c *catalog.Catalog) error {
	if c.HoldsCopies() || c.Groups() <= len(m.states()) {
		return nil
	}
	if m.growth.add == nil || m.growth.backend == nil {
		return fmt.Errorf("the catalog has %d Raft groups, but only %d can be opened", c.Groups(), len(m.states()))
	}
	for _, added := range c.AddedGroups()[len(m.states())-m.growth.initial:] {
		g := newGroupState(m, added.ID, m.growth.backend(added.ID, c.Groups()), m.metrics)
		opened := func() {
			if states := m.states(); len(states) < int(g.id) {
				m.growth.states.Store(new(append(slices.Clip(states), g)))
			}
		}
		if err := m.growth.add(log.NewGroup{ID: g.id, Fold: g, Voters: added.Voters, Opened: opened}); err != nil {
			return err
		}
	}
	return nil
}

// absentView returns the view of a group that was added after a View was taken.
func (m *groupState) absentView() *groupView {
	return &groupView{state: m, snapshot: storage.Empty{}, catalog: m.blank, spans: new(tablespan.Set)}
}
