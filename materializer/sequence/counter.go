package sequence

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// counter is the leader's state of one catalog.Counter.
type counter struct {
	o *Options

	mu         sync.Mutex // held while the row is written
	loaded     bool
	leader     log.Leader // when it was loaded
	version    int64      // of the row, or mutation.AnyVersion if there is none
	rules      catalog.Counter
	at         Position
	next, left int64 // the reserved values
	block      int64 // the size of the latest reservation
	reserved   time.Time
}

// A block doubles when its predecessor lasted less than a second. It is limited to 1/rangeShare of the
// sequence's range, because a crash loses it.
const (
	minBlock   = 32
	maxBlock   = 1 << 16
	rangeShare = 1024
)

// takeReserved returns the next value if that requires no write.
func (c *counter) takeReserved(leader log.Leader, rules *catalog.Counter) (int64, bool) {
	if !c.mu.TryLock() {
		return 0, false
	}
	defer c.mu.Unlock()
	if c.left == 0 || c.leader != leader || c.rules != *rules {
		return 0, false
	}
	return c.take(1).Value, true
}

func (c *counter) take(most int64) Reply {
	r := Reply{Position{Value: c.next}, min(most, c.left)}
	c.next, c.left = c.next+r.Count*c.rules.Increment, c.left-r.Count
	c.at = Position{c.next - c.rules.Increment, true}
	return r
}

func (c *counter) serve(ctx context.Context, leader log.Leader, r *Request) (Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rules != r.Counter {
		c.rules, c.left = r.Counter, 0
	}
	if !c.loaded || c.leader != leader {
		err := c.load(ctx)
		if c.loaded, c.leader, c.left = err == nil, leader, 0; err != nil {
			return Reply{}, errNoLeader.Because(err)
		}
	}
	switch {
	case r.Set != nil:
		c.at = *r.Set
		return Reply{}, c.store(ctx, c.at)
	case r.Take <= 0:
		return Reply{Position: c.at}, nil
	case c.left == 0:
		if err := c.reserve(ctx, r.Name); err != nil {
			return Reply{}, err
		}
	}
	return c.take(r.Take), nil
}

func (c *counter) reserve(ctx context.Context, name string) error {
	next, ok := following(&c.rules, c.at)
	if !ok {
		return problem.New(problem.SequenceLimit, "sequence %s has reached the end of its range, from %d to %d", name, c.rules.Min, c.rules.Max)
	}
	now := c.o.Clock.Now()
	if c.block = min(2*c.block, maxBlock); now.Sub(c.reserved) > time.Second {
		c.block = minBlock
	}
	whole := max(stepsLeft(&c.rules, c.rules.Min), stepsLeft(&c.rules, c.rules.Max))
	more := int64(min(uint64(c.block-1), stepsLeft(&c.rules, next), whole/rangeShare))
	if err := c.store(ctx, Position{next + more*c.rules.Increment, true}); err != nil {
		return err
	}
	c.next, c.left, c.reserved = next, more+1, now
	return nil
}

// following returns the value after p, if there is one.
func following(c *catalog.Counter, p Position) (int64, bool) {
	switch within := p.Value >= c.Min && p.Value <= c.Max; {
	case within && !p.Called:
		return p.Value, true
	case within && stepsLeft(c, p.Value) > 0:
		return p.Value + c.Increment, true
	case c.Increment > 0:
		return c.Min, c.Cycle
	}
	return c.Max, c.Cycle
}

// stepsLeft returns the number of values between v and the end of the range. The differences are exact
// as unsigned numbers.
func stepsLeft(c *catalog.Counter, v int64) uint64 {
	if c.Increment > 0 {
		return uint64(c.Max-v) / uint64(c.Increment)
	}
	return uint64(v-c.Min) / uint64(-c.Increment)
}

func (c *counter) load(ctx context.Context) error {
	if _, err := c.o.Log.BarrierOf(ctx, log.GroupSet(0).With(c.rules.Group())); err != nil {
		return err
	}
	t := c.o.Materializer.Catalog().TableByID(catalog.SystemSequenceCounters)
	m, err := t.KeyMutation(mutation.Check, []datum.Value{datum.TextOf(c.rules.ID)})
	if err != nil {
		return err
	}
	r, _, err := c.o.Materializer.Row(t, m.Partition.ID, m.Key)
	if problem.Is(err, problem.KeyNotFound) {
		c.at, c.version = Position{Value: c.rules.First}, mutation.AnyVersion
		return nil
	}
	if err == nil {
		c.at, c.version = Position{r.Row.Column(1).Int(), r.Row.Column(2).Bool()}, int64(r.Version)
	}
	return err
}

// store ends the reservation and writes p, provided that no other node has written the row.
func (c *counter) store(ctx context.Context, p Position) error {
	c.loaded, c.left = false, 0
	m, err := c.o.Materializer.Catalog().TableByID(catalog.SystemSequenceCounters).RowMutation(mutation.Upsert, []datum.Value{
		datum.TextOf(c.rules.ID), datum.IntOf(datum.BigInt, p.Value), datum.BoolOf(p.Called), datum.IntOf(datum.TimestampTZ, clock.Micros(c.o.Clock)),
	})
	if err != nil {
		return err
	}
	if m.Version = c.version; m.Version == mutation.AnyVersion {
		m.Op = mutation.Insert
	}
	receipt, err := c.o.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{m}})
	if problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey) {
		return errNoLeader
	}
	if err == nil {
		c.loaded, c.version = true, int64(receipt.Applied[0].Offset)
	}
	return err
}

func (c *counter) release(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left > 0 {
		_ = c.store(ctx, c.at) // a failure leaves a gap
	}
}
