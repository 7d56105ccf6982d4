// Package shared maintains the results of queries with aggregates or ORDER BY, each once for all of its
// subscribers. A result is a sequence of versions, and a Reader sends one subscriber the differences
// between them. Only liveResult knows how a version is computed.
package shared

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/watch"
)

// Options configures Results. Only Memory may be zero.
type Options struct {
	Log          *changelog.Log
	Materializer *materializer.Materializer
	Logger       *slog.Logger
	Scanner      *scan.Scanner
	Watches      *watch.Hub
	Memory       *admission.MemoryBudget
	BufferBytes  int                  // memory limit of one subscriber
	ResultBytes  int                  // memory limit of one result
	Progress     func() time.Duration // interval of Progress events
}

// Results holds the results of a node. It is safe for concurrent use.
type Results struct {
	options Options
	pinning sync.RWMutex // see AtEnd

	mu struct {
		sync.Mutex
		results map[*compiled.Query]*sharedResult
		idle    []*sharedResult // results without subscribers, oldest first
	}
}

// New returns an empty Results.
func New(o Options) *Results {
	r := &Results{options: o}
	r.mu.results = make(map[*compiled.Query]*sharedResult)
	return r
}

// Len returns the number of all results, and of those without subscribers.
func (r *Results) Len() (all, idle int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.mu.results), len(r.mu.idle)
}

// AtEnd calls pin with the end of the log. No result passes that position until pin returns.
func (r *Results) AtEnd(pin func(log.Position)) {
	r.pinning.Lock()
	defer r.pinning.Unlock()
	pin(r.options.Log.Position())
}

// FollowCatalog evicts the idle results of dropped tables.
func (r *Results) FollowCatalog(c *catalog.Catalog) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.evictLocked(c)
}

// acquire returns the result of q, which all subscribers of q share. Its memory is charged to
// the client of the first one. The caller must release it.
func (r *Results) acquire(client context.Context, q *compiled.Query) *sharedResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.results[q]
	if s != nil && s.users == 0 {
		r.mu.idle = slices.DeleteFunc(r.mu.idle, func(idle *sharedResult) bool { return idle == s })
		s.result.memory = r.options.Memory.NewAccount(client)
		if s.result.reserveMemory() != nil {
			s = nil // its build is refused, unless there is room by then
		} else {
			s.result.memory.Establish()
		}
	}
	if s == nil {
		s = newSharedResult(newLiveResult(&r.options, q), &r.pinning)
		s.result.memory = r.options.Memory.NewAccount(client)
		r.mu.results[q] = s
	}
	s.users++
	return s
}

// release records that a subscriber no longer needs s. A result without subscribers is not
// updated, but its rows stay cached while memory is available, because a client that polls or
// reconnects returns soon.
func (r *Results) release(s *sharedResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.users--; s.users > 0 {
		return
	}
	s.result.close()
	s.result.memory.Close()
	if r.mu.results[s.query] != s || !s.result.complete() {
		r.removeLocked(s)
		return
	}
	r.mu.idle = append(r.mu.idle, s)
	r.evictLocked(r.options.Materializer.Catalog())
}

// evictLocked evicts results without subscribers. It evicts those whose table is not in
// c, and the oldest ones while the total exceeds twice ResultBytes.
func (r *Results) evictLocked(c *catalog.Catalog) {
	bytes := 0
	for i, s := range slices.Backward(r.mu.idle) {
		if bytes += s.result.output.Memory() + sharedResultBytes; bytes > 2*r.options.ResultBytes || c.TableByID(s.result.query.Table.ID) == nil {
			r.removeLocked(s)
			r.mu.idle = slices.Delete(r.mu.idle, i, i+1)
		}
	}
}

// sharedResultBytes is the approximate size of a result in bytes, excluding its rows and groups.
const sharedResultBytes = 4096

// remove removes s, which has failed. Later subscribers of its query get a new result.
func (r *Results) remove(s *sharedResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeLocked(s)
}

func (r *Results) removeLocked(s *sharedResult) {
	if r.mu.results[s.query] == s {
		delete(r.mu.results, s.query)
	}
}
