package forward

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// Peers connects the nodes of a cluster. Only members can open a stream, because a host trusts the
// identity of the caller.
type Peers interface {
	// Dial opens a stream to a node. It outlasts ctx.
	Dial(ctx context.Context, node log.NodeID) (io.ReadWriteCloser, error)
	// Accept calls serve for each stream that another node opens.
	Accept(serve func(io.ReadWriteCloser))
}

const (
	// A node keeps restingLinks idle links to each other one, and further ones for at least idleTime.
	restingLinks = 64
	idleTime     = 10 * time.Second

	maxDials    = 16 // to each node at once, so that a burst does not exceed dialTimeout
	dialTimeout = 2 * time.Second
)

// pool has the idle links to other nodes. It is safe for concurrent use.
type pool struct {
	peers Peers

	mu     sync.Mutex
	nodes  map[log.NodeID]*nodeLinks
	closed bool
}

// nodeLinks is the part of a pool for one node.
type nodeLinks struct {
	dials  chan struct{} // has a token for each dial
	idle   []*link       // the most recently used last
	unused int           // the first links of idle, which have not been taken since trim was set
	trim   *time.Timer   // nil unless there were more than restingLinks
	failed time.Time     // when the node last did not answer
}

var errDialFailed = errors.New("forward: the node has just refused another link")

// of returns the links to a node. The caller holds mu.
func (p *pool) of(node log.NodeID) *nodeLinks {
	if p.nodes[node] == nil {
		p.nodes[node] = &nodeLinks{dials: make(chan struct{}, maxDials)}
	}
	return p.nodes[node]
}

// take returns a link that the caller must give back or close. The link ends with life.
func (p *pool) take(ctx, life context.Context, node log.NodeID) (*link, error) {
	if l := p.reuse(node); l != nil {
		return l, nil
	}
	p.mu.Lock()
	n := p.of(node)
	failed := n.failed
	p.mu.Unlock()
	select {
	case n.dials <- struct{}{}:
		defer func() { <-n.dials }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if l := p.reuse(node); l != nil {
		return l, nil
	}
	if p.lastFailure(node).After(failed) {
		return nil, errDialFailed
	}
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := p.peers.Dial(dialing, node)
	if err == nil {
		return newLink(life, conn), nil
	}
	if ctx.Err() == nil {
		p.noteFailure(node)
	}
	return nil, err
}

// reuse returns an idle link that works, or nil.
func (p *pool) reuse(node log.NodeID) *link {
	for l := p.pop(node); l != nil; l = p.pop(node) {
		if !l.isSuspect() {
			return l
		}
		l.close()
	}
	return nil
}

func (p *pool) pop(node log.NodeID) (l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.of(node); len(n.idle) > 0 {
		last := len(n.idle) - 1
		l = n.idle[last]
		n.idle, n.unused = slices.Delete(n.idle, last, last+1), min(n.unused, last)
	}
	return l
}

// give takes back a link whose host has no transaction.
func (p *pool) give(node log.NodeID, l *link) {
	p.mu.Lock()
	n, closed := p.of(node), p.closed
	if !closed {
		n.idle = append(n.idle, l)
		p.scheduleTrim(n)
	}
	p.mu.Unlock()
	if closed {
		l.close()
	}
}

// scheduleTrim arranges that the surplus links to a node are closed if they stay idle. The caller holds mu.
func (p *pool) scheduleTrim(n *nodeLinks) {
	if n.trim != nil || len(n.idle) <= restingLinks {
		return
	}
	n.unused = len(n.idle)
	n.trim = time.AfterFunc(idleTime, func() {
		p.mu.Lock()
		count := max(0, min(n.unused, len(n.idle)-restingLinks))
		surplus := slices.Clone(n.idle[:count])
		n.idle, n.trim = slices.Delete(n.idle, 0, count), nil
		p.scheduleTrim(n)
		p.mu.Unlock()
		closeAll(surplus)
	})
}

// noteFailure makes hasFailed hold for a while.
func (p *pool) noteFailure(node log.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.of(node).failed = clock.System{}.Now()
}

func (p *pool) lastFailure(node log.NodeID) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of(node).failed
}

// hasFailed reports whether optional work should avoid a node.
func (p *pool) hasFailed(node log.NodeID) bool { return time.Since(p.lastFailure(node)) < dialTimeout }

func (p *pool) close() {
	var idle []*link
	p.mu.Lock()
	p.closed = true
	for _, n := range p.nodes {
		idle, n.idle = append(idle, n.idle...), nil
		if n.trim != nil {
			n.trim.Stop()
		}
	}
	p.mu.Unlock()
	closeAll(idle)
}

func closeAll(links []*link) {
	for _, l := range links {
		l.close()
	}
}
