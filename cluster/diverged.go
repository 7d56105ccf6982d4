package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// A replica that has diverged is replaced as by "kalam cluster replace". Raft cannot take back what
// a replica has acknowledged, so the node needs a new one. DESIGN.md has the steps.

// divergedReason is the key under which a node reports that it is not ready because it has diverged.
const divergedReason = "diverged"

// maxRenewPause limits the pause between requests for a new replica. It grows, because a member may
// read all of its data before it refuses.
const maxRenewPause = time.Minute

// divergence is the question of serveDiverged.
type divergence struct {
	Replica log.ReplicaID `json:"replica"`
	Reason  string        `json:"reason"`
}

// ReportDiverged tells a member that its replica has diverged. Its node then rebuilds it.
func (c *Cluster) ReportDiverged(ctx context.Context, m log.Member, reason string) error {
	q := divergence{Replica: m.Replica, Reason: reason}
	if m.Replica == c.o.Identity.Replica {
		_, err := c.serveDiverged(ctx, q)
		return err
	}
	return c.caller.call(ctx, m.Target, pathDiverged, q, new(struct{}))
}

func (c *Cluster) serveDiverged(_ context.Context, q divergence) (struct{}, error) {
	if q.Replica != c.o.Identity.Replica || q.Reason == "" {
		return struct{}{}, problem.New(problem.NotFound, "this node has replica %d, not %d", c.o.Identity.Replica, q.Replica)
	}
	c.o.Log.MarkDiverged(q.Reason)
	return struct{}{}, nil
}

// serveRenew gives a node a new replica in place of the one that it names, with the checks of
// Replace. It can be repeated.
func (c *Cluster) serveRenew(ctx context.Context, asker State) (_ struct{}, err error) {
	c.renewing.Lock() // a repeated call must not overtake one whose caller has gone
	defer c.renewing.Unlock()
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return struct{}{}, leaderless(err)
	}
	row, known, err := c.node(asker.Node)
	switch m, member := members.Of(asker.Node); {
	case err != nil:
	case !known:
		err = unknownNode(asker.Node)
	case member && m.Replica != asker.Replica:
		err = leaderless(c.o.Log.AddMember(ctx, members, m.Replica)) // to the groups that lack it
	default:
		c.o.Logger.Warn("a node has diverged, and gets a new replica", "node", asker.Node, "reason", asker.Diverged)
		err = c.replaceReplica(ctx, wire.ClusterChange{Node: uint64(asker.Node)}, row, false)
	}
	return struct{}{}, err
}

// renew asks the members for a new replica until one has added it, the node is unknown, or ctx ends.
func (c *Contacts) renew(ctx context.Context, id log.Identity) error {
	members := c.caller
	members.cluster = id.Cluster
	for pause := time.Second; ; pause = min(2*pause, maxRenewPause) {
		err := errors.New("no member is known yet")
		for _, target := range c.targets() {
			err = members.callLong(ctx, target, pathRenew, stateOf(id), new(struct{}))
			if err == nil || problem.Is(err, problem.NotFound) {
				return err
			}
			if problem.Is(err, problem.BadRequest) {
				break // the others would refuse too
			}
		}
		if ctx.Err() == nil {
			c.waiting.Load().Set(divergedReason, "%s; no member has replaced it yet: %v", describeDiverged(id), err)
			c.logger.Warn("this replica has diverged, and no member has replaced it yet", "error", err)
		}
		if !clock.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

func describeDiverged(id log.Identity) string { return "its replica has diverged: " + id.Diverged }

// WhileReplaced runs the startup step that opens the log of a voter that has diverged, and has the
// members remove that voter. It then returns log.ErrDiverged, and the next start rebuilds the node.
func (c *Contacts) WhileReplaced(ctx context.Context, dir string, id log.Identity, open func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	asking.Go(func() { _ = c.renew(ctx, id) }) // the next start repeats it
	if err := c.WhileMember(ctx, open); !errors.Is(err, log.ErrRemoved) {
		return err
	}
	if err := datadir.UpdateIdentity(vfs.Default, dir, id, func(id *log.Identity) { id.Voter = false }); err != nil {
		return err
	}
	return fmt.Errorf("%w, and votes no more", log.ErrDiverged)
}

// findDiverged is Find for a replica that has diverged. A voter keeps its identity until it has
// been removed. Any other node moves its data aside, and becomes an empty replica.
func (s FindOptions) findDiverged(ctx context.Context, old log.Identity) (log.Identity, error) {
	if err := s.checkData(old); err != nil {
		return log.Identity{}, err
	}
	s.NotReady.Set(divergedReason, "%s", describeDiverged(old))
	s.Logger.Error("this replica has diverged, and is rebuilt from the other nodes", "reason", old.Diverged)
	s.Contacts.starting(old)
	if old.Voter {
		return old, nil
	}
	id, err := s.awaitNewReplica(ctx, old)
	if err == nil {
		err = datadir.ReplaceDiverged(vfs.Default, s.Dir, old, id, s.Derived)
	}
	if err != nil {
		return log.Identity{}, fmt.Errorf("replace the diverged replica in %s: %w", s.Dir, err)
	}
	s.Logger.Warn("this node joins as a new replica", "reason", describeCopies(s.Dir))
	s.NotReady.Clear(divergedReason)
	s.Contacts.started()
	s.Contacts.starting(id)
	return id, s.take(ctx, id)
}

func (s FindOptions) awaitNewReplica(ctx context.Context, old log.Identity) (log.Identity, error) {
	s.Join, s.ReadReplica = "", false // the node keeps its role
	for {
		if err := s.Contacts.renew(ctx, old); err != nil {
			return log.Identity{}, err
		}
		if id, _, err := s.join(ctx); err != nil || id.Replica != 0 && id.Cluster == old.Cluster {
			return id, err
		}
		if !clock.Sleep(ctx, time.Second) {
			return log.Identity{}, context.Cause(ctx)
		}
	}
}

// describeCopies returns what an operator has to know of the diverged replicas in dir, or "".
func describeCopies(dir string) string {
	copies := datadir.DivergedCopies(vfs.Default, dir)
	if len(copies) == 0 {
		return ""
	}
	return "its replica had diverged and was replaced; delete " + strings.Join(copies, " and ") +
		" unless you need writes that only the old replica had"
}

// checkCompared keeps a replica that joined under an earlier release from voting until its data
// have been compared with the voters'. As the leader, it could spread changes that only it has.
func (c *Cluster) checkCompared() error {
	if c.o.Features.Active() < feature.Conversions {
		return nil // the other nodes cannot compare segments
	}
	id, err := datadir.ReadIdentity(vfs.Default, c.o.Dir)
	if err == nil && id.Uncompared() {
		return errors.New("its data have not been compared with those of the voters yet")
	}
	return err
}
