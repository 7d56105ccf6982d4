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
	list atomic.Pointer[groupList]
	// opened is set when the groups of the Identity are open. Groups that are added earlier wait in pending.
	opened  bool
	pending []NewGroup

	mu       sync.Mutex // guards Options.Identity.Added and closing, and is held while starting is added to
	closing  bool
	starting sync.WaitGroup
	turn     sync.Mutex // held while replicas are started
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

func (l *Log) publish(g *group) {
	g.registerGauges()
	next := &groupList{groups: append(slices.Clip(l.groups()), g), replaced: make(chan struct{})}
	if last := l.growth.list.Swap(next); last != nil {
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
func (l *Log) identity() Identity {
	l.growth.mu.Lock()
	defer l.growth.mu.Unlock()
	return l.options.Identity
}

// openGroups opens the storage of the groups in the Identity, and of those that only the first group's
// state has, because the node stopped while it installed a snapshot.
func (l *Log) openGroups() error {
	if fold, ok := l.options.Fold.(GrowingFold); ok {
		fold.OnGrowth(l.addGroup)
	}
	for i, fold := range append([]Fold{l.options.Fold}, l.options.Others...) {
		g, err := l.openGroup(firstGroup+GroupID(i), fold)
		if err != nil {
			return err
		}
		l.publish(g)
	}
	l.growth.opened = true
	for _, n := range l.growth.pending {
		if err := l.addGroup(n); err != nil {
			return err
		}
	}
	return nil
}

// addGroup records and opens a group. Its replica starts in the background, because the caller may be the
// apply loop, for which dragonboat might wait.
func (l *Log) addGroup(n NewGroup) error {
	if !l.growth.opened {
		l.growth.pending = append(l.growth.pending, n)
		n.Opened() // nothing runs yet
		return nil
	}
	if err := l.recordGroup(n); err != nil {
		return fmt.Errorf("record group %d: %w", n.ID, err)
	}
	g, err := l.openGroup(n.ID, n.Fold)
	if err != nil {
		return fmt.Errorf("open group %d: %w", n.ID, err)
	}
	n.Opened()
	if l.raftStore != nil {
		l.raftStore.AddGroup(g.raftGroup(), l.identity().RaftReplica())
	}
	l.growth.mu.Lock()
	defer l.growth.mu.Unlock()
	l.publish(g)
	if l.growth.closing {
		g.store.Stop(errShuttingDown())
		g.proposer.close()
	} else if l.raftStore != nil {
		l.growth.starting.Go(func() { l.startAdded(g) })
	}
	return nil
}

// recordGroup adds n to the Identity. An offline log leaves the file to its caller.
func (l *Log) recordGroup(n NewGroup) error {
	l.growth.mu.Lock()
	defer l.growth.mu.Unlock()
	id, added := &l.options.Identity, datadir.AddedGroup{}
	if n.Voters[id.Replica] != "" {
		added.Members = n.Voters
	}
	id.Added = append(slices.Clip(id.Added), added)
	if l.options.Offline {
		return nil
	}
	return datadir.UpdateIdentity(l.options.FS, l.options.Dir, *id, func(stored *Identity) { stored.Added = id.Added })
}

func (l *Log) startAdded(g *group) {
	l.growth.turn.Lock()
	defer l.growth.turn.Unlock()
	if l.host == nil { // Open is about to fail
		return
	}
	if err := startGroups(l.host, l.raftOptions(), groups{g}); err != nil {
		l.failure.Fail(err)
		return
	}
	g.run()
	l.options.Logger.Info("a Raft group was added", "group", g.id)
}

// stopGrowth returns when no replica is being started. Groups that are added later are only opened.
func (l *Log) stopGrowth() {
	l.growth.mu.Lock()
	l.growth.closing = true
	l.growth.mu.Unlock()
	l.growth.starting.Wait()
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
func (l *Log) learnOf(ctx context.Context, p Position) error {
	err := l.groups().known(p)
	if err == nil || !l.groups()[0].hasPeers() || p.LastGroup() > MaxGroups {
		return err
	}
	if err := l.barrierInTime(ctx, CatalogGroup); err != nil {
		return err
	}
	return l.groups().known(p)
}

func errShuttingDown() error { return problem.New(problem.ShuttingDown, "the server is shutting down") }
