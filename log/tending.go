package log

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/longlock"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/types"
)

// tending starts, serves and removes this node's replicas of placed groups, as their assignments say.
type tending struct {
	cancel context.CancelFunc // nil before start
	owned  sync.WaitGroup

	replacing longlock.Mutex // held while a group is replaced, and by the maintenance
	using     sync.Mutex     // held in setUse
}

// startTending begins a goroutine for each group that is or becomes placed.
func (p *Placement) startTending() {
	ctx, cancel := context.WithCancel(context.Background())
	p.tending.cancel = cancel
	p.tending.owned.Go(func() {
		for tended := GroupSet(0); ctx.Err() == nil; {
			changed, groups := p.Changed(), p.log.groups()
			for id := range (p.Placed() & groups.set() &^ tended).All() {
				tended = tended.With(id)
				p.tending.owned.Go(func() { p.tend(ctx, id) })
			}
			select {
			case <-ctx.Done():
			case <-changed:
			case <-p.log.Exceeds(len(groups)):
			}
		}
	})
}

func (p *Placement) stopTending() {
	if p.tending.cancel != nil {
		p.tending.cancel()
	}
	p.tending.owned.Wait()
}

// tend follows the assignments of one group until ctx ends or the log fails.
func (p *Placement) tend(ctx context.Context, id GroupID) {
	tick := time.NewTicker(maintenanceTick)
	defer tick.Stop()
	for ctx.Err() == nil && p.log.failure.Err() == nil {
		changed := p.Changed()
		a, _ := p.Assignment(id)
		if err := p.follow(id, a); err != nil {
			p.log.failure.Fail(fmt.Errorf("place group %d: %w", id, err))
			return
		}
		p.adjustService(ctx, p.log.groups()[id-1], a)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-tick.C:
		}
	}
}

// follow gives this node the replica that a assigns to it. The identity records the absence of a replica
// before its files are removed, and a new one before it runs, so each step survives a crash.
func (p *Placement) follow(id GroupID, a Assignment) error {
	identity := p.log.growth.identity()
	now, _ := identity.In(id)
	if a.Version <= now.Version { // the first group is replaying its log
		return nil
	}
	next := datadir.PlacedGroup{Version: a.Version}
	if r := a.OwnedBy(identity.Replica); r != nil {
		next.Replica, next.Voter = r.ID, r.Votes()
		if a.Founders[r.ID] != "" {
			next.Members = a.Founders
		}
	}
	if next.Replica == now.Replica {
		now.Version, now.Voter = a.Version, now.Voter || next.Voter
		p.setUse(p.log.groups()[id-1], p.serves(id), !p.ignores(id))
		return p.record(id, now)
	}
	if now.Replica != 0 {
		if err := p.replace(id, datadir.PlacedGroup{Version: now.Version}); err != nil {
			return err
		}
		p.log.options.Logger.Info("this node has removed its replica of a Raft group", "group", id)
	}
	if next.Replica == 0 {
		return p.record(id, next)
	}
	p.log.options.Logger.Info("this node gets a replica of a Raft group", "group", id, "replica", next.Replica)
	return p.replace(id, next)
}

// record stores the place of this node in a group.
func (p *Placement) record(id GroupID, place datadir.PlacedGroup) error {
	w, o := &p.log.growth, &p.log.options
	w.mu.Lock()
	defer w.mu.Unlock()
	o.Identity.Placed = withPlace(o.Identity.Placed, id, place)
	return datadir.UpdateIdentity(o.FS, o.Dir, o.Identity, func(stored *Identity) { stored.Placed = o.Identity.Placed })
}

func withPlace(all map[GroupID]datadir.PlacedGroup, id GroupID, place datadir.PlacedGroup) map[GroupID]datadir.PlacedGroup {
	next := map[GroupID]datadir.PlacedGroup{}
	maps.Copy(next, all)
	next[id] = place
	return next
}

// replace empties a group on this node, and starts its new replica if place has one.
func (p *Placement) replace(id GroupID, place datadir.PlacedGroup) error {
	l, old := p.log, p.log.groups()[id-1]
	p.setUse(old, false, false)
	if err := p.record(id, place); err != nil {
		return err
	}
	if err := old.stopReplica(); err != nil {
		return err
	}
	p.tending.replacing.Lock()
	g, err := old.reopenEmpty()
	if err == nil {
		l.raftStore.SetGroup(uint64(id), g.raftGroup(), l.growth.identity().RaftReplica())
		l.growth.publish(g)
	}
	p.tending.replacing.Unlock()
	if err == nil && g.self != 0 {
		l.growth.start(g)
	}
	p.signal()
	return err
}

// stopReplica stops Raft for g, and removes its Raft log.
func (g *group) stopReplica() error {
	l := g.log
	g.retired.Store(true)
	g.store.Stop(Elsewhere(GroupSet(0).With(g.id)))
	if g.self == 0 {
		g.proposer.close()
		return nil
	}
	l.growth.turn.Lock() // the replica may be starting
	err := l.host.StopReplica(uint64(g.id), uint64(g.self))
	l.growth.turn.Unlock()
	if err != nil && !isReplicaClosed(err) { // Raft stops a replica that learns of its removal
		return err
	}
	g.proposer.close()
	g.proposer.done.Wait()
	g.incoming.Close()
	g.outgoing.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	if err := l.host.SyncRemoveData(ctx, uint64(g.id), uint64(g.self)); err != nil {
		return err
	}
	return l.raftStore.RemoveLog(uint64(g.id), uint64(g.self))
}

// reopenEmpty removes the state and the segments of g, whose replica does not run, and returns its successor.
func (g *group) reopenEmpty() (*group, error) {
	fold, ok := g.fold.(types.MovableFold)
	if !ok {
		return nil, errors.New("its state cannot be emptied")
	}
	g.retired.Store(true)
	g.checkpointing <- struct{}{} // waits for a checkpoint in progress
	<-g.checkpointing
	g.log.transfers.End(g.id)
	if err := g.replica.Discard(fold.Clear); err != nil {
		return nil, err
	}
	return g.log.openGroup(g.id, g.fold)
}

// adjustService begins or ends the service of g.
func (p *Placement) adjustService(ctx context.Context, g *group, a Assignment) {
	r := a.ByID(g.self)
	leaving := r != nil && r.State == Leaving
	switch {
	case g.self == 0:
	case leaving && g.leads():
		g.yield(ctx, slog.LevelInfo, "its replica is leaving this node")
	case leaving, g.removed.Load(), g.silentTicks.Load() >= isolationTicks:
		p.setUse(g, false, false)
	case !p.serves(g.id):
		p.catchUp(ctx, g, a.Version)
	}
}

// catchUp serves g when it has applied the log. It gives up if the assignment changes.
func (p *Placement) catchUp(ctx context.Context, g *group, version uint64) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		for clock.Sleep(ctx, maintenanceTick) {
			if a, _ := p.Assignment(g.id); a.Version != version {
				cancel()
			}
		}
	})
	for range 2 { // the second barrier covers the writes during a long copy
		if _, err := g.barrier(ctx); err != nil {
			return
		}
	}
	// A request whose barrier has ignored the group began before the last one.
	p.setUse(g, false, true)
	_, err := g.barrier(ctx)
	p.setUse(g, err == nil, err == nil)
}

// withdraw ends the service of a replica that Raft has stopped.
func (p *Placement) withdraw(g *group) {
	g.removed.Store(true)
	p.setUse(g, false, false)
}

// setUse marks g as placed, and sets whether requests may use it and whether barriers wait for it.
func (p *Placement) setUse(g *group, served, awaited bool) {
	p.tending.using.Lock()
	defer p.tending.using.Unlock()
	if g.retired.Load() {
		return
	}
	if g.removed.Load() {
		served, awaited = false, false
	}
	bit, before := uint64(GroupSet(0).With(g.id)), p.serves(g.id)
	p.placed.Or(bit)
	if awaited {
		p.ignored.And(^bit)
	}
	if !served {
		p.unserved.Or(bit)
	}
	if fold, ok := g.fold.(types.MovableFold); ok {
		fold.SetPlaced(served)
	}
	if served {
		p.unserved.And(^bit)
	}
	if !awaited {
		p.ignored.Or(bit)
	}
	if served != before {
		p.signal()
	}
}

// progress describes how far a replica is from being served.
func (g *group) progress() string {
	if text := g.log.transfers.Of(g.id); text != "" {
		return text
	}
	if !g.hasLeader() {
		return "waiting for a leader"
	}
	applied := uint64(g.store.Applied())
	return fmt.Sprintf("catching up with the log: %d of %d entries", applied, max(applied, g.diskAdmission.Committed.Load()))
}

// awaitService delays the start of a node until it serves its active replicas, because an operator who sees
// it ready may stop the next node. It does not wait for a group that has no leader.
func (p *Placement) awaitService(ctx context.Context) error {
	for waited := time.Duration(0); ; waited += p.log.options.RTT / 10 {
		pending := false
		for _, g := range p.log.groups().in(p.Placed() &^ p.Served()) {
			a, _ := p.Assignment(g.id)
			r := a.OwnedBy(p.log.options.Identity.Replica)
			pending = pending || r != nil && r.State == Active && (g.leader.now().Replica != 0 || waited < isolationTime)
		}
		if !pending || p.log.failure.Err() != nil {
			return p.log.failure.Err()
		}
		if !clock.Sleep(ctx, p.log.options.RTT/10) {
			return fmt.Errorf("catch up with the placed groups: %w", context.Cause(ctx))
		}
	}
}
