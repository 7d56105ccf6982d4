package faults

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

func memberFaults() []*fault {
	return []*fault{
		{name: "wiped-node", nodes: 3, majority: true, short: true, inject: wipe},
		{name: "late-follower", nodes: 3, majority: true, everywhere: true, inject: lag((*flood).stayInRetention)},
		{name: "lagging-follower", nodes: 3, majority: true, everywhere: true, inject: lag((*flood).exceedRetention)},
		{name: "damaged-source", nodes: 3, majority: true, everywhere: true, inject: damageSource},
		{name: "connect-during-snapshot", nodes: 3, majority: true, everywhere: true, inject: connectDuringSnapshot},
		{name: "members-change", nodes: 3, majority: true, everywhere: true, inject: changeMembers},
		{name: "transfer", nodes: 3, majority: true, inject: transfer},
	}
}

// wipe removes all data of a follower and replaces it.
func wipe(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.follower(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	n.Kill()
	return func(ctx context.Context) error { return s.Replace(ctx, n) }, nil
}

// lag isolates a follower until it has missed a number of rows.
func lag(write writing) func(context.Context, *scene) (func(context.Context) error, error) {
	return func(ctx context.Context, s *scene) (func(context.Context) error, error) { return s.lag(ctx, write) }
}

func (s *scene) lag(ctx context.Context, write writing) (func(context.Context) error, error) {
	leader, f, err := s.flood(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	if err := s.Network.Isolate(s.others(leader)[0].Place); err != nil {
		return nil, err
	}
	if err := write(f, ctx, leader); err != nil {
		return nil, err
	}
	s.note("%d MiB written without it", f.rows*floodSize>>20)
	return s.heal, nil
}

// changeMembers permanently removes a follower and adds an empty node with a new ID on its host.
func changeMembers(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.follower(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	if err := s.Remove(ctx, n); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error { return s.Add(ctx, n) }, nil
}

// transfer moves leadership from node to node with kalam cluster transfer.
func transfer(ctx context.Context, s *scene) (func(context.Context) error, error) {
	moves := 0
	for until := time.Now().Add(s.hold); time.Now().Before(until) && ctx.Err() == nil; moves++ {
		n, err := s.follower(ctx)
		if err != nil {
			return nil, err
		}
		if moves == 0 {
			s.markStart()
		}
		if err := s.Transfer(ctx, n); err != nil {
			return nil, err
		}
		wait(ctx, 2*time.Second)
	}
	s.note("%d transfers", moves)
	return nothing, nil
}

// replace recovers a node whose data is damaged. A single node has no peer to copy data from, so it
// is restored from its backup.
func (s *scene) replace(ctx context.Context, n *cluster.Node) error {
	if len(s.Nodes()) == 1 {
		n.Kill()
		return errors.Join(n.Restore(), n.Start(ctx))
	}
	return errors.Join(n.DropBackup(), s.Replace(ctx, n))
}
