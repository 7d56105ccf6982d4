package subscribe

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
)

// acquireResult returns the result of q, which all subscribers of q share. The caller must release
// it.
func (r *Registry) acquireResult(q *liveQuery) *sharedResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.results[q]
	if s == nil {
		s = newSharedResult(newLiveResult(r, q))
		r.mu.results[q] = s
	}
	if s.users++; s.users == 1 {
		r.mu.idle = slices.DeleteFunc(r.mu.idle, func(idle *sharedResult) bool { return idle == s })
	}
	return s
}

// releaseResult records that a subscriber no longer needs s. A result without subscribers is not
// updated, but its rows stay cached while memory is available, because a client that polls or
// reconnects returns soon.
func (r *Registry) releaseResult(s *sharedResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.users--; s.users > 0 {
		return
	}
	s.result.close()
	if r.mu.results[s.query] != s || !s.result.complete() || r.mu.closed {
		r.removeResultLocked(s)
		return
	}
	r.mu.idle = append(r.mu.idle, s)
	r.dropIdleResultsLocked(r.options.Materializer.Catalog())
}

// dropIdleResultsLocked evicts results without subscribers. It evicts those whose table is not in
// c, and the oldest ones while the total exceeds twice ResultBytes.
func (r *Registry) dropIdleResultsLocked(c *catalog.Catalog) {
	bytes := 0
	for i, s := range slices.Backward(r.mu.idle) {
		if bytes += s.result.output.Memory() + sharedResultBytes; bytes > 2*r.options.ResultBytes || c.TableByID(s.result.query.table.ID) == nil {
			r.removeResultLocked(s)
			r.mu.idle = slices.Delete(r.mu.idle, i, i+1)
		}
	}
}

// sharedResultBytes is the approximate size of a result in bytes, excluding its rows and groups.
const sharedResultBytes = 4096

// removeResult removes s, which has failed. Later subscribers of its query get a new result.
func (r *Registry) removeResult(s *sharedResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeResultLocked(s)
}

func (r *Registry) removeResultLocked(s *sharedResult) {
	if r.mu.results[s.query] == s {
		delete(r.mu.results, s.query)
	}
}
