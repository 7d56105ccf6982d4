package log

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Deferral runs the barriers of a transaction in the background, on the node that leads their groups.
// Its statements continue as soon as the node has applied all that it has announced as committed. That
// state was the newest if the barrier then passes in the same term.
//
// The zero value is ready. Close must follow its use. It is safe for concurrent use.
type Deferral struct {
	mu      sync.Mutex
	last    *CatchUp // the last result of Defer
	pending []*deferredBarrier
	closed  bool
}

type deferredBarrier struct {
	cancel context.CancelFunc
	ended  chan struct{}
	err    error // set before ended is closed
}

func (b *deferredBarrier) hasPassed() bool {
	select {
	case <-b.ended:
		return b.err == nil
	default:
		return false
	}
}

// ErrUnconfirmed reports that a statement may have missed acknowledged writes. Its results and effects
// must be discarded.
var ErrUnconfirmed = errors.New("log: the leadership of this node was not confirmed")

// Defer returns c, which may be nil, with a Wait that may leave the barrier to d. Confirm must precede
// whatever discloses or commits the work that follows it.
func (d *Deferral) Defer(c *CatchUp) *CatchUp {
	if c == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last == nil || d.last.sharedBarrier != c.sharedBarrier {
		d.last = &CatchUp{sharedBarrier: c.sharedBarrier, deferral: d}
	}
	return d.last
}

// begin starts the barrier of some groups for c, and reports false if it cannot be deferred. d may be nil.
func (d *Deferral) begin(ctx context.Context, c *CatchUp, groups GroupSet) bool {
	if d == nil {
		return false
	}
	terms, ok := c.anticipate(ctx, groups)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !ok || d.closed {
		return false
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	b := &deferredBarrier{cancel: cancel, ended: make(chan struct{})}
	d.pending = append(slices.DeleteFunc(d.pending, (*deferredBarrier).hasPassed), b)
	go func() {
		defer close(b.ended)
		defer cancel()
		b.err = c.confirmTerms(ctx, groups, terms)
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deferred |= groups
	return true
}

// Confirm waits for the barriers that have been deferred. After ErrUnconfirmed, all later calls fail too.
func (d *Deferral) Confirm(ctx context.Context) error {
	d.mu.Lock()
	pending := slices.Clone(d.pending)
	d.mu.Unlock()
	for _, b := range pending {
		select {
		case <-b.ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if b.err != nil {
			return b.err
		}
	}
	return nil
}

// Close cancels the barriers that are still running, and waits for them. It is idempotent.
func (d *Deferral) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	for _, b := range d.pending {
		b.cancel()
		<-b.ended
	}
}

// Anticipate reports whether this node believes that it leads the groups of c, and has applied what Wait
// would wait for in that case. It asks no other node, so a deposed leader can be wrong.
func (c *CatchUp) Anticipate(ctx context.Context) bool {
	groups, _ := c.missing()
	if groups == 0 {
		return false
	}
	_, ok := c.anticipate(ctx, groups)
	now, _ := c.missing() // the catalog may have changed
	return ok && now == groups
}

// anticipate is group.awaitAnnounced for some groups and their fences. It gives up after a tick, because
// a barrier is not much slower then.
func (c *sharedBarrier) anticipate(ctx context.Context, groups GroupSet) (terms []uint64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, c.log.options.RTT)
	defer cancel()
	for id := range groups.All() {
		term, ok := c.log.groups().get(id).awaitAnnounced(ctx)
		if !ok {
			return nil, false
		}
		terms = append(terms, term)
	}
	return terms, groups != 0 && freshness{c.log}.awaitFences(ctx, groups) == nil
}

// confirmTerms passes the barrier of some groups, and checks that they still have the terms of anticipate.
func (c *sharedBarrier) confirmTerms(ctx context.Context, groups GroupSet, terms []uint64) error {
	if err := c.pass(ctx, groups); err != nil {
		return fmt.Errorf("%w: %s", ErrUnconfirmed, err.Error())
	}
	for i, id := range slices.Collect(groups.All()) {
		if c.log.groups().get(id).reigns.now().term != terms[i] || !c.log.Placement().Served().Has(id) {
			return fmt.Errorf("%w: group %d has elected another leader", ErrUnconfirmed, id)
		}
	}
	return nil
}
