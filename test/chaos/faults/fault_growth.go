package faults

import (
	"context"
	"fmt"
	"time"
)

// growthFault adds a Raft group, in which all later rounds have some of their tables.
func growthFault() *fault {
	return &fault{name: "add-group", nodes: 3, groups: 2, majority: true, short: true, inject: addGroup}
}

// addGroup kills the leader while it adds a group. The command is repeated through another node.
func addGroup(ctx context.Context, s *scene) (func(context.Context) error, error) {
	leader, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	next, err := latest(ctx, leader, "SELECT (count(*) + 1)::INTEGER FROM system.raft_groups")
	if err != nil {
		return nil, err
	}
	first := make(chan error, 1)
	go func() {
		_, err := leader.Run(ctx, "cluster", "add-group", next)
		first <- err
	}()
	wait(ctx, time.Duration(50+s.rnd.IntN(1000))*time.Millisecond)
	s.markStart()
	leader.Kill()
	err = <-first
	for tries := 0; err != nil && tries < 10; tries++ {
		wait(ctx, time.Second)
		_, err = s.others(leader)[0].Run(ctx, "cluster", "add-group", next)
	}
	wait(ctx, s.hold)
	return func(ctx context.Context) error {
		if err := s.start(ctx); err != nil {
			return err
		}
		for _, n := range s.Nodes() {
			got, err := latest(ctx, n, "SELECT count(*)::INTEGER FROM system.raft_groups")
			if err != nil {
				return fmt.Errorf("count the groups of node %d: %w", n.ID, err)
			}
			if got != next {
				s.violation("all nodes have the same groups", "node %d has %s groups instead of %s", n.ID, got, next)
			}
		}
		return nil
	}, err
}
