package forward

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/log"
)

// slowPeers takes a tenth of dialTimeout for each dial, and counts the links that are open.
type slowPeers struct {
	Peers
	down        bool
	dials, open atomic.Int64
}

func (p *slowPeers) Dial(ctx context.Context, _ log.NodeID) (io.ReadWriteCloser, error) {
	if p.dials.Add(1); p.down {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(dialTimeout / 10)
	front, host := net.Pipe()
	p.open.Add(1)
	go func() {
		l := newLink(context.WithoutCancel(ctx), host)
		l.receive()
		l.close()
		p.open.Add(-1)
	}()
	return front, nil
}

// burst takes some links at once, and then gives them back.
func burst(ctx context.Context, p *pool, count int) error {
	links, errs := make([]*link, count), make([]error, count)
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { links[i], errs[i] = p.take(ctx, ctx, 2) })
	}
	all.Wait()
	for _, l := range links {
		if l != nil {
			p.give(2, l)
		}
	}
	return errors.Join(errs...)
}

func TestPoolKeepsTheLinksOfACrowdForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const crowd = 5 * restingLinks
		peers := new(slowPeers)
		p := &pool{peers: peers, nodes: map[log.NodeID]*nodeLinks{}}
		defer p.close()
		for range 5 {
			if err := burst(t.Context(), p, crowd); err != nil || peers.dials.Load() != crowd {
				t.Fatalf("%d dials for %d clients: %v", peers.dials.Load(), crowd, err)
			}
			time.Sleep(idleTime / 2)
		}
		time.Sleep(3 * idleTime)
		if open := peers.open.Load(); open != restingLinks {
			t.Errorf("%d links remain open", open)
		}
	})
}

func TestCrowdWaitsOnceForANodeThatIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, began := &pool{peers: &slowPeers{down: true}, nodes: map[log.NodeID]*nodeLinks{}}, time.Now()
		if err := burst(t.Context(), p, 1000); err == nil || time.Since(began) != dialTimeout || !p.hasFailed(2) {
			t.Errorf("the crowd has waited for %s, and failed: %t", time.Since(began), err != nil)
		}
	})
}
