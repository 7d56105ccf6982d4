package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lni/dragonboat/v4"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Position returns how far this node has applied: everything up to it is readable here. It has no
// parts for the groups that are not served here.
func (l *Log) Position() Position {
	groups := l.groups().in(l.placement.Served())
	parts := make([]Part, len(groups))
	for i, g := range groups {
		parts[i] = g.part()
	}
	return PositionOf(parts...)
}

// Covers reports whether Position covers p, a position of this log.
func (l *Log) Covers(p Position) bool {
	groups := l.groups()
	return p.LastGroup() <= GroupID(len(groups)) && len(groups.behind(p)) == 0
}

// part is how far the group is applied here.
func (g *group) part() Part { return Part{Group: g.id, Index: g.store.Applied()} }

func (g *group) positionAt(i Index) Position {
	return PositionOf(Part{Group: g.id, Index: i})
}

// Wait returns when Position covers p. Its error is ctx's, or tells that the log has ended.
func (l *Log) Wait(ctx context.Context, p Position) error {
	if err := l.growth.learnOf(ctx, p); err != nil {
		return err
	}
	for part := range p.All() {
		g := l.groups()[part.Group-1]
		if l.placement.ignores(g.id) {
			continue
		}
		if err := g.store.Wait(ctx, part.Index); err != nil && !g.retired.Load() {
			return err
		}
	}
	return nil
}

// reachTimeout bounds how long Reach asks where the log ends.
const reachTimeout = 10 * time.Second

// Reach returns when Position covers p. On a node that is behind p it asks the groups where the log
// ends. Its error is a *problem.Error: PositionInvalid if p lies beyond the end or is from another
// log, Trimmed if p is Lost, Timeout if a group does not answer.
func (l *Log) Reach(ctx context.Context, p Position) error {
	if err := errors.Join(l.growth.learnOf(ctx, p), l.Lost(p)); err != nil {
		return err
	}
	behind := l.groups().behind(p)
	if len(behind) == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	all, err := barrier(asking, behind, (*group).barrier)
	switch {
	case err != nil && ctx.Err() == nil && asking.Err() != nil:
		return problem.New(problem.Timeout, "this node is at position %s, and the cluster does not answer where the log ends", l.Position()).
			WithHint("ask another node").Because(err)
	case err != nil:
		return err
	case len(l.groups().behind(p)) > 0:
		return problem.New(problem.PositionInvalid, "the position %s lies in the future: the newest is %s", p, all).
			WithHint("positions belong to the server that gave them; is it from another one, or from before its data were lost?")
	}
	return nil
}

// Barrier returns a position that covers everything acknowledged, on any node, before the call. It
// is applied here on return.
func (l *Log) Barrier(ctx context.Context) (Position, error) {
	return l.barrierOf(ctx, AllGroups, (*group).barrier)
}

// BarrierOf is Barrier for some groups. The position has only their parts.
func (l *Log) BarrierOf(ctx context.Context, s GroupSet) (Position, error) {
	return l.barrierOf(ctx, s, (*group).barrier)
}

// Latest is Barrier for a request without a deadline. It waits while this node catches up, but
// fails with problem.Timeout if a group neither responds nor applies entries for reachTimeout.
func (l *Log) Latest(ctx context.Context) (Position, error) {
	return l.barrierOf(ctx, AllGroups, (*group).latest)
}

func (g *group) latest(ctx context.Context) (Position, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(reachTimeout, func() {
		for g.replica.Applies(reachTimeout) {
			if !clock.Sleep(ctx, time.Second) {
				return
			}
		}
		cancel(problem.New(problem.Timeout, "the cluster did not confirm its latest position in time").
			WithHint("a majority of its nodes must be up and reachable; try another node"))
	})
	defer stalled.Stop()
	return g.barrier(ctx)
}

// barrierOf is barrier for the groups in s, including those that the first group adds meanwhile.
func (l *Log) barrierOf(ctx context.Context, s GroupSet, read func(*group, context.Context) (Position, error)) (Position, error) {
	before := l.groups()
	at, err := barrier(ctx, before.in(s), read)
	if now := l.groups(); err == nil && len(now) > len(before) {
		added, err := barrier(ctx, now.in(s&^before.set()), read)
		return at.Max(added), err
	}
	return at, err
}

// unlessIgnored calls read unless barriers ignore g. Its rows cannot be read then, until a later barrier
// has passed.
func (g *group) unlessIgnored(ctx context.Context, read func(*group, context.Context) (Position, error)) (Position, error) {
	if g.log.placement.ignores(g.id) || g.self == 0 {
		return Position{}, nil
	}
	at, err := read(g, ctx)
	if _, elsewhere := GroupsElsewhere(err); elsewhere {
		return Position{}, nil
	}
	return at, err
}

// barrier calls read for the groups concurrently, and combines their positions.
func barrier(ctx context.Context, groups []*group, read func(*group, context.Context) (Position, error)) (Position, error) {
	if len(groups) == 1 {
		return groups[0].unlessIgnored(ctx, read)
	}
	parts := make([]Part, len(groups))
	asking, ctx := errgroup.WithContext(ctx)
	for i, g := range groups {
		asking.Go(func() error {
			p, err := g.unlessIgnored(ctx, read)
			parts[i] = p.Part(g.id)
			return err
		})
	}
	if err := asking.Wait(); err != nil {
		return Position{}, err
	}
	return PositionOf(parts...), nil
}

func (g *group) barrier(ctx context.Context) (Position, error) {
	v, err := readAgain(ctx, g, func(ctx context.Context) (any, error) {
		return g.log.host.SyncRead(ctx, uint64(g.id), nil)
	})
	if err != nil {
		return Position{}, fmt.Errorf("read index of group %d: %w", g.id, err)
	}
	i, ok := v.(Index)
	if !ok {
		return Position{}, fmt.Errorf("read index of group %d: unexpected answer %T", g.id, v)
	}
	return g.positionAt(i), nil
}

// askAgain repeats a request to g until it is answered, ctx ends or no answer can come any more. A
// request to a leader that is gone is never answered, so it is sent again once there can be another
// leader.
func askAgain[T any](ctx context.Context, g *group, ask func(context.Context) (T, error)) (T, error) {
	return repeat(ctx, g, g.answerTime(), ask)
}

// readAgain is askAgain for a read, which is answered only when this node has applied what was
// committed before. It is not repeated while it waits for that: a node that lags under a steady load
// would never reach the newer commit in time either.
func readAgain[T any](ctx context.Context, g *group, ask func(context.Context) (T, error)) (T, error) {
	return repeat(ctx, g, longestRead, ask)
}

// longestRead is how long Raft keeps a read that has no answer.
const longestRead = time.Minute

// answerTime is the time after which a request may have been lost with its leader.
func (g *group) answerTime() time.Duration { return 2 * electionTicks * g.log.options.RTT }

func repeat[T any](ctx context.Context, g *group, limit time.Duration, ask func(context.Context) (T, error)) (none T, _ error) {
	for !g.isStarted() {
		if clock.Sleep(ctx, g.log.options.RTT); ctx.Err() != nil || g.store.Err() != nil {
			return none, cmp.Or(context.Cause(ctx), g.store.Err())
		}
	}
	for {
		v, lost, err := askOnce(ctx, g, limit, ask)
		switch {
		case err == nil:
			return v, nil
		case ctx.Err() != nil:
			return v, context.Cause(ctx)
		case g.stopped(err) != nil:
			return v, g.stopped(err)
		case g.log.placement.ignores(g.id) && !g.hasLeader():
			return v, Elsewhere(GroupSet(0).With(g.id))
		case lost:
			continue
		case errors.Is(err, dragonboat.ErrInvalidDeadline): // it has passed, and ctx is about to end
		case !dragonboat.IsTempError(err) && !errors.Is(err, dragonboat.ErrTimeoutTooSmall):
			return v, err
		}
		if !clock.Sleep(ctx, g.log.options.RTT) {
			return v, context.Cause(ctx)
		}
	}
}

// stopped returns a problem.ShuttingDown if a Raft request that returned err cannot succeed on this
// node any more, and nil otherwise. Raft closes a removed replica before it reports the removal.
func (g *group) stopped(err error) error {
	if g.removed.Load() || isReplicaClosed(err) && g.store.Err() == nil {
		if g.log.placement.Placed().Has(g.id) {
			g.log.placement.withdraw(g)
			return Elsewhere(GroupSet(0).With(g.id))
		}
		return problem.New(problem.ShuttingDown, "this node is being removed from its cluster").WithHint("use another node")
	}
	return g.store.Err()
}

func isReplicaClosed(err error) bool {
	return errors.Is(err, dragonboat.ErrClosed) || errors.Is(err, dragonboat.ErrShardClosed) || errors.Is(err, dragonboat.ErrShardNotFound)
}

// askOnce sends a request and gives up when it must have been lost, at the latest after limit. lost
// reports that it gave up.
func askOnce[T any](ctx context.Context, g *group, limit time.Duration, ask func(context.Context) (T, error)) (v T, lost bool, err error) {
	elected := g.leader.another()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	go func() {
		g.awaitLoss(ctx, elected)
		cancel()
	}()
	v, err = ask(ctx)
	return v, ctx.Err() != nil, err
}

// awaitLoss returns when ctx ends, another leader is elected, or an answer is overdue and this node
// is not busy applying what was committed when it became due.
func (g *group) awaitLoss(ctx context.Context, elected <-chan struct{}) {
	tick := time.NewTicker(g.answerTime())
	defer tick.Stop()
	for committed := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-elected:
			return
		case <-tick.C:
		}
		committed = cmp.Or(committed, g.diskAdmission.Committed.Load())
		// Raft's own entries are never applied here, so an idle node may stay below committed.
		if g.store.Applied() >= Index(committed) || !g.replica.Applies(g.answerTime()/2) {
			return
		}
	}
}
