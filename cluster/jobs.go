package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/purge"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Flusher runs flush jobs on this node: *flusher.Flusher.
type Flusher interface {
	StartRepair(ctx context.Context, t *catalog.Table, acceptLoss bool) (string, error)
	AwaitRepair(ctx context.Context, id string) (lost string, err error)
	Flush(ctx context.Context, t *catalog.Table) (string, error)
	Compact(ctx context.Context, t *catalog.Table) (string, error)
	CompactForReader(ctx context.Context, t *catalog.Table) (string, error)
	Purge(ctx context.Context, q manifest.PurgeRequest) (manifest.PurgeReport, error)
	Erase(ctx context.Context, e purge.Erasure) error
	Kill(ctx context.Context, id string, restricted bool) error
	GroupOfTable(id log.TableID) log.GroupID
	GroupOfJob(id string) log.GroupID
}

// Jobs starts and kills flush jobs on the node that maintains their table, wherever it is asked.
// Safe for concurrent use.
type Jobs struct {
	cluster *Cluster
	local   Flusher
}

// Jobs returns the flush jobs of the cluster. f runs those that this node has to run, also for
// other nodes, which can ask for them from now on.
func (c *Cluster) Jobs(f Flusher) *Jobs {
	j := &Jobs{cluster: c, local: f}
	c.jobs.Store(j)
	return j
}

// jobRequest asks the leader to start a job of a table, or to kill one.
type jobRequest struct {
	Table log.TableID `json:"table,omitempty"`
	Job   string      `json:"job,omitempty"`

	Compact bool `json:"compact,omitempty"` // the job to start is a compaction
	Reader  bool `json:"reader,omitempty"`  // it is one that an Iceberg reader needs

	Repair     bool `json:"repair,omitempty"` // the job to start is a repair
	AcceptLoss bool `json:"accept_loss,omitempty"`

	Restricted bool `json:"restricted,omitempty"` // the user who kills the job is not an administrator
}

// removalWait is how long Flush waits for a removal that may still be in progress.
const removalWait = 5 * time.Second

// Flush starts a flush of t, or answers with the one that is active, and returns the job's id.
func (j *Jobs) Flush(ctx context.Context, t *catalog.Table) (string, error) {
	return j.start(ctx, t, jobRequest{Table: t.ID})
}

// Compact is like Flush for a compaction.
func (j *Jobs) Compact(ctx context.Context, t *catalog.Table) (string, error) {
	if err := j.cluster.Require(ctx, feature.Lake, "COMPACT TABLE"); err != nil {
		return "", err
	}
	return j.start(ctx, t, jobRequest{Table: t.ID, Compact: true})
}

// CompactForReader calls the method of the leader's Flusher. It requires feature.Lake.
func (j *Jobs) CompactForReader(ctx context.Context, t *catalog.Table) (string, error) {
	return j.start(ctx, t, jobRequest{Table: t.ID, Compact: true, Reader: true})
}

func (j *Jobs) startHere(ctx context.Context, t *catalog.Table, q jobRequest) (string, error) {
	if q.Repair {
		return j.local.StartRepair(ctx, t, q.AcceptLoss)
	}
	if q.Reader {
		return j.local.CompactForReader(ctx, t)
	}
	if q.Compact {
		return j.local.Compact(ctx, t)
	}
	return j.local.Flush(ctx, t)
}

// start fails if the removal of a node is known to be unfinished, because the job could not complete.
func (j *Jobs) start(ctx context.Context, t *catalog.Table, q jobRequest) (string, error) {
	if members := j.cluster.members.Load(); members != nil && slices.ContainsFunc(members.List, isLeaving) {
		if _, err := j.cluster.membersAfterRemoval(ctx, removalWait); err != nil {
			return "", err
		}
	}
	var id string
	err := j.onLeader(ctx, func() (err error) {
		id, err = j.startHere(ctx, t, q)
		return err
	}, pathFlush, q, &id)
	return id, err
}

// Kill calls flusher.Flusher.Kill on the leader. A leader of an older release ignores restricted.
func (j *Jobs) Kill(ctx context.Context, id string, restricted bool) error {
	return j.onLeader(ctx, func() error { return j.local.Kill(ctx, id, restricted) }, pathKill, jobRequest{Job: id, Restricted: restricted}, new(string))
}

// leaderWait is how long a request waits for a leader, leaderPoll how often it looks.
const (
	leaderWait = 10 * time.Second
	leaderPoll = 100 * time.Millisecond
)

// groupOf returns the Raft group whose leader serves q.
func (j *Jobs) groupOf(q jobRequest) log.GroupID {
	if q.Job != "" {
		return j.local.GroupOfJob(q.Job)
	}
	return j.local.GroupOfTable(q.Table)
}

// onLeader runs here if this node leads the group of q, else asks its leader. While there is none it
// waits a while.
func (j *Jobs) onLeader(ctx context.Context, here func() error, path string, q jobRequest, answer *string) error {
	c := j.cluster
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for {
		leader := c.o.Log.LeaderOf(j.groupOf(q))
		if c.o.Net == nil || leader.Node() == c.o.Identity.Node {
			return here()
		}
		err := errNotLeader()
		if leader.Replica != 0 {
			err = c.caller.callLong(ctx, c.targetOfNode(leader.Node()), path, q, answer)
		}
		if err == nil || !problem.Is(err, problem.Overloaded) && problem.As(err) != nil {
			return err
		}
		if !clock.Sleep(ctx, leaderPoll) {
			return problem.New(problem.Overloaded, "the node that runs jobs does not answer").WithHint("see \"kalam cluster status\" and try again").Because(err)
		}
	}
}

func (c *Cluster) targetOfNode(id log.NodeID) string {
	if n, ok, err := c.node(id); err == nil && ok {
		return n.Target
	}
	return datadir.TargetOf(id)
}

func errNotLeader() error {
	return problem.New(problem.Overloaded, "this node does not lead")
}

// jobsFor returns the jobs of this node if it is the one that serves q.
func (c *Cluster) jobsFor(ctx context.Context, q jobRequest) (*Jobs, error) {
	j := c.jobs.Load()
	if j == nil {
		return nil, errNotLeader()
	}
	// The caller may have applied more than this node.
	groups := log.CatalogGroup.With(c.o.Log.GroupOf(log.Partition{Table: q.Table}))
	if _, err := c.o.Log.BarrierOf(ctx, groups); err != nil {
		return nil, err
	}
	if c.o.Log.LeaderOf(j.groupOf(q)).Node() != c.o.Identity.Node {
		return nil, errNotLeader()
	}
	return j, nil
}

// serveFlush answers Flush of another node.
func (c *Cluster) serveFlush(ctx context.Context, q jobRequest) (string, error) {
	j, err := c.jobsFor(ctx, q)
	if err != nil {
		return "", err
	}
	t := c.o.State.Catalog().TableByID(q.Table)
	if t == nil {
		return "", problem.New(problem.UnknownTable, "the table with id %d does not exist", q.Table)
	}
	return j.startHere(identity.NewContext(ctx, identity.Root), t, q)
}

// serveKill answers Kill of another node.
func (c *Cluster) serveKill(ctx context.Context, q jobRequest) (string, error) {
	j, err := c.jobsFor(ctx, q)
	if err != nil {
		return "", err
	}
	return q.Job, j.local.Kill(identity.NewContext(ctx, identity.Root), q.Job, q.Restricted)
}

// Repair runs flusher.Flusher.Repair on the leader. On return, this node has applied the result.
func (j *Jobs) Repair(ctx context.Context, t *catalog.Table, acceptLoss bool) (id, lost string, err error) {
	if err := j.cluster.Require(ctx, feature.Safeguards, "REPAIR TABLE"); err != nil {
		return "", "", err
	}
	if id, err = j.start(ctx, t, jobRequest{Table: t.ID, Repair: true, AcceptLoss: acceptLoss}); err != nil {
		return "", "", err
	}
	groups := log.CatalogGroup.With(j.cluster.o.Log.GroupOf(log.Partition{Table: t.ID}))
	if _, err := j.cluster.o.Log.BarrierOf(ctx, groups); err != nil {
		return "", "", err
	}
	if lost, err = j.local.AwaitRepair(ctx, id); err == nil {
		_, err = j.cluster.o.Log.BarrierOf(ctx, groups)
	}
	return id, lost, err
}

// Recover copies a file into the data directory from the data directory or the cache of another node.
func (f *Files) Recover(ctx context.Context, lost manifest.File) repair.FileState {
	switch err := f.Replace(ctx, lost); {
	case err == nil:
		return repair.FileIntact
	case f.cluster.o.Net == nil, errors.Is(err, errLost):
		return repair.FileLost
	}
	return repair.FileUnreachable
}

func (f *Files) reportLost(files ...file) {
	if report := f.cluster.o.Lost; report != nil {
		for _, one := range files {
			report(one.Path)
		}
	}
}

const pathErase = "/peer/v1/erase"

// Purge starts a purge. This node selects the rows, so the condition never leaves it.
func (j *Jobs) Purge(ctx context.Context, q manifest.PurgeRequest) (manifest.PurgeReport, error) {
	version, what := feature.Lake, "PURGE"
	if q.PastOnly {
		version, what = feature.Safeguards, "PURGE HISTORY"
	}
	if q.Commit != nil {
		if err := j.cluster.Require(ctx, version, what); err != nil {
			return manifest.PurgeReport{}, err
		}
	}
	return j.local.Purge(ctx, q)
}

// EraseEverywhere implements purge.Cluster. It includes the members that do not vote.
func (c *Cluster) EraseEverywhere(ctx context.Context, e purge.Erasure) error {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return err
	}
	answers := make([]error, len(members.List))
	var calls sync.WaitGroup
	for i, m := range members.List {
		calls.Go(func() { answers[i] = c.eraseOn(ctx, m, e) })
	}
	calls.Wait()
	code, reasons := problem.Overloaded, []string(nil)
	for i, err := range answers {
		if p := problem.As(err); p != nil {
			reasons = append(reasons, fmt.Sprintf("waiting for node %d: %s", members.List[i].Replica.Node(), p.Message))
		}
		if problem.Is(err, problem.VersionConflict) {
			code = problem.VersionConflict
		}
	}
	if reasons != nil {
		return problem.New(code, "%s", strings.Join(reasons, "; "))
	}
	now, err := c.o.Log.Members(ctx)
	if err == nil && !slices.Equal(now.List, members.List) {
		err = errors.New("the members of the cluster have changed")
	}
	return err
}

// eraseOn returns nil or a *problem.Error.
func (c *Cluster) eraseOn(ctx context.Context, m log.Member, e purge.Erasure) error {
	if c.o.Net == nil || m.Replica == c.o.Identity.Replica {
		_, err := c.serveErase(ctx, e)
		return err
	}
	var by log.ReplicaID
	err := c.caller.call(ctx, m.Target, pathErase, e, &by)
	if problem.As(err) == nil && (err != nil || by != m.Replica) { // users read this text, so it has no addresses
		return problem.New(problem.Overloaded, "it does not answer")
	}
	return err
}

// serveErase returns the replica that has completed the erasure.
func (c *Cluster) serveErase(ctx context.Context, e purge.Erasure) (log.ReplicaID, error) {
	err := errors.New("it is starting")
	if j := c.jobs.Load(); j != nil {
		err = j.local.Erase(ctx, e)
	}
	if err != nil && problem.As(err) == nil {
		err = problem.New(problem.Overloaded, "%v", err)
	}
	return c.o.Identity.Replica, err
}
