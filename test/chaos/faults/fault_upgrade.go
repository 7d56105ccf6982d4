package faults

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// previousFeatureVersion is the highest feature version of the previous release.
const previousFeatureVersion = 11

// gatedStatements need a higher one.
var gatedStatements = []string{
	"SELECT cron.schedule('gated', '@reboot', 'SELECT 1')",
}

// upgradeFaults returns the faults that need a cluster that has not been upgraded yet. They run
// before all other faults.
func upgradeFaults() []*fault {
	return []*fault{
		{name: "upgrade-from-previous", nodes: 1, previous: true, setup: cluster.Setup{Previous: true}, inject: upgradeFromPrevious},
		{name: "rolling-upgrade", nodes: 3, majority: true, short: true, setup: cluster.Setup{FeatureVersion: previousFeatureVersion}, inject: rollingUpgrade},
	}
}

// upgradeFromPrevious upgrades from the previous release one node at a time. Each node must
// become ready before the next one stops, unless the two releases reject each other's connections.
// The upgraded nodes then become ready once they are a majority.
func upgradeFromPrevious(ctx context.Context, s *scene) (func(context.Context) error, error) {
	tables := s.createTables(ctx)
	started := make(chan error, len(s.Nodes()))
	var errs []error
	waiting, firstReady := 0, 0
	if s.PreviousRunsAlone() {
		firstReady = len(s.Nodes()) / 2
	}
	for i, n := range s.others(nil) {
		errs = append(errs, n.Stop(ctx))
		n.Setup.Previous = false
		go func() { started <- n.Start(ctx) }()
		for waiting++; waiting > 0 && i >= firstReady; waiting-- {
			errs = append(errs, <-started)
		}
		wait(ctx, s.hold/4)
	}
	return s.compareReplicas, errors.Join(append(errs, tables.check(ctx))...)
}

// compareReplicas checks that the nodes have stored the same bytes during an upgrade.
func (s *scene) compareReplicas(ctx context.Context) error {
	if _, err := s.Node(1).Run(ctx, "verify"); err != nil {
		s.violation("replica consistency", "%v", err)
	}
	return ctx.Err()
}

// rollingUpgrade removes the feature version limit one node at a time. Until the last node is
// upgraded, operations that need the new version must be rejected with an error that names a node
// that still has the limit.
func rollingUpgrade(ctx context.Context, s *scene) (func(context.Context) error, error) {
	tables := s.createTables(ctx)
	nodes := s.others(nil)
	for i, n := range nodes {
		if i == len(nodes)-1 {
			for _, what := range gatedStatements {
				_, err := nodes[0].Client.SQL(ctx, what)
				if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("node %d supports only", n.ID)) {
					s.violation("feature version gating", "before node %d is upgraded, %s gives %v", n.ID, what, err)
				}
			}
		}
		n.Setup.FeatureVersion = 0
		if err := restart(ctx, n); err != nil {
			return nil, errors.Join(err, tables.check(ctx))
		}
		wait(ctx, s.hold/6)
	}
	err := tables.check(ctx)
	if err == nil {
		_, err = nodes[0].Client.SQL(ctx, strings.Join(gatedStatements, "; "))
	}
	return s.compareReplicas, err
}

// oldBinary starts the previous release on the data of a follower.
func oldBinary(ctx context.Context, s *scene) (func(context.Context) error, error) {
	n, err := s.follower(ctx)
	if err != nil {
		return nil, err
	}
	s.markStart()
	if err := n.Stop(ctx); err != nil {
		return nil, err
	}
	before, err := n.Checksum()
	if err != nil {
		return nil, err
	}
	n.Setup.Previous = true
	began := time.Now()
	refusal := n.Start(ctx)
	n.Setup.Previous = false
	if refusal == nil || !strings.Contains(refusal.Error(), "ended before it was ready") {
		s.violation("downgrade protection", "node %d after %v: %v", n.ID, time.Since(began), refusal)
		n.Kill()
	}
	after, err := n.Checksum()
	if err == nil && after != before {
		s.violation("downgrade protection", "it has changed the files of node %d", n.ID)
	}
	return s.start, err
}

func restart(ctx context.Context, n *cluster.Node) error {
	if err := n.Stop(ctx); err != nil {
		return err
	}
	return n.Start(ctx)
}
