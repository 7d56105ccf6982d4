package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/simraft"
)

// These times are virtual.
const (
	loadTime = 20 * time.Second // with faults and operations
	patience = 3 * time.Minute  // for anything to succeed without faults
)

const writers = 3

// round is the life of one cluster.
type round struct {
	seed   uint64
	layout layout
	dir    string // on the real disk, for what cannot be in memory
	ticks  *atomic.Int64
	logger *slog.Logger
	output bytes.Buffer // of logger

	life context.Context // ends with the first violation, which is its cause
	fail context.CancelCauseFunc

	raft     *simraft.Cluster
	network  *network
	tables   []*table
	backup   *savedBackup // nil if none was made
	restored bool         // the cluster is made from backup

	mu     sync.Mutex
	nodes  []*node
	counts map[string]int
}

func newRound(t *testing.T, seed uint64, l layout, ticks *atomic.Int64) *round {
	r := &round{seed: seed, layout: l, dir: t.TempDir(), ticks: ticks, network: newNetwork(), counts: map[string]int{}}
	r.logger = slog.New(slog.NewTextHandler(&r.output, nil))
	r.life, r.fail = context.WithCancelCause(t.Context())
	for _, kind := range r.layout.tables {
		r.tables = append(r.tables, newTable(kind, r.layout))
	}
	return r
}

// random returns the generator of one actor, whose choices then do not depend on the others.
func (r *round) random(actor ...any) *rand.Rand {
	h := fnv.New64a()
	fmt.Fprint(h, actor...)
	return rand.New(rand.NewPCG(r.seed, h.Sum64()))
}

// run starts a cluster with the tables, calls scenario, and returns the first violation.
func (r *round) run(scenario func()) error {
	defer os.RemoveAll(r.dir)
	defer r.fail(nil)
	// The last goroutines of the connections end meanwhile, and each round begins on the hour.
	defer func() { time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour))) }()
	defer together(r.life, r.tick)()
	r.startCluster()
	defer r.stopCluster()
	r.createTables()
	scenario()
	return context.Cause(r.life)
}

// search is the scenario with random faults and operations.
func (r *round) search() {
	subscribers := r.newSubscribers()
	r.load(subscribers, loadTime, r.injectFaults, r.operate)
	if r.backup != nil && r.life.Err() == nil {
		r.restore()
		r.load(subscribers, loadTime/10)
	}
}

// load runs the clients and more actors for d, and then checks the cluster.
func (r *round) load(subscribers []*subscriber, d time.Duration, actors ...func(context.Context)) {
	var following []func(context.Context)
	for _, s := range subscribers {
		following = append(following, s.run)
	}
	defer together(r.life, following...)()
	for owner := range int64(writers) {
		actors = append(actors, newWriter(r, owner).run)
	}
	stop := together(r.life, append(actors, r.read, r.readPast)...)
	clock.Sleep(r.life, d)
	stop()
	r.check(subscribers)
}

// together runs the actors concurrently. stop ends their context and waits for them.
func together(ctx context.Context, actors ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, actor := range actors {
		running.Go(func() { actor(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (r *round) tick(ctx context.Context) {
	for clock.Sleep(ctx, time.Second) {
		r.ticks.Add(1)
	}
}

func (r *round) startRaft() {
	r.raft = simraft.New(simraft.Options{Seed: r.seed, Latency: r.layout.latency, HiddenPercent: r.layout.hiddenPercent})
}

func (r *round) startCluster() {
	r.startRaft()
	for range r.layout.voters {
		r.addNode(founder, newDisk())
	}
	for range r.layout.readReplicas {
		r.addNode(readReplica, newDisk())
	}
}

func (r *round) stopCluster() {
	for _, n := range r.allNodes() {
		n.remove()
	}
	r.raft.Close()
	counts := r.raft.Counts()
	r.count("elections", counts.Elections)
	r.count("lost proposals", counts.Lost)
	r.count("hidden outcomes", counts.Hidden)
	r.count("installed snapshots", counts.Installed)
}

func (r *round) addNode(role role, d *disk) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = append(r.nodes, startNode(r, log.NodeID(len(r.nodes)+1), role, d))
}

func (r *round) allNodes() []*node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.nodes)
}

// anyNode draws one number, however many nodes there are by now.
func (r *round) anyNode(rng *rand.Rand) *node {
	nodes := r.allNodes()
	return nodes[rng.Uint32()%uint32(len(nodes))]
}

func (r *round) count(what string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[what] += n
}

// violate ends the round, unless err is nil.
func (r *round) violate(what string, err error) {
	if err != nil {
		r.logger.Error("VIOLATION", "in", what, "error", err)
		r.fail(fmt.Errorf("%s: %w", what, err))
	}
}

// insist repeats f while its error is transient. Any other error is a violation, and so is a lack
// of progress.
func (r *round) insist(what string, f func(context.Context) error) bool {
	for began := time.Now(); r.life.Err() == nil; clock.Sleep(r.life, 50*time.Millisecond+time.Since(began)/8) {
		err := f(r.life)
		if err == nil {
			return true
		}
		if !isTransient(err) || time.Since(began) > loadTime+patience {
			r.violate(what, err)
		}
	}
	return false
}

// errNotYet marks a condition that must hold eventually.
var errNotYet = errors.New("still")

// isTransient reports whether a client is expected to try again after err.
func isTransient(err error) bool {
	if p := problem.As(err); p != nil {
		return slices.Contains([]problem.Code{
			problem.Timeout, problem.Cancelled, problem.Overloaded, problem.NotReady, problem.ShuttingDown,
			problem.Serialization, problem.Deadlock, problem.LockNotAvailable,
		}, p.Code)
	}
	return errors.Is(err, errDown) || errors.Is(err, errNotYet) || errors.Is(err, context.DeadlineExceeded)
}

// saveLog returns the name of a file with the round's log, which outlives the test.
func (r *round) saveLog(t *testing.T) string {
	f, err := os.CreateTemp("", fmt.Sprintf("simulation-%d-*.log", r.seed)) //nolint:usetesting // it is kept
	if err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintf(f, "%#v\n%s", r.layout, &r.output)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}
