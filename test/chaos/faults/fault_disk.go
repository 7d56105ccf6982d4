package faults

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// exitTime is how long a node may take to exit after a disk failure.
const exitTime = 30 * time.Second

func diskFaults() []*fault {
	return []*fault{
		{name: "power-loss-one", nodes: 1, majority: true, short: true, inject: powerLossOne},
		{name: "power-loss-all", nodes: 1, short: true, inject: powerLossAll},
		{name: "power-loss-flood", nodes: 1, inject: powerLossInAFlood},
		{name: "power-loss-batches", nodes: 1, inject: powerLossInBatches},
		{name: "pause-power-loss", nodes: 3, inject: pausePowerLoss},
		{name: "sync-error", nodes: 1, majority: true, short: true, inject: syncError},
		{name: "slow-sync", nodes: 1, majority: true, single: true, inject: slowSync},
		{name: "full-disk", nodes: 1, short: true, inject: fullDisk},
		{name: "bit-flip-segment", nodes: 1, majority: true, short: true, inject: damage("segments", cluster.FlipBit)},
		{name: "bit-flip-raft", nodes: 1, majority: true, inject: damage("raft", cluster.FlipBit)},
		{name: "bit-flip-state", nodes: 1, majority: true, inject: damage("state", cluster.FlipBit)},
		{name: "cut-segment", nodes: 1, majority: true, inject: damage("segments", cluster.Truncate)},
		{name: "lying-disks", nodes: 1, selfTest: true, inject: lyingDisks},
	}
}

// lyingDisks makes all disks ignore syncs, then cuts their power.
func lyingDisks(ctx context.Context, s *scene) (func(context.Context) error, error) {
	s.markStart()
	for _, n := range s.Nodes() {
		n.Disk.Lie()
	}
	wait(ctx, s.hold/2)
	for _, n := range s.Nodes() {
		n.Disk.PowerOff()
	}
	var errs []error
	for _, n := range s.Nodes() {
		errs = append(errs, n.LosePower(0, s.rnd))
	}
	return s.start, errors.Join(errs...)
}

// keepSome randomly chooses the percentage of unsynced data that survives.
func (s *scene) keepSome() int { return []int{0, 50, 100}[s.rnd.IntN(3)] }

func powerLossOne(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	return s.start, s.losePower(n)
}

func (s *scene) losePower(n *cluster.Node) error {
	keep := s.keepSome()
	pages, names := n.Disk.Unsynced()
	s.note("node %d: %d pages and %d names not synced, %d %% kept", n.ID, pages, names, keep)
	return n.LosePower(keep, s.rnd)
}

// powerLossAll cuts the power to all disks simultaneously.
func powerLossAll(_ context.Context, s *scene) (func(context.Context) error, error) {
	for _, n := range s.Nodes() {
		n.Disk.PowerOff()
	}
	var errs []error
	for _, n := range s.Nodes() {
		errs = append(errs, s.losePower(n))
	}
	return s.start, errors.Join(errs...)
}

// powerLossInAFlood cuts the power to all disks while large rows are being written, after enough
// of them to fill several Raft log files.
func powerLossInAFlood(ctx context.Context, s *scene) (func(context.Context) error, error) {
	leader, f, err := s.flood(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.write(ctx, leader, floodRows); err != nil {
		return nil, err
	}
	flooding, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	writer.Go(func() { _ = f.write(flooding, leader, floodRows) }) // until the power loss
	wait(ctx, time.Duration(s.rnd.Int64N(int64(time.Second))))
	s.markStart()
	start, err := powerLossAll(ctx, s)
	stop()
	writer.Wait()
	s.note("%d large rows were acknowledged", f.rows)
	return func(ctx context.Context) error {
		if err := start(ctx); err != nil {
			return err
		}
		return s.keptFlood(ctx, f)
	}, err
}

// keptFlood checks that all rows of f have survived.
func (s *scene) keptFlood(ctx context.Context, f *flood) error {
	leader, err := s.leader(ctx)
	if err != nil {
		return err
	}
	if err := f.write(ctx, leader, 1); err != nil { // retry the row whose outcome is unknown
		return err
	}
	if n, err := f.countWithin(ctx, leader, time.Minute); err != nil || n != f.rows { // no row is cached
		s.violation("no acknowledged row is lost", "node %d has %d of %d large rows: %v", leader.ID, n, f.rows, err)
	}
	return nil
}

// pausePowerLoss pauses a majority while the remaining node loses power, and then swaps the roles.
func pausePowerLoss(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	others := s.others(n)
	for _, other := range others {
		other.Pause()
	}
	wait(ctx, s.hold/4)
	errs := []error{s.losePower(n)}
	for _, other := range others {
		other.Resume()
	}
	errs = append(errs, n.Start(ctx))
	wait(ctx, s.hold/4)
	n.Pause()
	for _, other := range others {
		errs = append(errs, s.losePower(other))
	}
	n.Resume()
	return s.start, errors.Join(errs...)
}

// syncError makes one sync of the log or the state fail. The node must exit without acknowledging
// any later write. Data files are exempt, because they are rewritten after a failed sync.
func syncError(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	n.Disk.FailSync(1+s.rnd.IntN(20), "raft", "segments", "spools", "state")
	if err := n.AwaitExit(ctx, exitTime); err != nil {
		failed := n.Disk.FailedSync()
		if failed == "" {
			return nil, errors.Join(errors.New("no sync came to fail"), err)
		}
		s.violation("exit on sync failure", "sync of %s: %v", failed, err)
	}
	return s.start, s.losePower(n) // unsynced pages may be lost after a failed sync
}

func slowSync(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	n.Disk.DelaySync(200 * time.Millisecond)
	return func(context.Context) error {
		n.Disk.DelaySync(0)
		return nil
	}, nil
}

// fullDisk limits the leader's free space, so that its writes fill the disk. The leader must reject
// writes, keep running, and recover automatically.
func fullDisk(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	n.Disk.LimitSpace(2 << 20)
	return func(ctx context.Context) error {
		running := n.Running()
		n.Disk.FreeSpace()
		if !running {
			s.violation("no exit on full disk", "node %d ended", n.ID)
		}
		return s.start(ctx)
	}, nil
}

// damage corrupts a file of a stopped node. If the node fails to start or kalam verify detects the
// damage, the node is replaced. Otherwise, the checks after the round and at the end of the run
// must find identical data on all nodes.
func damage(kind string, do func(*os.File, *rand.Rand) (string, error)) func(context.Context, *scene) (func(context.Context) error, error) {
	return func(ctx context.Context, s *scene) (func(context.Context) error, error) {
		n, err := s.follower(ctx)
		if err != nil {
			return nil, err
		}
		s.markStart()
		n.Kill()
		if err := n.Backup(); err != nil {
			return nil, err
		}
		what, err := n.Damage(kind, s.rnd, do)
		if err != nil {
			return nil, err
		}
		s.note("node %d: %s", n.ID, what)
		return func(ctx context.Context) error { return s.afterDamage(ctx, n, what) }, nil
	}
}

func (s *scene) afterDamage(ctx context.Context, n *cluster.Node, what string) error {
	verified := n.Verify(ctx)
	// Verify also fails at a data file that the follower had not fetched yet. The node is then
	// replaced as well, because its damage would otherwise remain for later rounds.
	started := n.Start(ctx)
	if started != nil {
		s.note("it does not start: %s", lastLine(started))
	}
	if verified != nil {
		s.note("verify: %s", lastLine(verified))
	}
	if started == nil && verified == nil {
		s.note("it starts, and verify finds nothing")
		s.suspect(n, what)
		return n.DropBackup()
	}
	return s.replace(ctx, n)
}

// lastLine returns the last line of an error message, truncated.
func lastLine(err error) string {
	why := ""
	for line := range strings.Lines(err.Error()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "kalam: ") || why == "" {
			why = line
		}
	}
	return why[:min(len(why), 300)]
}
