package placement

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/log"
)

const (
	// lookEvery is how often a node looks for work on a placed group, if no assignment changes.
	lookEvery = 500 * time.Millisecond
	// settledLooks is the number of looks after which a leader compares the members of its group with an
	// assignment that has no moves. A former leader may have added one too late.
	settledLooks = 20
	// complaintLooks is the number of consecutive failures after which one is logged.
	complaintLooks = 10
)

// Run does this node's part of all moves until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var owned sync.WaitGroup
	defer owned.Wait()
	p := m.o.Log.Placement()
	for known := log.GroupSet(0); ctx.Err() == nil; {
		changed := p.Changed()
		for g := range (m.o.State.Catalog().Placed() &^ known).All() {
			if known == 0 {
				owned.Go(func() { m.repeat(ctx, 1, m.coordinate) })
			}
			known = known.With(g)
			owned.Go(func() { m.repeat(ctx, g, m.finishCopy) })
			owned.Go(func() { m.repeat(ctx, g, (&converger{Manager: m}).step) })
		}
		var again <-chan time.Time
		if p.Placed() != known { // the catalog follows the log
			again = time.After(lookEvery / 10)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// repeat calls step for a group until ctx ends.
func (m *Manager) repeat(ctx context.Context, g log.GroupID, step func(context.Context, log.GroupID) error) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for failures := 0; ctx.Err() == nil; {
		changed := m.o.Log.Placement().Changed()
		err := step(ctx, g)
		if failures++; err == nil {
			failures = 0
		}
		if failures%(10*complaintLooks) == complaintLooks && ctx.Err() == nil {
			m.o.Logger.Warn("the move of a Raft group is held up, and will be continued", "group", g, "error", err)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-tick.C:
		}
	}
}

func (m *Manager) leads(g log.GroupID) bool { return m.o.Log.LeaderOf(g).Node() == m.o.Self.Node() }

// stepTimeout bounds the write of an assignment.
const stepTimeout = 10 * time.Second

func (m *Manager) changeInTime(ctx context.Context, modify func(*layout)) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return m.change(ctx, func(l *layout) error {
		modify(l)
		return nil
	})
}

// coordinate is the work of the first group's leader.
func (m *Manager) coordinate(ctx context.Context, first log.GroupID) error {
	if !m.leads(first) {
		return nil
	}
	modify := func(l *layout) {
		var needs map[log.GroupID]log.GroupSet
		if m.o.Needs != nil {
			needs = m.o.Needs()
		}
		l.coordinate(needs)
	}
	// Most looks find nothing, and need no barrier.
	if changes, err := m.plan(ctx, func(l *layout) error { modify(l); return nil }); err != nil || changes == nil {
		return err
	}
	return m.changeInTime(ctx, modify)
}

// finishCopy activates this node's new replica of a group when it has the log and the data files.
func (m *Manager) finishCopy(ctx context.Context, g log.GroupID) error {
	p := m.o.Log.Placement()
	a, _ := p.Assignment(g)
	report, _ := p.ReportOf(m.o.Self.Node(), g)
	r := a.OwnedBy(m.o.Self)
	if r == nil || r.State != log.Copying || report.Replica != r.ID || !report.Served {
		return nil
	}
	if err := m.o.FetchFiles(ctx); err != nil {
		return err
	}
	if !r.ReadOnly {
		if err := p.Promote(ctx, g, *r); err != nil {
			return err
		}
	}
	return m.changeInTime(ctx, func(l *layout) {
		if now := l.placed[g].ByID(r.ID); now != nil && now.ReadOnly == r.ReadOnly {
			activate(l.placed[g], r.ID)
		}
	})
}

// converger is the work of a placed group's leader.
type converger struct {
	*Manager
	idle int // looks since the last comparison

	secured   []log.NodeID // by the last successful call of secureFiles
	securedAt uint64       // the version of the assignment then
}

func (c *converger) step(ctx context.Context, g log.GroupID) error {
	p := c.o.Log.Placement()
	a, _ := p.Assignment(g)
	if c.idle++; !c.leads(g) || !p.Served().Has(g) || !isMoving(&a) && c.idle < settledLooks {
		return nil
	}
	c.idle = 0
	nodes, err := c.o.Nodes()
	if err != nil {
		return err
	}
	// The writes in flight of a replica that is still served would have unknown outcomes.
	var stopped, silent []log.NodeID
	for _, r := range a.Replicas {
		switch report, responds := p.ReportOf(r.Node(), g); {
		case r.State != log.Leaving:
		case !responds || nodes[r.Node()].Replica != r.Owner:
			silent = append(silent, r.Node())
		case report.Replica == r.ID && !report.Served:
			stopped = append(stopped, r.Node())
		}
	}
	unfetched := c.secureFiles(ctx, g, a.Version, stopped)
	gone, err := p.Converge(ctx, g, func(r log.Assigned) bool {
		return slices.Contains(silent, r.Node()) || unfetched == nil && slices.Contains(stopped, r.Node())
	})
	if len(gone) > 0 {
		return c.changeInTime(ctx, func(l *layout) {
			l.placed[g].Replicas = slices.DeleteFunc(l.placed[g].Replicas, func(r log.Assigned) bool { return slices.Contains(gone, r.ID) })
		})
	}
	return errors.Join(err, unfetched)
}

// secureFiles succeeds when some nodes that are leaving a group have no data file that the other voters need.
func (c *converger) secureFiles(ctx context.Context, g log.GroupID, version uint64, leaving []log.NodeID) error {
	if len(leaving) == 0 || version == c.securedAt && slices.Equal(leaving, c.secured) {
		return nil
	}
	if err := c.o.FetchFiles(ctx); err != nil { // a leaving node may have the only copy of a new file
		return err
	}
	err := c.o.CheckFiles(ctx, g, leaving)
	if err == nil {
		c.secured, c.securedAt = leaving, version
	}
	return err
}
