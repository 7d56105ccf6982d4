package lock

import (
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
)

// beginLarge returns an owner that has locked the table of row.
func (c *cluster) beginLarge(node int) *Owner {
	o := c.begin(node)
	c.expect("granted", c.lock(o, OnTable(catalog.FirstUserTable, Share)))
	return o
}

func (c *cluster) lockCompact(o *Owner, claims ...Claim) chan error {
	done := make(chan error, 1)
	go func() {
		_, err := o.AcquireCompact(c.Context(), claims)
		done <- err
	}()
	return done
}

func TestCompactLocksConflictLikeOthers(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		takes := []func(*Owner, ...Claim) chan error{c.lock, c.lockCompact}
		for i := range 64 {
			held, asked := row("x", KeyShare+Mode(i%4)), row("x", KeyShare+Mode(i/4%4))
			a, b := c.beginLarge(2), c.beginLarge(3)
			c.expect("granted", takes[i/16%2](a, row("a", Update), held))
			second := takes[i/32](b, row("b", Update), asked, row("c", Update))
			if held.Mode.conflicts(asked.Mode) {
				c.expect("waits", second)
				a.Release(c.Context())
			}
			c.expect("granted", second)
			a.Release(c.Context())
			if err := a.Try(c.Context(), row("c", KeyShare), row("d", Update)); err != nil || a.Holds(row("c", KeyShare)) || !a.Holds(row("d", Update)) {
				c.Fatalf("case %d: Try gives %v, and has %v", i, err, a.held)
			}
			a.Release(c.Context())
			b.Release(c.Context())
		}
	})
}

func TestCompactLocksFollowSavepoints(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a := c.beginLarge(2)
		lock := func(want bool, claims ...Claim) {
			if added, err := a.AcquireCompact(c.Context(), claims); added != want || err != nil {
				c.Fatalf("%v: added %t, error %v", claims, added, err)
			}
		}
		lock(true, row("x", KeyShare), row("y", Update))
		lock(false, row("x", KeyShare), row("y", Share))
		mark := a.Mark()
		lock(true, row("x", Update), row("z", Update))
		c.expect("granted", c.lock(a, row("ordinary", Update)))
		var p Pass
		x, y := c.expect("waits", c.lock(c.begin(3), row("x", Share))), c.expect("waits", c.write(1, &p, row("y", Update)))
		a.ReleaseFrom(c.Context(), mark)
		c.expect("granted", x)
		c.expect("granted", c.lock(c.begin(3), row("z", Update), row("ordinary", Update)))
		c.expect("waits", y)
		a.Release(c.Context())
		c.expect("granted", y)
	})
}

func TestRepeatedCompactLockNeedsNoRequest(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a := c.beginLarge(2)
		requests := func(claim Claim) int {
			before := a.Mark()
			c.expect("granted", c.lockCompact(a, claim))
			return a.Mark() - before
		}
		mark := a.Mark()
		if got := []int{requests(row("x", Share)), requests(row("x", Share)), requests(row("x", Update))}; !slices.Equal(got, []int{1, 0, 1}) {
			c.Errorf("the requests were %v", got)
		}
		a.ReleaseFrom(c.Context(), mark)
		other := c.begin(3)
		c.expect("granted", c.lock(other, row("x", Update)))
		again := c.expect("waits", c.lockCompact(a, row("x", Share)))
		other.Release(c.Context())
		c.expect("granted", again)
	})
}

func TestCompactLockDoesNotPassAQueue(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		holder, waiter, a := c.begin(1), c.begin(2), c.beginLarge(3)
		c.expect("granted", c.lock(holder, row("x", KeyShare)))
		queued := c.expect("waits", c.lock(waiter, row("x", Update)))
		compact := c.expect("waits", c.lockCompact(a, row("x", KeyShare)))
		holder.Release(c.Context())
		c.expect("granted", queued)
		waiter.Release(c.Context())
		c.expect("granted", compact)
	})
}

func TestCompactLocksInDeadlocks(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a, b := c.beginLarge(2), c.begin(3)
		c.expect("granted", c.lockCompact(a, row("x", Update)))
		c.expect("granted", c.lock(b, row("y", Update)))
		small := c.expect("waits", c.lock(b, row("x", Update)))
		_, err := a.AcquireCompact(Yielding(c.Context()), []Claim{row("y", Update)})
		if yield, ok := errors.AsType[YieldError](err); !ok || yield.Claim != row("y", Update) {
			c.Fatalf("a yielding request gives %v", err)
		}
		c.expect("waits", small)
		large := c.lockCompact(a, row("y", Update))
		c.expect(problem.Deadlock, small)
		b.Release(c.Context())
		c.expect("granted", large)
	})
}

func TestCompactLocksAreLostWithTheLeader(t *testing.T) {
	t.Parallel()
	inCluster(t, func(c *cluster) {
		a := c.beginLarge(3)
		c.expect("granted", c.lockCompact(a, row("x", Update)))
		c.leader.Store(2)
		time.Sleep(2 * renewInterval)
		c.expect(problem.Serialization, c.lockCompact(a, row("y", Update)))
	})
}

func TestLockSetEqualsAList(t *testing.T) {
	t.Parallel()
	random, hashing := seed.Rand(t), maphash.MakeSeed()
	var s lockSet
	var model []grant
	pick := func() (Claim, uint64) {
		c := row(strconv.Itoa(random.IntN(300)), KeyShare+Mode(random.IntN(4)))
		return c, maphash.Comparable(hashing, c.Address)
	}
	for mark, step := 0, 0; step < 20_000; step++ {
		c, sum := pick()
		holds := slices.ContainsFunc(model, func(g grant) bool { return g.Address == c.Address && g.Mode.includes(c.Mode) })
		if s.holds(sum, c.Mode) != holds {
			t.Fatalf("step %d: holds(%v) is not %t", step, c, holds)
		}
		if mark += random.IntN(2); !holds {
			s.add(c, sum, mark)
			model = append(model, grant{Claim: c, mark: mark})
		}
		c, sum = pick()
		i := slices.IndexFunc(model, func(g grant) bool { return g.Address == c.Address && g.Mode.conflicts(c.Mode) })
		if mode, at, found := s.conflict(c, sum); found != (i >= 0) || found && (mode != model[i].Mode || at != model[i].mark) {
			t.Fatalf("step %d: %v conflicts with %v at %d (%t), want lock %d", step, c, mode, at, found, i)
		}
		if random.IntN(400) == 0 {
			mark = random.IntN(mark + 1)
			s.release(mark)
			model = slices.DeleteFunc(model, func(g grant) bool { return g.mark >= mark })
		}
	}
}

func TestCompactLocksHaveBoundedMemory(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	inCluster(t, func(c *cluster) {
		const count = maxExact * 3 / 2
		key := func(user string, n int) Claim { return row(fmt.Sprintf("%s %08d", user, n), Update) }
		load := func(o *Owner, user string) chan error {
			claims := make([]Claim, count)
			for i := range claims {
				claims[i] = key(user, 2*i)
			}
			return c.lockCompact(o, claims...)
		}
		ann, bob, other := c.beginLarge(1), c.beginLarge(1), c.begin(1)
		mark := ann.Mark()
		c.expect("granted", load(ann, "ann"))
		if n := ann.Memory(); n > 33<<20 {
			c.Errorf("the locks need %d bytes", n)
		}
		busy := func(claim func(n int) Claim) int {
			var claims []Claim
			for range 10_000 {
				claims = append(claims, claim(rand.IntN(count)))
			}
			if err := other.Try(c.Context(), claims...); err != nil {
				c.Fatal(err)
			}
			defer other.Release(c.Context())
			return len(slices.DeleteFunc(claims, other.Holds))
		}
		own, between := busy(func(n int) Claim { return key("ann", 2*n) }), busy(func(n int) Claim { return key("ann", 2*n+1) })
		if foreign := busy(func(n int) Claim { return key("cy", 2*n) }); own != 10_000 || between > 20 || foreign > 0 {
			c.Errorf("of 10,000 rows each, %d own ones are busy, %d between them, and %d of another user", own, between, foreign)
		}
		second := c.expect("waits", load(bob, "bob"))
		ann.ReleaseFrom(c.Context(), mark)
		c.expect("granted", second)
		if n := busy(func(n int) Claim { return key("ann", 2*n) }); n > 0 {
			c.Errorf("%d released rows are busy", n)
		}
	})
}
