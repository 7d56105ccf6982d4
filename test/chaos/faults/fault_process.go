package faults

import (
	"context"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// pauseTime is longer than two election timeouts.
const pauseTime = 5 * time.Second

func processFaults() []*fault {
	return []*fault{
		{name: "kill-leader", nodes: 1, majority: true, short: true, inject: killLeader},
		{name: "kill-majority", nodes: 3, inject: killMajority},
		{name: "kill-all", nodes: 1, short: true, inject: killAll},
		{name: "pause-leader", nodes: 1, majority: true, short: true, inject: pauseLeader},
		{name: "rolling-restart", nodes: 1, majority: true, inject: rollingRestart},
		{name: "stop-in-turn", nodes: 3, short: true, inject: stopInTurn},
		{name: "clock-behind", nodes: 3, majority: true, inject: skewClock(-time.Hour)},
	}
}

func killLeader(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.startInLargeCommit(ctx)
	n.Kill()
	return s.start, nil
}

// startInLargeCommit delays the start of a fault until a random moment in the commit of a large transaction.
func (s *scene) startInLargeCommit(ctx context.Context) {
	if fraction := s.rnd.Float64(); s.load.AwaitLargeCommit(ctx, fraction) {
		s.note("about %.0f%% into the commit of a large transaction", 100*fraction)
	}
	s.markStart()
}

func killMajority(ctx context.Context, s *scene) (func(context.Context) error, error) {
	s.startInLargeCommit(ctx)
	for _, n := range s.majority() {
		n.Kill()
	}
	return s.start, nil
}

func killAll(ctx context.Context, s *scene) (func(context.Context) error, error) {
	s.startInLargeCommit(ctx)
	return s.start, cluster.Each(s.Nodes(), func(n *cluster.Node) error {
		n.Kill()
		return nil
	})
}

// pauseLeader suspends the leader until another is elected, and then resumes it while it still
// considers itself the leader.
func pauseLeader(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	n.Pause()
	wait(ctx, min(s.hold, pauseTime))
	n.Resume()
	return nothing, nil
}

// rollingRestart restarts the nodes one at a time, as in an upgrade.
func rollingRestart(ctx context.Context, s *scene) (func(context.Context) error, error) {
	for _, n := range s.others(nil) {
		if err := restart(ctx, n); err != nil {
			return nil, err
		}
		wait(ctx, s.hold/time.Duration(2*len(s.Nodes())))
	}
	return nothing, nil
}

// stopInTurn stops the nodes one at a time while the others accept writes, and then starts them all
// together. The nodes that stopped first have missed a few writes, which are still in the logs of
// the other nodes.
func stopInTurn(ctx context.Context, s *scene) (func(context.Context) error, error) {
	for i, n := range s.others(nil) {
		if i > 0 {
			wait(ctx, s.hold/10)
		}
		if err := n.Stop(ctx); err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context) error {
		if err := s.start(ctx); err != nil {
			return err
		}
		for _, n := range s.Nodes() {
			copies, err := n.Copies(ctx)
			if err != nil {
				return err
			}
			if copies > 0 {
				s.violation("no snapshot transfer on restart", "node %d took up %d", n.ID, copies)
			}
		}
		return nil
	}, nil
}

// wait waits for d or until ctx is done.
func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
