package main

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/test/process"
)

const (
	manyGroups    = 9                // compared with one
	idleGroupsFor = 20 * time.Second // time of each measurement
)

// idleGroups measures what one more Raft group costs an idle server, alone and as one of three
// nodes.
func (b *bench) idleGroups(ctx context.Context) error {
	alone, err := b.groupCost(func(env string) (servers []*process.Server, stop func(), err error) {
		s, err := b.fresh(ctx, env)
		return []*process.Server{s}, func() { s.Kill() }, err
	})
	if err != nil {
		return err
	}
	b.report("a group more, % of a core, alone", alone, "%.3f", alone)
	three, err := b.groupCost(func(env string) (servers []*process.Server, stop func(), err error) {
		n, err := b.three(ctx, env)
		if err != nil {
			return nil, nil, err
		}
		for _, s := range n.servers {
			servers = append(servers, s)
		}
		return servers, n.stop, nil
	})
	b.report("a group more, % of a core, mean of three nodes", three, "%.3f", three)
	return err
}

// groupCost compares servers with manyGroups groups to servers with one.
func (b *bench) groupCost(start func(env string) (servers []*process.Server, stop func(), err error)) (float64, error) {
	var cost [2]float64
	for i, groups := range []int{1, manyGroups} {
		servers, stop, err := start(fmt.Sprintf("KALAM_CLUSTER_GROUPS=%d", groups))
		if err != nil {
			return 0, err
		}
		cost[i], err = processorShare(servers)
		stop()
		if err != nil {
			return 0, err
		}
	}
	return (cost[1] - cost[0]) / (manyGroups - 1), nil
}

// processorShare returns how many percent of a core an idle server uses, on average.
func processorShare(servers []*process.Server) (float64, error) {
	time.Sleep(idleFor) // leaders are spread, and what a start leaves behind is gone
	used := func() (sum float64, err error) {
		for _, s := range servers {
			one, failed := processorSeconds(s.PID())
			if failed != nil {
				return 0, failed
			}
			sum += one
		}
		return sum, nil
	}
	before, err := used()
	if err != nil {
		return 0, err
	}
	time.Sleep(idleGroupsFor)
	after, err := used()
	return 100 * (after - before) / idleGroupsFor.Seconds() / float64(len(servers)), err
}
