package log

import (
	"context"
	"errors"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
)

// CatchUp is a barrier that the steps of one request share. A nil CatchUp has nothing to wait for.
type CatchUp struct {
	log  *Log
	done atomic.Bool
}

// NewCatchUp returns the barrier for a request that has just arrived. It is nil on a node without
// peers, which has applied all that it has acknowledged.
func (l *Log) NewCatchUp() *CatchUp {
	if !l.groups[0].hasPeers() {
		return nil
	}
	return &CatchUp{log: l}
}

// Needed reports whether Wait would ask the cluster.
func (c *CatchUp) Needed() bool { return c != nil && !c.done.Load() }

// Wait returns when this node has applied every write that any node acknowledged before NewCatchUp.
// The error is a *problem.Error Timeout if no majority answers in time.
func (c *CatchUp) Wait(ctx context.Context) error {
	if !c.Needed() {
		return nil
	}
	err := barrierInTime(ctx, c.log.groups)
	c.done.Store(err == nil)
	return err
}

// barrierInTime is a barrier of some groups with the time limit and the error of Wait.
func barrierInTime(ctx context.Context, groups []*group) error {
	asking, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	_, err := barrier(asking, groups, (*group).barrier)
	if err != nil && errors.Is(asking.Err(), context.DeadlineExceeded) {
		return problem.New(problem.Timeout, "this node could not catch up with the cluster in time").
			WithHint("ask another node; writes need a majority of the nodes").Because(err)
	}
	return err
}
