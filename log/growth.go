package log

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
)

// growth has the groups of a Log, and what is needed to add one. Only the first group's Fold adds groups, so
// there is one addition at a time.
type growth struct {
	log  *Log
	list atomic.Pointer[groupList]
	// opened is set when the groups of the Identity are open. Groups that are added earlier wait in pending.
	opened  bool
	pending []NewGroup

	mu       sync.Mutex // guards Added and Placed of Options.Identity and closing, and is held while starting is added to
	closing  bool
	starting sync.WaitGroup
	turn     sync.Mutex // held while replicas are started

	publishing sync.Mutex // held while list is replaced
}

// groupList is immutable.
type groupList struct {
	groups   groups
	replaced chan struct{} // closed when there is a longer list
}

func (l *Log) groups() groups {
	if list := l.growth.list.Load(); list != nil {
		return list.groups
	}
	return nil
}

// publish adds g to the list, or replaces the group with its ID.
func (w *growth) publish(g *group) {
	w.publishing.Lock()
	defer w.publishing.Unlock()
	if w.log.groups().get(g.id) != nil {
		next := &groupList{groups: slices.Clone(w.log.groups()), replaced: w.list.Load().replaced}
		next.groups[g.id-1] = g
		w.list.Store(next)
		return
	}
	g.registerGauges()
	next := &groupList{groups: append(slices.Clip(w.log.groups()), g), replaced: make(chan struct{})}
	if last := w.list.Swap(next); last != nil {
		close(last.replaced)
	}
}

// Exceeds returns a channel that is closed when this node has more than n groups. It has at least n.
func (l *Log) Exceeds(n int) <-chan struct{} {
	if list := l.growth.list.Load(); len(list.groups) <= n {
		return list.replaced
	}
	done := make(chan struct{})
	close(done)
	return done
}

// identity returns Options.Identity with all groups that were added.
func (w *growth) identity() Identity {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.options.Identity
}

// openAll opens the storage of the groups in the Identity, and of those that only the first group's
// state has, because the node stopped while it installed a snapshot.
func (w *growth) openAll() error {
	if fold, ok := w.log.options.Fold.(GrowingFold); ok {
		fold.OnGrowth(w.add)
	}
	for i, fold := range append([]Fold{w.log.options.Fold}, w.log.options.Others...) {
		g, err := w.log.openGroup(firstGroup+GroupID(i), fold)
		if err != nil {
			return err
		}
		w.publish(g)
	}
	w.opened = true
	for _, n := range w.pending {
		if err := w.add(n); err != nil {
			return err
		}
	}
	return nil
}

// add records and opens a group. Its replica starts in the background, because the caller may be the
// apply loop, for which dragonboat might wait.
func (w *growth) add(n NewGroup) error {
	if !w.opened {
		w.pending = append(w.pending, n)
		n.Opened() // nothing runs yet
		return nil
	}
	if err := w.record(n); err != nil {
		return fmt.Errorf("record group %d: %w", n.ID, err)
	}
	g, err := w.log.openGroup(n.ID, n.Fold)
	if err != nil {
		return fmt.Errorf("open group %d: %w", n.ID, err)
	}
	n.Opened()
	if w.log.raftStore != nil {
		w.log.raftStore.SetGroup(uint64(n.ID), g.raftGroup(), w.identity().RaftReplica())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.publish(g)
	if w.closing {
		g.store.Stop(errShuttingDown())
		g.proposer.close()
	} else if w.log.raftStore != nil && g.self != 0 {
		w.starting.Go(func() { w.start(g) })
	}
	return nil
}

// record adds n to the Identity. An offline log leaves the file to its caller.
func (w *growth) record(n NewGroup) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	id, added := &w.log.options.Identity, datadir.AddedGroup{}
	if n.Voters[id.Replica] != "" {
		added.Members = n.Voters
	}
	id.Added = append(slices.Clip(id.Added), added)
	if _, placed := w.log.placement.Assignment(n.ID); placed { // Placement.follow gives it a replica
		id.Placed = withPlace(id.Placed, n.ID, datadir.PlacedGroup{})
	}
	if w.log.options.Offline {
		return nil
	}
	return datadir.UpdateIdentity(w.log.options.FS, w.log.options.Dir, *id, func(stored *Identity) { stored.Added, stored.Placed = id.Added, id.Placed })
}

func (w *growth) start(g *group) {
	w.turn.Lock()
	defer w.turn.Unlock()
	if w.log.host == nil { // Open is about to fail
		return
	}
	if err := startGroups(w.log.host, w.log.raftOptions(), groups{g}); err != nil {
		w.log.failure.Fail(err)
		return
	}
	g.run()
	w.log.options.Logger.Info("a Raft group was added", "group", g.id)
}

// stop returns when no replica is being started. Groups that are added later are only opened.
func (w *growth) stop() {
	w.mu.Lock()
	w.closing = true
	w.mu.Unlock()
	w.starting.Wait()
}

// run lets requests through to a replica that Raft has started.
func (g *group) run() {
	g.proposer.host = g.log.host
	g.proposer.start()
	close(g.started)
}

func (g *group) isStarted() bool {
	select {
	case <-g.started:
		return true
	default:
		return false
	}
}

// learnOf returns when this node has all groups that p names. It may lag behind their addition. The error
// is a *problem.Error PositionInvalid if the cluster does not have them.
func (w *growth) learnOf(ctx context.Context, p Position) error {
	err := w.log.groups().known(p)
	if err == nil || !w.log.groups()[0].hasPeers() || p.LastGroup() > MaxGroups {
		return err
	}
	if err := w.log.barrierInTime(ctx, CatalogGroup); err != nil {
		return err
	}
	return w.log.groups().known(p)
}

func errShuttingDown() error { return problem.New(problem.ShuttingDown, "the server is shutting down") }
