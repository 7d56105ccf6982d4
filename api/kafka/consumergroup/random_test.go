package consumergroup

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// Consumers come, go, crash, dawdle and miss answers, and topics grow. No partition may ever be read
// by two of them, and once there is peace each is read by one.
func TestNobodyReadsTwice(t *testing.T) {
	suite.Long(t)
	r := seed.Rand(t)
	for range seed.Count(t, 300) {
		s := &street{hall: newHall(t, topics{"a": r.Int32N(8) + 1, "b": r.Int32N(8)}), r: r}
		for range 400 {
			s.step()
			s.check()
		}
		s.peace()
		if t.Failed() {
			return
		}
	}
}

type street struct {
	*hall
	r     *rand.Rand
	made  int
	alive []*consumer
}

func (s *street) step() {
	s.now = s.now.Add(time.Duration(s.r.IntN(500)) * time.Millisecond)
	n := s.r.IntN(100)
	switch {
	case len(s.alive) == 0 || n < 5 && len(s.alive) < 6:
		s.made++
		c := join(fmt.Sprintf("m%d", s.made), "a")
		if s.r.IntN(3) > 0 {
			c.topics = []string{"a", "b"}
		}
		if s.r.IntN(4) == 0 {
			c.assignor = Range
		}
		s.alive = append(s.alive, c)
	case n < 7:
		i := s.r.IntN(len(s.alive))
		if s.r.IntN(2) == 0 { // the others crash
			_, _ = s.g.Heartbeat(&Heartbeat{Member: s.alive[i].id, Epoch: leaving}, s.now) // it may never have joined
		}
		s.alive = append(s.alive[:i], s.alive[i+1:]...)
	case n < 8:
		s.topics["b"]++
		s.version++
	default:
		s.talk(s.alive[s.r.IntN(len(s.alive))], s.r.IntN(10) == 0)
	}
}

// talk has a consumer send a heartbeat; the answer may be lost.
func (s *street) talk(c *consumer, lost bool) {
	q := &Heartbeat{Member: c.id, Epoch: c.epoch, Version: s.version, Resolve: s.topics.resolve}
	if c.epoch == joining {
		c.owned, c.told = Partitions{}, Partitions{}
	}
	if len(c.told) < len(c.owned) && s.r.IntN(2) == 0 { // it has revoked
		c.owned = maps.Clone(c.told)
		q.Owned = c.owned
	}
	if c.full || c.epoch == joining {
		q.RebalanceTimeout, q.Topics, q.Assignor, q.Owned = time.Minute, c.topics, c.assignor, c.owned
	}
	a, err := s.g.Heartbeat(q, s.now)
	switch {
	case lost:
		c.full = true
	case err != nil:
		c.epoch, c.owned, c.told = joining, Partitions{}, Partitions{}
	default:
		c.full, c.epoch = false, a.Epoch
		if a.Assigned != nil {
			c.told = maps.Clone(a.Assigned)
			for p := range c.told {
				c.owned[p] = 0
			}
		}
	}
}

func (s *street) check() {
	s.t.Helper()
	readers := make(map[Partition]string)
	for _, c := range s.alive {
		if m := s.g.members[c.id]; m == nil || s.now.Sub(m.seen) > limits.Session || m.Revoking != nil && s.now.After(m.revokeBy) {
			continue // what it reads is read twice, as when any consumer hangs
		}
		for p := range c.owned {
			if readers[p] != "" {
				s.t.Fatalf("%s and %s both read %v", readers[p], c.id, p.Number)
			}
			readers[p] = c.id
		}
	}
}

// peace lets the consumers that are left talk until nothing changes, then looks at what they have.
func (s *street) peace() {
	s.t.Helper()
	s.now = s.now.Add(-time.Second)
	for range 70 { // as long as a session of one that has crashed
		for _, c := range s.alive {
			s.talk(c, false)
		}
		s.now = s.now.Add(time.Second)
	}
	want, got := 0, 0
	subscribed := make(map[string]bool)
	for _, c := range s.alive {
		got += len(c.owned)
		for _, t := range c.topics {
			subscribed[t] = true
		}
	}
	for t := range subscribed {
		want += int(s.topics[t])
	}
	s.check()
	if got != want {
		s.t.Errorf("%d of %d partitions are read by %v", got, want, s.alive)
	}
}

// Who wants the same topics has the same number of partitions, give or take one, and as few as
// possible move when somebody comes.
func TestUniformIsFairAndSticky(t *testing.T) {
	r := seed.Rand(t)
	for range 200 {
		h := newHall(t, topics{"a": r.Int32N(20) + 1, "b": r.Int32N(20) + 1, "c": r.Int32N(20) + 1})
		total := int(h.topics["a"] + h.topics["b"] + h.topics["c"])
		var all []*consumer
		for n := 1; n < 8; n++ {
			before := make(map[Partition]string)
			for _, c := range all {
				for p := range c.owned {
					before[p] = c.id
				}
			}
			all = append(all, join(strconv.Itoa(n), "a", "b", "c"))
			h.settle(all...)
			moved := 0
			for _, c := range all {
				if len(c.owned) < total/n || len(c.owned) > (total+n-1)/n {
					t.Fatalf("%s of %d has %d of %d partitions", c.id, n, len(c.owned), total)
				}
				for p := range c.owned {
					if before[p] != c.id {
						moved++
					}
				}
			}
			if n > 1 && moved > (total+n-1)/n {
				t.Fatalf("%d of %d partitions have moved to the %d. member", moved, total, n)
			}
		}
	}
}
