package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/chaos/check"
	"kalamlog.dev/kalam/test/chaos/cluster"
	"kalamlog.dev/kalam/test/chaos/load"
)

// Options configures a run.
type Options struct {
	Binary   string    // path of the kalam binary
	Previous string    // path of the previous release, for the faults that run it
	Dir      string    // empty directory for all files; kept if there are violations
	Nodes    int       // voters: 1, 3 or more
	Replicas int       // read replicas, in addition to one voter
	Groups   int       // number of Raft groups
	Placed   bool      // each group but the first is on three of the nodes, and moves during the faults
	Seed     uint64    // seed for all random choices
	Only     []string  // names of the faults to run; empty: all that apply
	Short    bool      // run fewer faults, each for a shorter time
	Flush    bool      // flush changes to Parquet every few seconds
	Rate     int       // operations per second, across all clients
	Out      io.Writer // receives progress output and the report
}

// Names returns the names of all faults.
func Names() []string {
	var names []string
	for _, f := range faults() {
		names = append(names, f.name)
	}
	return names
}

// choose returns the faults to run.
func (o *Options) choose() ([]*fault, error) {
	if o.Replicas > 0 && o.Nodes != 1 {
		return nil, errors.New("read replicas are tested with one voter")
	}
	if o.Placed && (o.Nodes <= placedReplicas || o.Groups < 2) {
		return nil, fmt.Errorf("placed groups need more than %d nodes and several groups", placedReplicas)
	}
	var chosen []*fault
	for _, name := range o.Only {
		if !slices.Contains(Names(), name) {
			return nil, fmt.Errorf("no fault is called %s: there are %s", name, strings.Join(Names(), ", "))
		}
	}
	for _, f := range faults() {
		asked := slices.Contains(o.Only, f.name)
		if f.replicas != (o.Replicas > 0) {
			if asked {
				return nil, fmt.Errorf("%s does not run with %d read replicas", f.name, o.Replicas)
			}
			continue
		}
		if f.nodes > o.Nodes || f.groups > max(o.Groups, 1) {
			if asked {
				return nil, fmt.Errorf("%s needs %d nodes and at least %d groups", f.name, f.nodes, max(f.groups, 1))
			}
			continue
		}
		if asked || len(o.Only) == 0 && !f.selfTest && (f.short || !o.Short) {
			chosen = append(chosen, f)
		}
	}
	return chosen, nil
}

// Faults returns the names of the faults that Run injects with these options.
func (o *Options) Faults() ([]string, error) {
	chosen, err := o.choose()
	var names []string
	for _, f := range chosen {
		names = append(names, f.name)
	}
	return names, err
}

// times holds the durations of the phases of a round, and the limits on write pauses.
type times struct {
	quiet, hold, calm time.Duration
	limits            check.Limits
}

func (o *Options) times() times {
	if o.Short {
		// Short runs test every code change on shared machines, so their limits are generous. Long
		// runs check the timing guarantees.
		return times{quiet: 2 * time.Second, hold: 6 * time.Second, calm: time.Second, limits: check.Limits{Failover: 20 * time.Second, Heal: 40 * time.Second}}
	}
	return times{quiet: 5 * time.Second, hold: 20 * time.Second, calm: 5 * time.Second, limits: check.Limits{Failover: 5 * time.Second, Heal: 10 * time.Second}}
}

// Run injects the faults one at a time and returns the report, which includes any violations. It
// returns an error if the run could not be completed. The process must be inside a network sandbox.
func Run(ctx context.Context, o Options) (*Report, error) {
	chosen, err := o.choose()
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(chosen, func(f *fault) bool { return f.previous }); i >= 0 {
		if _, err := os.Stat(o.Previous); err != nil {
			return nil, fmt.Errorf("%s needs the previous release, which -previous names: %w", chosen[i].name, err)
		}
	}
	r := &run{Options: o, rnd: rand.New(rand.NewPCG(o.Seed, 0)), suspects: suspects{}, report: &Report{Seed: o.Seed, Nodes: o.Nodes + o.Replicas}}
	r.cluster, err = cluster.New(cluster.Options{
		Binary: o.Binary, Previous: o.Previous, Dir: o.Dir,
		Nodes: o.Nodes + o.Replicas, Replicas: o.Replicas, Groups: o.Groups, Flush: o.Flush,
	})
	if err != nil {
		return nil, err
	}
	r.store.dir = filepath.Join(o.Dir, "store")
	defer r.store.close()
	err = r.all(ctx, chosen)
	return r.report, errors.Join(err, r.cluster.Close())
}

// run is the state of a run.
type run struct {
	Options
	rnd      *rand.Rand
	cluster  *cluster.Cluster
	suspects suspects
	store    objectStore
	report   *Report
	loads    []*load.Load // loads of the finished rounds whose tables still exist
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.Out, format+"\n", args...) }

func (r *run) all(ctx context.Context, chosen []*fault) error {
	for _, f := range chosen {
		for _, n := range r.cluster.Nodes() {
			n.Setup.Previous = n.Setup.Previous || f.setup.Previous
			n.Setup.FeatureVersion = max(n.Setup.FeatureVersion, f.setup.FeatureVersion)
		}
	}
	if err := r.cluster.Start(ctx); err != nil {
		return err
	}
	var before []check.Usage
	for i, f := range chosen {
		round, err := r.newRound(i+1, f)
		if err != nil {
			return err
		}
		_, failed := r.suspects.replace(ctx, r.cluster, &round.result)
		if failed == nil {
			failed = round.play(ctx)
		}
		if failed == nil {
			failed = errors.Join(round.load.DropTable(ctx, floodTable), r.dropOld(ctx))
		}
		r.loads = append(r.loads, round.load)
		if failed != nil {
			round.result.violate("round completion", "%v", failed)
		}
		r.report.add(round.result)
		r.say("   %s", round.result.line())
		if failed != nil {
			if err := r.clearFaults(ctx); err != nil {
				return fmt.Errorf("go on after %s: %w", f.name, err)
			}
		}
		if before == nil { // take the baseline after the first round has warmed up the servers
			if before, err = r.usage(ctx); err != nil {
				return err
			}
		}
	}
	return r.finish(ctx, before)
}

// isUpgraded reports whether all nodes have the newest features.
func (r *run) isUpgraded() bool {
	return !slices.ContainsFunc(r.cluster.Nodes(), func(n *cluster.Node) bool { return n.Setup.Previous || n.Setup.FeatureVersion > 0 })
}

// keptRounds is the number of finished rounds, besides the first, whose tables are kept. Each table
// adds files that every replacement of a node must copy, check and sync on the slow test disks.
const keptRounds = 2

// dropOld drops the tables of earlier rounds. It keeps those of the first round, because they were
// written by the previous release.
func (r *run) dropOld(ctx context.Context) error {
	for len(r.loads) > 1+keptRounds {
		old := r.loads[1]
		r.loads = slices.Delete(r.loads, 1, 2)
		if err := old.Drop(ctx); err != nil {
			return err
		}
	}
	return nil
}

// clearFaults clears all faults and starts all nodes for the next round.
func (r *run) clearFaults(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, n := range r.cluster.Nodes() {
		n.Disk.FreeSpace()
		n.Disk.DelaySync(0)
		n.Disk.FailSync(0)
		if n.Running() {
			n.Resume()
		}
	}
	return errors.Join(r.cluster.Network.Heal(), r.cluster.Start(ctx))
}

// usage returns the resource usage of every node.
func (r *run) usage(ctx context.Context) ([]check.Usage, error) {
	var all []check.Usage
	for _, n := range r.cluster.Nodes() {
		u, err := n.Usage(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	return all, nil
}

// idleTime is how long servers may take to release the resources that clients used.
const idleTime = 20 * time.Second

// finish checks the servers themselves. They must release their resources when idle and exit
// cleanly, and their state must equal the result of replaying their log.
func (r *run) finish(ctx context.Context, before []check.Usage) error {
	result := Result{Fault: "(the end)"}
	defer func() {
		r.report.add(result)
		r.say("== the end\n   %s", result.details())
	}()
	if _, err := r.suspects.replace(ctx, r.cluster, &result); err != nil {
		return err
	}
	deadline := time.Now().Add(idleTime)
	for {
		after, err := r.usage(ctx)
		if err != nil {
			return err
		}
		result.Violations = nil
		for i := range after {
			result.Violations = append(result.Violations, check.Resources(i+1, before[i], after[i])...)
		}
		if len(result.Violations) == 0 || time.Now().After(deadline) {
			for i := range after {
				result.note("node %d holds %s, after the first round %s", i+1, after[i], before[i])
			}
			break
		}
		wait(ctx, time.Second)
	}
	r.report.checkCoverage(&result)
	r.checkNoneDiverged(ctx, &result)
	if err := r.cluster.Stop(ctx); err != nil {
		result.violate("clean exit", "%v", err)
	}
	for _, n := range r.cluster.Nodes() {
		if err := n.Verify(ctx); err != nil {
			result.violate("state matches log", "kalam verify, node %d: %v", n.ID, err)
		}
	}
	return nil
}

// folder creates the directory for the history of a round.
func (r *run) folder(namespace string) (string, error) {
	dir := filepath.Join(r.Dir, "history", namespace)
	return dir, os.MkdirAll(dir, 0o755)
}
