package server

import (
	"log/slog"
	"net"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
)

// connectionPool divides a number of connections among listeners. Each listener has a reserve, and
// can use whatever the others neither use nor have reserved. It is safe for concurrent use after the
// last call of add.
type connectionPool struct {
	size      int
	logger    *slog.Logger
	refused   *prometheus.CounterVec
	listeners []*limitedListener

	// mu is held while a listener's connections are changed.
	mu sync.Mutex
}

// connectionShare is a listener's part of a connectionPool.
type connectionShare struct {
	reserved int // connections that other listeners cannot take
	most     int // the limit regardless of the pool, or 0 for none

	// spare connections are accepted in addition to those that are served, to send errors and to answer
	// health checks. Other listeners cannot take them either.
	spare int
}

func newConnectionPool(size int, logger *slog.Logger, r prometheus.Registerer) *connectionPool {
	refused := metric.New(r, "kalam_").Counters("connections_refused_total", "Connections closed because their listener was full.", "listener")
	return &connectionPool{size: size, logger: logger, refused: refused}
}

// add returns l with its share of the pool. name is its setting.
func (p *connectionPool) add(name string, l net.Listener, share connectionShare) *limitedListener {
	limited := &limitedListener{
		Listener: l, pool: p, share: share, logger: p.logger.With("listener", name), refused: p.refused.WithLabelValues(name),
		closed: make(chan struct{}),
	}
	p.listeners = append(p.listeners, limited)
	return limited
}

// capacity returns how many connections l may have, given those of the other listeners.
func (p *connectionPool) capacity(l *limitedListener) int {
	left := p.size
	for _, other := range p.listeners {
		if other != l {
			left -= max(other.count()+other.share.spare, other.share.reserved)
		}
	}
	if l.share.most > 0 {
		left = min(left, l.share.most)
	}
	return max(left, l.share.reserved, 1)
}

// oldestSilent returns the oldest connection that has sent nothing and takes capacity from l, or nil.
func (p *connectionPool) oldestSilent(l *limitedListener) (oldest *limitedConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	atOwnLimit := l.share.most > 0 && l.count() >= l.share.most
	for _, other := range p.listeners {
		first := other.silent.Front()
		if first == nil || other != l && (atOwnLimit || other.count() <= other.share.reserved) {
			continue
		}
		if c, _ := first.Value.(*limitedConn); oldest == nil || c.admitted.Before(oldest.admitted) {
			oldest = c
		}
	}
	return oldest
}
