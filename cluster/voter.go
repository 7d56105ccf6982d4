package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// promoteEvery is how often a replica that is not a voter yet tries to become one.
const promoteEvery = time.Second

// startPromotion runs becomeVoter until life ends, and delays the start of the node until it votes:
// an operator who sees a ready node may stop the next one. A read replica and a node with a full
// disk do not wait, and no node waits for longer than promoteTimeout.
func (c *Cluster) startPromotion(ctx, life context.Context) {
	ctx, done := context.WithTimeout(ctx, promoteTimeout)
	defer done()
	c.owned.Go(func() {
		defer done()
		c.becomeVoter(life)
	})
	if row, _, err := c.node(c.o.Identity.Node); err != nil || row.ReadReplica || c.o.Log.DiskFull() {
		return
	}
	const reason = "promotion"
	c.o.NotReady.Set(reason, "waiting to become a voter")
	defer c.o.NotReady.Clear(reason)
	<-ctx.Done()
}

// becomeVoter makes this replica a voter, then records that it is. A read replica waits until it is
// promoted.
func (c *Cluster) becomeVoter(ctx context.Context) {
	for c.awaitPromotion(ctx) {
		err := c.promote(ctx)
		if err == nil {
			c.learning.Store(false)
			if err = datadir.UpdateIdentity(c.o.FS, c.o.Dir, c.o.Identity, func(id *log.Identity) { id.Voter = true }); err == nil {
				c.o.Logger.Info("this node has caught up and votes from now on")
				return
			}
		}
		if ctx.Err() == nil {
			c.o.Logger.Warn("this node does not vote yet, trying again", "error", err)
		}
		if !clock.Sleep(ctx, promoteEvery) {
			return
		}
	}
}

// awaitPromotion returns true as soon as this node is not a read replica, and false if ctx or the
// log ends before.
func (c *Cluster) awaitPromotion(ctx context.Context) bool {
	for {
		end := c.o.Log.End(nodesPartition())
		if row, ok, err := c.node(c.o.Identity.Node); err == nil && ok && !row.ReadReplica {
			return true
		}
		if c.o.Log.WaitEnd(ctx, nodesPartition(), end) != nil {
			return false
		}
	}
}

// promote makes this replica a voter once it has applied the log and has the data files.
func (c *Cluster) promote(ctx context.Context) error {
	members, err := c.o.Log.Members(ctx) // also a read barrier
	if err != nil {
		return err
	}
	me, ok := members.Of(c.o.Identity.Node)
	switch {
	case !ok || me.Replica != c.o.Identity.Replica:
		return errors.New("this replica is not a member")
	case me.Partly:
		return fmt.Errorf("adding node %d was cut off: run \"kalam cluster add\" for it again", me.Replica.Node())
	case me.Voter:
		return nil
	case c.o.Log.DiskFull(): // as a voter it could stop all writes
		return errFull(c.o.Identity.Node)
	}
	if err := c.checkCompared(); err != nil {
		return err
	}
	if err := c.files.complete(ctx, func([]file) {}); err != nil {
		return err
	}
	return c.o.Log.Promote(ctx, members, c.o.Identity.Replica)
}

// promoteTimeout is how long Promote and the start of a new node wait for it to vote.
const promoteTimeout = 30 * time.Second

// Promote turns a read replica into a voter, and waits until it votes.
func (c *Cluster) Promote(ctx context.Context, node log.NodeID) error {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	row, known, err := c.node(node)
	if err != nil {
		return err
	}
	if m, member := members.Of(node); !member || !known {
		return unknownNode(node)
	} else if m.Partly {
		return errPartial(m)
	}
	if row.ReadReplica {
		if err := c.recordPromotion(ctx, members, row); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	for {
		if m, _ := members.Of(node); m.Voter {
			return nil
		}
		if !clock.Sleep(ctx, leaderPoll) {
			return problem.New(problem.Timeout, "node %d has been promoted, but does not vote yet", node).
				WithHint("it votes as soon as it has caught up and has disk space; repeat the command to wait for that")
		}
		members, _ = c.o.Log.Members(ctx) // after an error it is asked again
	}
}

// recordPromotion tells the read replica of row to become a voter, if it is able to take writes.
func (c *Cluster) recordPromotion(ctx context.Context, members log.Members, row Node) error {
	switch st := c.answering(ctx, members)[row.ID]; {
	case !st.Ready:
		return errDown(row.ID)
	case st.DiskFull:
		return errFull(row.ID)
	}
	ctx, cancel := finishing(ctx)
	defer cancel()
	row.ReadReplica = false
	return unfinished(c.put(ctx, row, useReserve), "node %d may have been promoted", row.ID)
}

func errDown(node log.NodeID) error {
	return problem.New(problem.BadRequest, "node %d is down or still starting", node).WithHint("start it and wait until it is ready")
}
