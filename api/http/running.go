package http

import (
	"net/http"
	"sync"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
)

// runningRequests tracks the SQL requests with an idempotency key that are in progress on this
// node. A client that gets no response can look up its key to distinguish a slow statement from a
// dead connection. It is safe for concurrent use.
type runningRequests struct {
	scope func(c *identity.Caller, key, sql string) string // returns the scope of a key

	mu     sync.Mutex
	counts map[runningKey]int
}

type runningKey struct{ user, key, scope string }

func (r *runningRequests) keyOf(c echo.Context, key string) runningKey {
	caller, _ := identity.FromContext(c.Request().Context())
	return runningKey{caller.Name, key, r.scope(&caller, key, "")}
}

// track counts a request while next handles it.
func (r *runningRequests) track(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if key := c.Request().Header.Get("Idempotency-Key"); key != "" {
			k := r.keyOf(c, key)
			r.add(k, 1)
			defer r.add(k, -1)
		}
		return next(c)
	}
}

func (r *runningRequests) add(k runningKey, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = make(map[runningKey]int)
	}
	if r.counts[k] += n; r.counts[k] == 0 {
		delete(r.counts, k)
	}
}

// answer responds with whether the caller has a request with the given key in progress.
func (r *runningRequests) answer(c echo.Context) error {
	k := r.keyOf(c, c.QueryParam("key"))
	r.mu.Lock()
	running := r.counts[k] > 0
	r.mu.Unlock()
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	return c.JSON(http.StatusOK, wire.RunningReply{Running: running})
}
