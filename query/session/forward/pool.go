package forward

import (
	"context"
	"io"
	"sync"
	"time"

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
	maxIdleLinks = 64 // to each node
	dialTimeout  = 2 * time.Second
)

// pool has the idle links to other nodes. It is safe for concurrent use.
type pool struct {
	peers Peers

	mu     sync.Mutex
	idle   map[log.NodeID][]*link
	failed map[log.NodeID]*time.Timer // the nodes that have recently not answered
	closed bool
}

// take returns a link that the caller must give back or close. The link ends with life.
func (p *pool) take(ctx, life context.Context, node log.NodeID) (*link, error) {
	for l := p.pop(node); l != nil; l = p.pop(node) {
		if !l.isSuspect() {
			return l, nil
		}
		l.close()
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

func (p *pool) pop(node log.NodeID) (l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if all := p.idle[node]; len(all) > 0 {
		l, p.idle[node] = all[len(all)-1], all[:len(all)-1]
	}
	return l
}

// give takes back a link whose host has no transaction.
func (p *pool) give(node log.NodeID, l *link) {
	p.mu.Lock()
	keeps := !p.closed && len(p.idle[node]) < maxIdleLinks
	if keeps {
		p.idle[node] = append(p.idle[node], l)
	}
	p.mu.Unlock()
	if !keeps {
		l.close()
	}
}

// noteFailure makes hasFailed hold for a while.
func (p *pool) noteFailure(node log.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed[node] != nil || p.closed {
		return
	}
	p.failed[node] = time.AfterFunc(dialTimeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.failed, node)
	})
}

// hasFailed reports whether optional work should avoid a node.
func (p *pool) hasFailed(node log.NodeID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed[node] != nil
}

func (p *pool) close() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closed = nil, true
	for _, timer := range p.failed {
		timer.Stop()
	}
	p.mu.Unlock()
	for _, all := range idle {
		for _, l := range all {
			l.close()
		}
	}
}
