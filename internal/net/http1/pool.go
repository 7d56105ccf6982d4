package http1

import (
	"sync"
	"time"
)

// pool has the connections of a transport. Its methods are safe for concurrent use.
type pool struct {
	most     int           // connections, idle or not
	patience time.Duration // idle connections are closed after between half of it and all of it

	mu struct {
		sync.Mutex
		open    int     // connections, idle or not
		idle    []*conn // the one used last is the last
		closing bool    // none is kept until there is a new request
		sweeper *time.Timer
	}
}

// take returns an idle connection, or nil if there is none. It closes those that the server has
// closed.
func (p *pool) take() *conn {
	for {
		c := p.pop()
		if c == nil || isQuiet(c.socket) {
			return c
		}
		p.drop(c)
	}
}

func (p *pool) pop() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.closing = false
	last := len(p.mu.idle) - 1
	if last < 0 {
		return nil
	}
	c := p.mu.idle[last]
	p.mu.idle[last], p.mu.idle = nil, p.mu.idle[:last]
	c.reused, c.unused = true, false
	return c
}

// reserve reports whether the caller may open a connection.
func (p *pool) reserve() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.open >= p.most {
		return false
	}
	p.mu.open++
	return true
}

// release takes back what reserve has given.
func (p *pool) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.open--
}

// drop closes a connection.
func (p *pool) drop(c *conn) {
	_ = c.Close()
	p.release()
}

// keep keeps a connection for later requests.
func (p *pool) keep(c *conn) {
	if c.in.Buffered() > 0 || !p.push(c) { // nobody has asked for more
		p.drop(c)
	}
}

func (p *pool) push(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closing {
		return false
	}
	p.mu.idle = append(p.mu.idle, c)
	if p.mu.sweeper == nil {
		p.mu.sweeper = time.AfterFunc(p.patience/2, p.sweep)
	}
	return true
}

// sweep closes the connections that were idle at the last sweep already, and those that the server has
// closed. It runs as long as there are idle ones.
func (p *pool) sweep() {
	for _, c := range p.stale() {
		p.drop(c)
	}
}

func (p *pool) stale() []*conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	var stale, idle []*conn
	for _, c := range p.mu.idle {
		if c.unused || !isQuiet(c.socket) {
			stale = append(stale, c)
			continue
		}
		c.unused = true
		idle = append(idle, c)
	}
	if p.mu.idle = idle; len(idle) > 0 {
		p.mu.sweeper.Reset(p.patience / 2)
	} else {
		p.mu.sweeper = nil
	}
	return stale
}

// close closes the idle connections, and those in use when their requests are done.
func (p *pool) close() {
	p.mu.Lock()
	idle := p.mu.idle
	p.mu.idle, p.mu.closing = nil, true
	if p.mu.sweeper != nil {
		p.mu.sweeper.Stop()
		p.mu.sweeper = nil
	}
	p.mu.Unlock()
	for _, c := range idle {
		p.drop(c)
	}
}
