package lock

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

func tableIn(g log.GroupID) log.TableID { return catalog.FirstUserTable + 10*log.TableID(g-1) }

func rowIn(g log.GroupID, key string, m Mode) Claim {
	c := row(key, m)
	c.Partition.Table = tableIn(g)
	return c
}

func (c *cluster) lockIn(ctx context.Context, o *Owner, claims ...Claim) chan error {
	done := make(chan error, 1)
	go func() { done <- o.Acquire(ctx, claims...) }()
	return done
}

func (c *cluster) wantLost(o *Owner, to log.GroupID) {
	c.Helper()
	if epoch, err := c.confirmCommit(o, to); !errors.Is(err, ErrLost) {
		c.Errorf("a commit to group %d is confirmed with %q, %v", to, epoch, err)
	}
}

func (c *cluster) confirmCommit(o *Owner, to log.GroupID) (epoch string, _ error) {
	var e Expectation
	err := o.ConfirmCommit(c.Context(), to, &e)
	return e.Epoch, err
}

func TestLeaderOfAGroupMakesNoCall(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		c.leader.Store(0)
		c.leaders[3].Store(0)
		a, sequence := c.begin(2), OnValue(catalog.SystemSequences, "s/2", KeyShare)
		c.expect("granted", c.lock(a, rowIn(2, "first", Update), sequence)) // announces the tables
		a.Release(c.Context())
		before := c.calls.Load()
		c.expect("granted", c.lock(a, rowIn(2, "x", Update), sequence, OnGroup(2, KeyShare)))
		epoch, err := c.confirmCommit(a, 2)
		a.Release(c.Context())
		if calls := c.calls.Load() - before; err != nil || epoch == "" || epoch != c.Of(2) || c.Of(1)+c.Of(3) != "" || calls != 0 {
			c.Errorf("%d calls, epoch %q of %v, error %v", calls, epoch, &c.epochs, err)
		}
	})
}

func TestFailoverCostsOnlyTheLocksOfItsGroup(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		kept, lost, x := c.begin(1), c.begin(1), rowIn(2, "x", Update)
		c.expect("granted", c.lock(kept, x))
		mark := kept.Mark()
		c.expect("granted", c.lock(kept, rowIn(3, "undone", Update)))
		kept.ReleaseFrom(c.Context(), mark)
		c.expect("granted", c.lock(lost, rowIn(2, "y", Update), rowIn(3, "y", Update)))
		c.leader.Store(3)
		c.leaders[3].Store(1)
		time.Sleep(2 * renewInterval)
		c.expect("granted", c.lock(c.begin(3), rowIn(3, "y", Update)))
		c.expect("waits", c.lock(c.begin(3), x))
		c.wantLost(lost, 2)
		c.expect("granted", c.lock(kept, rowIn(3, "z", Update)))
		if epoch, err := c.confirmCommit(kept, 2); err != nil || epoch != c.Of(2) {
			c.Errorf("the other owner gets %q, %v", epoch, err)
		}
	})
}

func TestDeposedServerConfirmsNoCommitToAnotherGroup(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a, advisory := c.begin(3), c.managers[1].NewAdvisory("ann")
		c.expect("granted", c.lock(a, rowIn(2, "x", Update), rowIn(3, "x", Update)))
		c.expect("granted", c.advise(advisory, "x"))
		c.stale[3].Store(3)
		c.stale[1].Store(1)
		c.leaders[3].Store(2)
		c.leader.Store(2)
		c.expect("granted", c.lock(c.begin(2), rowIn(3, "x", Update), OnKey("x", Update)))
		c.wantLost(a, 2)
		epoch, err := advisory.Confirm(c.Context())
		if err != nil {
			c.Fatal(err)
		}
		if err := c.managers[1].ExpectAdvisory(c.Context(), epoch, 2, new(Expectation)); !errors.Is(err, ErrLost) {
			c.Errorf("a commit under the advisory lock gets %v", err)
		}
	})
}

func TestDeadlockBetweenServersHasOneVictim(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{0, time.Minute} {
		inCluster(t, func(c *cluster) {
			owners, waits := []*Owner{c.begin(2), c.begin(3), c.begin(1)}, []chan error(nil)
			for i, o := range owners {
				c.expect("granted", c.lock(o, rowIn(log.GroupID(i+1), "x", Update)))
			}
			for i, o := range owners {
				time.Sleep(pause)
				waits = append(waits, c.lock(o, rowIn(log.GroupID((i+1)%3+1), "x", Update)))
			}
			time.Sleep(time.Minute)
			victim := slices.IndexFunc(waits, func(done chan error) bool { return len(done) > 0 })
			if victim < 0 {
				c.Fatal("the deadlock persists")
			}
			c.expect(problem.Deadlock, waits[victim])
			for i := victim + 3; i > victim+1; i-- {
				next := c.expect("waits", waits[(i-1)%3])
				owners[i%3].Release(c.Context())
				c.expect("granted", next)
			}
		})
	}
}

func TestDeadlockClosedByAWaitWithinOneServer(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a, b, local := c.begin(1), c.begin(1), c.begin(1)
		x, y, z := rowIn(2, "x", Update), rowIn(3, "y", Update), rowIn(3, "z", Update)
		c.expect("granted", c.lock(a, x))
		c.expect("granted", c.lock(b, y))
		c.expect("granted", c.lock(local, z))
		first, second := c.lock(a, z), c.lock(b, x)
		time.Sleep(time.Minute)
		last := c.lock(local, y)
		time.Sleep(time.Minute)
		c.expect(problem.Deadlock, last)
		c.expect("waits", first)
		c.expect("waits", second)
	})
}

func TestDeadlockThroughAnAdvisoryLock(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		session, rows, x := c.managers[2].NewAdvisory("ann"), c.begin(2), rowIn(3, "x", Update)
		other, otherRows := c.managers[3].NewAdvisory("bob"), c.begin(3)
		c.expect("granted", c.advise(session, "k"))
		c.expect("granted", c.lock(otherRows, x))
		waiting := c.expect("waits", c.lockIn(WithPartner(c.Context(), session.ID()), rows, x))
		_, err := other.Lock(WithPartner(c.Context(), otherRows.ID()), OnKey("k", Update), AdvisoryOptions{})
		if !problem.Is(err, problem.Deadlock) {
			c.Fatalf("the later wait ends with %v", err)
		}
		time.Sleep(time.Minute)
		c.expect("waits", waiting)
	})
}

func TestWaitsAtDifferentTimesAreNoDeadlock(t *testing.T) {
	t.Parallel()
	a := Edge{ID: WaitID{Owner: 1, Group: 1, Serial: 1}, Blockers: []int64{2}}
	b := Edge{ID: WaitID{Owner: 2, Group: 2, Serial: 1}, Blockers: []int64{1}}
	first, again := newGraph([]Edge{a, b}), a
	again.ID.Serial++
	same, changed := newGraph(first.persisting([]Edge{a, b})), newGraph(first.persisting([]Edge{again, b}))
	if len(same.victims(2)) != 1 || len(same.victims(1))+len(changed.victims(1))+len(changed.victims(2)) != 0 {
		t.Errorf("the victims are %v, and %v after a new wait", same.victims(2), changed.victims(2))
	}
}

func TestPriorityExtendsToOtherServers(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		user, between, admin := c.begin(1), c.begin(1), c.begin(1)
		between.Admin, admin.Admin = true, true
		c.expect("granted", c.lock(user, rowIn(3, "x", Update)))
		c.expect("granted", c.lock(between, OnTable(tableIn(2), KeyShare)))
		waiting := c.lock(between, rowIn(3, "x", Update))
		time.Sleep(2 * adminWait)
		c.lock(admin, OnTable(tableIn(2), Update))
		c.expect("waits", waiting)
		time.Sleep(2 * adminWait)
		c.expect("granted", waiting)
		c.wantLost(user, 3)
	})
}

func TestReleaseInFlightIsNotObserved(t *testing.T) {
	t.Parallel()
	x := OnTable(tableIn(2), Update)
	for name, isFree := range map[string]func(*cluster, *Owner) bool{
		"try": func(c *cluster, o *Owner) bool { return o.Try(c.Context(), x) == nil && o.Holds(x) },
		"timeout": func(c *cluster, o *Owner) bool {
			return o.Acquire(WithTimeout(c.Context(), time.Millisecond), x) == nil
		},
		"list": func(c *cluster, _ *Owner) bool {
			all, err := c.managers[3].List(c.Context())
			return err == nil && len(all) == 0
		},
	} {
		inCluster(t, func(c *cluster) {
			delivered := make(chan struct{})
			defer close(delivered)
			c.onCall.Store(new(func(_ log.NodeID, r Request) {
				if r.Op == opRelease {
					<-delivered
				}
			}))
			a := c.begin(1)
			c.expect("granted", c.lock(a, x))
			before := isFree(c, c.begin(3))
			a.Release(c.Context())
			if after := isFree(c, c.begin(3)); before || !after {
				c.Errorf("%s: the lock is free before the release: %t, and after it: %t", name, before, after)
			}
		})
	}
}

func TestRecentGrantReplacesConfirmation(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a := c.begin(1)
		c.expect("granted", c.lock(a, rowIn(2, "x", Update)))
		before := c.calls.Load()
		if epoch, err := c.confirmCommit(a, 2); err != nil || epoch != c.Of(2) || c.calls.Load() != before {
			c.Errorf("epoch %q after %d calls: %v", epoch, c.calls.Load()-before, err)
		}
		c.leaders[2].Store(3)
		c.wantLost(a, 2)
	})
}

func TestListsOmitGroupsWithoutLeader(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		x := OnTable(tableIn(2), Update)
		c.expect("granted", c.lock(c.begin(1), x))
		c.expect("waits", c.lock(c.begin(1), x))
		c.leader.Store(0)
		c.cut.Store(3)
		locks, listErr := c.managers[1].List(c.Context())
		waits, err := c.managers[1].Waits(c.Context())
		if err = errors.Join(err, listErr); err != nil || len(locks) != 2 || len(waits) != 1 {
			c.Errorf("locks %v, waits %v, error %v", locks, waits, err)
		}
	})
}

func TestNodeWithoutTheGroup(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		var guards atomic.Int64
		c.lacks[1].Store(2)
		c.onCall.Store(new(func(to log.NodeID, r Request) {
			if to == 1 {
				guards.Add(int64(len(r.Tables)))
			}
		}))
		a, table := c.begin(1), OnTable(tableIn(2), Update)
		c.expect("granted", c.lock(a, table))
		time.Sleep(2 * nodeTimeout)
		defined := make(chan error, 1)
		go func() {
			_, err := c.managers[1].Admit(c.Context(), []*mutation.Batch{{}}, func() []Claim { return []Claim{table} }, table)
			defined <- err
		}()
		c.expect("waits", defined)
		a.Release(c.Context())
		if c.expect("granted", defined); guards.Load() > 0 {
			c.Error("the node has received guards")
		}
	})
}

func TestLocksSpreadWhileTransactionsAreOpen(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		for i := range c.central {
			c.central[i].Store(true)
		}
		old, first, x := c.begin(3), c.begin(3), rowIn(2, "x", Update)
		c.expect("granted", c.lock(old, x))
		c.expect("granted", c.lock(first, rowIn(1, "x", Update)))
		epoch, err := c.confirmCommit(old, 2)
		if err != nil || epoch != c.Of(2) || c.managers[2].servers[2] != nil {
			c.Fatalf("before the change, the epoch is %q: %v", epoch, err)
		}
		c.central[2].Store(false)
		if c.expect("granted", c.lock(c.begin(2), x)); c.Of(2) == epoch {
			c.Error("the former holder can still commit")
		}
		c.central[1].Store(false)
		c.wantLost(old, 1) // its own node lags
		c.expect(problem.Serialization, c.lock(old, rowIn(3, "y", Update)))
		c.central[3].Store(false)
		c.wantLost(old, 2)
		synctest.Wait()
		if epoch, err := c.confirmCommit(first, 1); err != nil || epoch != c.Of(1) {
			c.Errorf("an owner within the first group gets %q, %v", epoch, err)
		}
	})
}

func TestSettledEndsWithAnEpoch(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		m := &c.managers[1]
		before, settle := m.Settled(3)
		settle()
		after, _ := m.Settled(3)
		c.expect("granted", c.lock(c.begin(1), rowIn(2, "x", Update)))
		if changed, _ := m.Settled(3); before || !after || changed {
			c.Errorf("settled: at first %t, then %t, and in a new epoch %t", before, after, changed)
		}
	})
}
