package faults

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
	"kalamlog.dev/kalam/test/chaos/load"
)

// operatorFaults returns the faults that simulate mistakes by operators and their programs.
func operatorFaults() []*fault {
	return []*fault{
		{name: "old-binary", nodes: 1, majority: true, previous: true, inject: oldBinary},
		{name: "wrong-node-replaced", nodes: 3, majority: true, inject: replaceWrongNode},
		{name: "wiped-first-node", nodes: 3, majority: true, inject: wipeFirstNode},
		{name: "clock-year-ahead", nodes: 3, majority: true, short: true, inject: skewClock(365 * 24 * time.Hour)},
		{name: "cut-off-backup", nodes: 3, majority: true, inject: backUpCutOffNode},
		{name: "zombie-worker", nodes: 1, majority: true, inject: zombieWorker},
	}
}

// replaceWrongNode kills one node, and then tries to replace and to remove a different one.
func replaceWrongNode(ctx context.Context, s *scene) (func(context.Context) error, error) {
	nodes := s.others(nil)
	lost, healthy, asked := nodes[0], nodes[1], nodes[2]
	s.markStart()
	lost.Kill()
	for verb, reason := range map[string]string{"replace": "is running", "remove": "without a majority"} {
		err := errors.New("not tried")
		for tries := 0; tries < 10 && err != nil && !strings.Contains(err.Error(), reason); tries++ { // an election may be in progress
			wait(ctx, time.Second)
			_, err = asked.Run(ctx, "cluster", verb, strconv.Itoa(healthy.ID))
		}
		if err == nil || !strings.Contains(err.Error(), reason) {
			s.violation("unsafe membership changes are rejected", "%s %d while node %d is lost: %v", verb, healthy.ID, lost.ID, err)
		}
	}
	return s.start, nil
}

// wipeFirstNode starts the first node with an empty data directory and the configuration that it
// had before the cluster grew. The node must not bootstrap a second cluster.
func wipeFirstNode(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n := s.Node(1)
	s.markStart()
	n.Kill()
	if err := n.Wipe(); err != nil {
		return nil, err
	}
	n.Setup.Alone = true
	if err := n.Start(ctx); err == nil || !strings.Contains(err.Error(), "kalam cluster replace") {
		s.violation("no second bootstrap", "the empty node %d starts with %v", n.ID, err)
	}
	return func(ctx context.Context) error {
		defer func() { n.Setup.Alone = false }()
		return s.Replace(ctx, n)
	}, nil
}

// backUpCutOffNode requests a backup from a follower while it is isolated and missing writes, and
// again after it has reconnected.
func backUpCutOffNode(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.follower(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	if err := s.Network.Isolate(n.Place); err != nil {
		return nil, err
	}
	wait(ctx, time.Second)
	if remove, err := n.TakeBackup(ctx); err == nil {
		s.violation("no stale backups", "node %d gives one while it is cut off", n.ID)
		return s.heal, remove()
	}
	return func(ctx context.Context) error {
		if err := s.heal(ctx); err != nil {
			return err
		}
		remove, err := n.TakeBackup(ctx)
		if err != nil {
			return err
		}
		return remove()
	}, nil
}

// zombieTime limits the total running time of the workers in zombieWorker.
const zombieTime = 2 * time.Minute

// zombieWorker stalls a transactional worker until another one has done its work, kills the group
// coordinator, and lets the first worker commit.
func zombieWorker(ctx context.Context, s *scene) (func(context.Context) error, error) {
	work, cancel := context.WithTimeout(ctx, zombieTime)
	defer cancel()
	zombie, err := s.load.StartZombie(work)
	if err != nil {
		return nil, err
	}
	defer zombie.Close()
	if err := zombie.TakeOver(work); err != nil {
		return nil, err
	}
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	n.Kill()
	if err := n.Start(ctx); err != nil {
		return nil, err
	}
	refusal, output, err := zombie.Wake(work)
	if err != nil {
		return nil, err
	}
	s.note("its offsets got %s", refusal)
	if output != load.ZombieRecords {
		s.violation("zombie fencing", "%d records became %d", load.ZombieRecords, output)
	}
	return nothing, nil
}

// skewClock restarts a node with a skewed clock.
func skewClock(off time.Duration) func(context.Context, *scene) (func(context.Context) error, error) {
	return func(ctx context.Context, s *scene) (func(context.Context) error, error) {
		n, err := s.leader(ctx)
		if err != nil {
			return nil, err
		}
		s.markStart()
		n.SetClock(off)
		if err := restart(ctx, n); err != nil {
			return nil, err
		}
		got, err := n.ClockOffset(ctx)
		if err != nil {
			return nil, err
		}
		if (got - off).Abs() > time.Minute { // without the skew, the fault would test nothing
			return nil, fmt.Errorf("node %d reports a clock offset of %v instead of %v", n.ID, got, off)
		}
		return func(ctx context.Context) error {
			n.SetClock(0)
			return errors.Join(s.checkTime(ctx, n), restart(ctx, n), s.checkTime(ctx, n))
		}, nil
	}
}

// checkTime writes a row through a node and verifies that the log assigns it the correct time.
func (s *scene) checkTime(ctx context.Context, n *cluster.Node) error {
	table := fmt.Sprintf("clock%d", s.rnd.Uint32())
	got, err := latest(ctx, n, fmt.Sprintf(`CREATE TABLE %[1]s (id INT PRIMARY KEY); INSERT INTO %[1]s VALUES (1);
		SELECT epoch(_timestamp)::INT FROM %[1]s`, table))
	if err != nil {
		return fmt.Errorf("write at node %d: %w", n.ID, err)
	}
	seconds, err := strconv.ParseInt(got, 10, 64)
	if off := time.Until(time.Unix(seconds, 0)); err == nil && off.Abs() > time.Minute {
		s.violation("clock skew tolerance", "a write at node %d is off by %v", n.ID, off)
	}
	return err
}
