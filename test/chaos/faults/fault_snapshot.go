package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// damageSource corrupts a segment on the leader that no client reads, and then adds an empty node.
// The leader cannot send this segment but must keep running. Another node must send it instead.
func damageSource(ctx context.Context, s *scene) (func(context.Context) error, error) {
	leader, f, err := s.flood(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.exceedRetention(ctx, leader); err != nil {
		return nil, err
	}
	what, err := leader.DamageSegment(s.rnd)
	if err != nil {
		return nil, err
	}
	s.note("node %d, which leads: %s", leader.ID, what)
	s.markStart()
	joining := s.others(leader)[0]
	if err := s.Remove(ctx, joining); err != nil {
		return nil, err
	}
	if err := s.Add(ctx, joining); err != nil {
		return nil, err
	}
	if !leader.Running() {
		s.violation("no leader exit on segment corruption", "node %d ended: %s", leader.ID, leader.Output())
	}
	copies, err := joining.Copies(ctx)
	if err != nil {
		return nil, err
	}
	s.note("node %d took up %d replicas", joining.ID, copies)
	if n, err := f.count(ctx, joining); err != nil || n != f.rows {
		s.violation("complete replica after join", "node %d has %d of %d rows: %v", joining.ID, n, f.rows, err)
	}
	return func(ctx context.Context) error { return s.Replace(ctx, leader) }, nil
}

// connectDuringSnapshot has clients start reading a table on a follower while a snapshot replaces
// the follower's data. The follower has not accessed the table since it started.
func connectDuringSnapshot(ctx context.Context, s *scene) (func(context.Context) error, error) {
	leader, f, err := s.flood(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.write(ctx, leader, 3); err != nil {
		return nil, err
	}
	n := s.others(leader)[0]
	s.markStart()
	if err := errors.Join(n.Stop(ctx), n.Start(ctx), s.Network.Isolate(n.Place)); err != nil {
		return nil, err
	}
	if err := f.exceedRetention(ctx, leader); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		if err := s.heal(ctx); err != nil {
			return err
		}
		if err := s.connectUntilCaughtUp(ctx, n, f); err != nil {
			return err
		}
		return f.write(ctx, leader, 1) // n must append this row to the replica that it received
	}, nil
}

// connectUntilCaughtUp connects clients repeatedly until n has all rows of f.
func (s *scene) connectUntilCaughtUp(ctx context.Context, n *cluster.Node, f *flood) error {
	v, err := f.visitor(n)
	if err != nil {
		return err
	}
	defer v.kafka.Close()
	ctx, cancel := n.WhileItChanges(ctx)
	defer cancel()
	during := 0
	for ctx.Err() == nil {
		if !n.Running() {
			return fmt.Errorf("node %d ended: %s", n.ID, n.Output())
		}
		if n.Receiving() {
			v.read(ctx)
			during++
			continue
		}
		if rows, err := f.count(ctx, n); err == nil && rows == f.rows {
			break
		}
		wait(ctx, 20*time.Millisecond)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("node %d does not catch up: %w", n.ID, context.Cause(ctx))
	}
	copies, err := n.Copies(ctx)
	s.note("node %d took up %d replicas; %d clients came meanwhile", n.ID, copies, during)
	if err == nil && copies == 0 {
		err = fmt.Errorf("node %d needed no replica", n.ID)
	}
	return err
}
