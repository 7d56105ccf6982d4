package faults

import (
	"context"
	"time"
)

// replicaFaults returns the faults of a sole voter with read replicas. They need that layout.
func replicaFaults() []*fault {
	return []*fault{
		{name: "power-loss-voter", nodes: 1, replicas: true, short: true, inject: inSlowSync(false)},
		{name: "power-loss-voter-and-replicas", nodes: 1, replicas: true, inject: inSlowSync(true)},
	}
}

// slowSyncTime is far longer than a read replica needs to apply an entry and to acknowledge it.
const slowSyncTime = time.Second

// inSlowSync cuts the voter's power while it waits for a sync, and discards what was not synced. No
// other node may have applied those entries. With all, the read replicas lose power too.
func inSlowSync(all bool) func(context.Context, *scene) (func(context.Context) error, error) {
	return func(ctx context.Context, s *scene) (func(context.Context) error, error) {
		voter := s.Node(1)
		s.markStart()
		voter.Disk.DelaySync(slowSyncTime)
		wait(ctx, 2*slowSyncTime+time.Duration(s.rnd.Int64N(int64(slowSyncTime))))
		err := voter.LosePower(0, s.rnd)
		voter.Disk.DelaySync(0)
		for _, n := range s.others(voter) {
			if all && err == nil {
				err = s.losePower(n)
			}
		}
		return s.start, err
	}
}

// checkNoneDiverged reports the nodes that have diverged. Their repair would hide that from the
// other checks.
func (r *run) checkNoneDiverged(ctx context.Context, result *Result) {
	for _, n := range r.cluster.Nodes() {
		if diverged, err := n.HasDiverged(ctx); diverged || err != nil {
			result.violate("no replica diverges", "node %d: diverged %v, %v", n.ID, diverged, err)
		}
	}
}
