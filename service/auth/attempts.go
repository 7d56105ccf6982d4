package auth

import (
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// attemptLimiter is a token bucket for each network. It is safe for concurrent use.
type attemptLimiter struct {
	clock  clock.Clock
	action string
	limit  int // attempts per period; 0 is no limit
	period time.Duration

	mu   sync.Mutex
	used *simplelru.LRU[string, count]
}

func newAttemptLimiter(c clock.Clock, action string, limit int, period time.Duration) *attemptLimiter {
	used, _ := simplelru.NewLRU[string, count](mostCounted, nil) // the size is valid
	return &attemptLimiter{clock: c, action: action, limit: limit, period: period, used: used}
}

// admit counts an attempt, or returns an error with the time until the next one is allowed.
func (l *attemptLimiter) admit(address string) error {
	if l.limit == 0 {
		return nil
	}
	network := remote.Network(address)
	l.mu.Lock()
	defer l.mu.Unlock()
	c, _ := l.used.Get(network)
	c.pause = l.period / time.Duration(l.limit)
	c = c.asOf(l.clock.Now())
	c.wrong++
	if over := c.wrong - float64(l.limit); over > 0 {
		return problem.New(problem.RateLimited, "too many %s attempts from this address", l.action).
			WithHint("try again later").RetryIn(time.Duration(over * float64(c.pause)))
	}
	l.used.Add(network, c)
	return nil
}
