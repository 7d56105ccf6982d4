package lock

import (
	"context"
	"encoding/json"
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

// cluster connects three managers through JSON. It has three groups. Node 1 leads the first at the start,
// and nodes 2 and 3 the others.
type cluster struct {
	*testing.T
	managers    [4]Manager
	leader, cut atomic.Int64
	leaders     [4]atomic.Int64 // of the further groups
	epochs      [4]atomic.Value // by group
	related     [4]atomic.Bool  // by node, like the following
	central     [4]atomic.Bool  // the locks have not spread
	stale       [4]atomic.Int64 // a group that the node believes to lead
	lacks       [4]atomic.Int64 // a group that it does not serve
	witnesses   witnessRows
	calls       atomic.Int64
	onCall      atomic.Pointer[func(to log.NodeID, r Request)]
}

type node struct {
	*cluster
	id log.NodeID
}

func (n node) Node() log.NodeID { return n.id }

func (n node) LeaderOf(g log.GroupID) log.Leader {
	switch {
	case n.stale[n.id].Load() == int64(g):
		return log.Leader{Replica: log.ReplicaID(n.id)}
	case g == 1:
		return log.Leader{Replica: log.ReplicaID(n.leader.Load())}
	}
	return log.Leader{Replica: log.ReplicaID(n.leaders[g].Load())}
}

func (n node) GroupOf(p log.Partition) log.GroupID {
	return log.GroupID(p.Table-catalog.FirstUserTable)/10 + 1
}

func (n node) Position() log.Position                    { return log.PositionOf(log.Part{Group: 1, Index: 1}) }
func (n node) Reach(context.Context, log.Position) error { return nil }
func (node) Extend(context.Context, string) error        { return nil }

func (n node) BarrierOf(context.Context, log.GroupSet) (log.Position, error) {
	n.stale[n.id].Store(0)
	return n.Position(), nil
}

func (n node) Store(_ context.Context, in log.GroupSet, epoch string) error {
	for g := range (in & 7).All() {
		if n.LeaderOf(g).Replica == 0 {
			return errors.New("no majority")
		}
		n.epochs[g].Store(epoch)
	}
	return nil
}

func (n node) Is(in log.GroupSet, epoch string) bool {
	for g := range (in & 7).All() {
		if n.stale[n.id].Load() != int64(g) && n.Of(g) != epoch {
			return false
		}
	}
	return true
}

func (c *cluster) Of(g log.GroupID) string {
	epoch, _ := c.epochs[g].Load().(string)
	return epoch
}

func (n node) Others() []log.NodeID {
	return slices.DeleteFunc([]log.NodeID{1, 2, 3}, func(id log.NodeID) bool { return id == n.id })
}

func (n node) Call(ctx context.Context, to log.NodeID, r Request) (Reply, error) {
	if cut := log.NodeID(n.cut.Load()); cut == to || cut == n.id {
		return Reply{}, errors.New("unreachable")
	}
	n.calls.Add(1)
	if f := n.onCall.Load(); f != nil {
		(*f)(to, r)
	}
	var received Request
	text, err := json.Marshal(r)
	if err = errors.Join(err, json.Unmarshal(text, &received)); err != nil {
		return Reply{}, err
	}
	return n.managers[to].Serve(ctx, received)
}

func inCluster(t *testing.T, test func(*cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t}
		c.witnesses.cluster = c
		c.leader.Store(1)
		c.leaders[2].Store(2)
		c.leaders[3].Store(3)
		for id := log.NodeID(1); id <= 3; id++ {
			n := node{c, id}
			t.Cleanup(c.managers[id].Start(Options{
				Log: n, Peers: n, Epochs: n, Witnesses: &c.witnesses,
				Related: func(log.TableID) bool { return c.related[id].Load() }, Enabled: func() bool { return true },
				Spread: func() bool { return !c.central[id].Load() }, Groups: func() int { return 3 },
				Serves: func(node log.NodeID, g log.GroupID) bool { return c.lacks[node].Load() != int64(g) },
			}))
		}
		test(c)
	})
}

func row(key string, m Mode) Claim {
	return Claim{mutation.Address{Partition: log.Partition{Table: catalog.FirstUserTable}, Key: "\xff \"" + key}, m}
}

func (c *cluster) begin(node int) *Owner { return c.managers[node].NewOwner("ann", Transaction) }

func (c *cluster) lock(o *Owner, claims ...Claim) chan error {
	done := make(chan error, 1)
	go func() { done <- o.Acquire(c.Context(), claims...) }()
	return done
}

func (c *cluster) write(node int, pass *Pass, claims ...Claim) chan error {
	done, b := make(chan error, 1), &mutation.Batch{Mutations: []mutation.Mutation{{Op: mutation.Patch, Partition: claims[0].Partition}}}
	go func() {
		var err error
		*pass, err = c.managers[node].Admit(c.Context(), []*mutation.Batch{b}, func() []Claim { return claims })
		done <- err
	}()
	return done
}

// expect checks that a request "waits", is "granted", or has failed with a code.
func (c *cluster) expect(want problem.Code, done chan error) chan error {
	c.Helper()
	time.Sleep(200 * time.Millisecond)
	got := problem.Code("waits")
	if len(done) > 0 {
		got = "granted"
		if err := <-done; err != nil {
			got = problem.As(err).Code
		}
	}
	if got != want {
		c.Fatalf("got %s, want %s", got, want)
	}
	return done
}

func TestWritesAndTransactionsExcludeEachOther(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		var p, q Pass
		a, x := c.begin(2), row("x", Update)
		c.expect("granted", c.write(3, &p, x))
		locked := c.expect("waits", c.lock(a, x)) // for the write in flight
		p.Done(c.Context())
		c.expect("granted", locked)
		time.Sleep(time.Hour)
		first, second := c.expect("waits", c.write(3, &p, x)), c.expect("waits", c.write(1, &q, x))
		a.Release(c.Context())
		c.expect("granted", first)
		c.expect("granted", second)
		p.Done(c.Context())
		q.Done(c.Context())
		time.Sleep(time.Minute)
		if c.expect("granted", c.write(3, &p, x)); p.owner != nil || len(c.managers[1].servers[1].table.locks) > 0 {
			c.Error("an unused table still has locks")
		}
	})
}

func TestDeadlocksWithoutVictims(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		var p Pass
		a, b, d, x, y := c.begin(1), c.begin(2), c.begin(3), row("x", Update), row("y", Update)
		c.expect("granted", c.lock(a, y))
		written := c.expect("waits", c.write(2, &p, x, y))
		c.expect("granted", c.lock(a, x)) // the write starts again
		a.Release(c.Context())
		c.expect("granted", written)
		p.Done(c.Context())

		c.expect("granted", c.lock(a, row("x", Share)))
		c.expect("waits", c.lock(b, x))
		queued := c.expect("waits", c.lock(d, y, row("x", Share)))
		c.expect("waits", c.lock(a, y))
		c.expect("granted", queued) // it passes b
		c.expect(problem.Deadlock, c.lock(d, x))
	})
}

func TestLostLocksInvalidateCommits(t *testing.T) {
	t.Parallel()
	for _, fault := range []func(*cluster){func(c *cluster) { c.cut.Store(2) }, func(c *cluster) { c.leader.Store(2) }} {
		inCluster(t, func(c *cluster) {
			a, x := c.begin(2), row("x", Update)
			c.expect("granted", c.lock(a, x))
			epoch, err := a.Confirm(c.Context())
			waiting := c.expect("waits", c.lock(c.begin(3), x))
			fault(c)
			time.Sleep(nodeTimeout + 2*renewInterval)
			if c.expect("granted", waiting); err != nil || epoch == "" || c.Of(1) == epoch {
				c.Errorf("the former holder can still commit in epoch %q: %v", epoch, err)
			}
			c.cut.Store(0)
			c.expect(problem.Serialization, c.lock(a, row("y", Update)))
		})
	}
}

func TestLostReleaseIsRepaired(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a := c.begin(2)
		c.expect("granted", c.lock(a, row("x", Update)))
		c.cut.Store(2)
		a.Release(c.Context())
		synctest.Wait()
		c.cut.Store(0)
		waiting := c.expect("waits", c.lock(c.begin(3), row("x", Update)))
		time.Sleep(renewInterval)
		c.expect("granted", waiting)
	})
}

// A guarded table gets a foreign key, which node 3 applies only after the next lock was granted.
func TestNewForeignKeyKeepsTheGuard(t *testing.T) {
	inCluster(t, func(c *cluster) {
		a, parent := c.begin(1), row("parent", Update)
		parent.Partition.Table++
		c.expect("granted", c.lock(a, row("first", Update)))
		c.related[1].Store(true)
		c.expect("granted", c.lock(a, row("child", Update)))
		c.related[3].Store(true)
		var direct, cascading Pass
		writes := []chan error{c.write(3, &direct, row("first", Update)), c.write(3, &cascading, parent, row("child", Update))}
		for _, want := range []problem.Code{"waits", "granted"} {
			c.expect(want, writes[0])
			c.expect(want, writes[1])
			a.Release(c.Context())
		}
	})
}

func TestAdministratorsWaitForALimitedTime(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		table := OnTable(catalog.SystemTables, Update)
		user, queued, admin, second := c.begin(2), c.begin(3), c.begin(3), c.begin(1)
		admin.Admin, second.Admin = true, true
		c.expect("granted", c.lock(user, table))
		c.expect("granted", c.lock(queued, row("x", Update)))
		behind := c.lock(queued, table)
		time.Sleep(2 * adminWait)
		c.expect("waits", behind)
		first := c.lock(admin, table)
		time.Sleep(adminWait / 2)
		last := c.lock(second, table)
		c.expect("waits", first)
		time.Sleep(3 * adminWait)
		c.expect("granted", first)
		c.expect(problem.Serialization, behind)
		c.expect(problem.Serialization, c.lock(user, row("y", Update)))
		c.expect("waits", last)
		admin.Release(c.Context())
		c.expect("granted", last)
	})
}
