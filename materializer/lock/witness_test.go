package lock

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// witnessRows implements Witnesses.
type witnessRows struct {
	cluster *cluster

	mu    sync.Mutex
	all   []catalog.Witness
	added int
}

func (r *witnessRows) await(ctx context.Context, g log.GroupID) error {
	if (node{r.cluster, 0}).LeaderOf(g).Replica == 0 {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (r *witnessRows) Add(ctx context.Context, w catalog.Witness, epoch string) error {
	if err := errors.Join(r.await(ctx, w.In), r.await(ctx, w.Home)); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cluster.Of(w.Home) != epoch {
		return ErrLost
	}
	r.all, r.added = append(r.all, w), r.added+1
	return nil
}

func (r *witnessRows) Registered(home log.GroupID) ([]catalog.Witness, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.all), func(w catalog.Witness) bool { return w.Home != home }), nil
}

func (r *witnessRows) Remove(ctx context.Context, w catalog.Witness) error {
	if err := r.await(ctx, w.In); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = slices.DeleteFunc(r.all, func(other catalog.Witness) bool { return other == w })
	return nil
}

// accepts reports whether apply would accept a commit to a group now.
func (c *cluster) accepts(to log.GroupID, e Expectation) bool {
	c.witnesses.mu.Lock()
	defer c.witnesses.mu.Unlock()
	missing := func(w catalog.Witness) bool { return w.In != to || !slices.Contains(c.witnesses.all, w) }
	return (e.Epoch == "" || e.Epoch == c.Of(to)) && !slices.ContainsFunc(e.Witnesses, missing)
}

func (c *cluster) confirmed(o *Owner, to log.GroupID) (e Expectation) {
	c.Helper()
	if err := o.ConfirmCommit(c.Context(), to, &e); err != nil || !c.accepts(to, e) {
		c.Fatalf("a commit to group %d expects %v: %v", to, e, err)
	}
	return e
}

func TestConfirmedCommitDoesNotOutlastALockInAnotherGroup(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a, advisory := c.begin(2), c.managers[2].NewAdvisory("ann")
		c.expect("granted", c.lock(a, rowIn(3, "x", Update)))
		c.expect("granted", c.advise(advisory, "x"))
		underRow, underAdvisory := c.confirmed(a, 2), Expectation{}
		epoch, err := advisory.Confirm(c.Context())
		if err = errors.Join(err, c.managers[2].ExpectAdvisory(c.Context(), epoch, 2, &underAdvisory)); err != nil {
			c.Fatal(err)
		}

		c.leaders[3].Store(1)
		c.expect("granted", c.lock(c.begin(1), rowIn(3, "x", Update)))
		if row, advisory := c.accepts(2, underRow), c.accepts(2, underAdvisory); row || !advisory {
			c.Errorf("after the failover of group 3, the commits are accepted: %t and %t", row, advisory)
		}
		c.leader.Store(3)
		c.expect("granted", c.lock(c.begin(1), OnKey("x", Update)))
		if c.accepts(2, underAdvisory) {
			c.Error("the former holder of the advisory lock can still commit")
		}
	})
}

func TestCommitsOfANodeShareAWitness(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		for range 10 {
			a := c.begin(2)
			c.expect("granted", c.lock(a, rowIn(2, "x", Update), rowIn(3, "x", Update)))
			if e := c.confirmed(a, 2); e.Epoch == "" || len(e.Witnesses) != 1 {
				c.Errorf("the commit expects %v", e)
			}
			a.Release(c.Context())
		}
		if c.witnesses.added != 1 {
			c.Errorf("%d witnesses were added", c.witnesses.added)
		}
	})
}

func TestUnreachableWitnessExcludesOnlyItsGroup(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		former, next, x := c.begin(1), c.begin(1), rowIn(3, "x", Update)
		c.expect("granted", c.lock(former, x))
		delayed := c.confirmed(former, 2)
		c.leaders[2].Store(0)
		c.leaders[3].Store(1)
		granted := c.lock(next, x)
		time.Sleep(leaderWait)
		c.expect("granted", granted)
		c.confirmed(next, 1)
		c.confirmed(next, 3)

		c.leaders[2].Store(2) // next can now read the group, and the delayed commit may still arrive there
		c.wantLost(next, 2)
		time.Sleep(leaderWait)
		c.wantLost(next, 3)
		later := c.begin(1)
		c.expect("granted", c.lock(later, x))
		if c.confirmed(later, 2); c.accepts(2, delayed) {
			c.Error("the former holder can still commit")
		}
	})
}
