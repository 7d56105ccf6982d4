package fetch

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// The session epochs of a full request. Any other epoch continues a session.
const (
	newSessionEpoch = 0
	noSessionEpoch  = -1
)

const (
	// sessionBytes is charged for each session beside its partitions, which limits their number.
	sessionBytes = 4 << 10
	// sessionIdle is how long an unused session is safe from eviction, as in Kafka.
	sessionIdle = 2 * time.Minute
	// sessionRefresh is how often a session examines its idle partitions too. This finds the changes
	// that append nothing: a new start offset, or rights that came from an expired token.
	sessionRefresh = 5 * time.Second
)

// fetchSession holds the partitions of a consumer between its requests (KIP-227). A request without
// a session gets one with the id 0, which ends with the request.
type fetchSession struct {
	// These belong to the request that has acquired the session.
	*fetchSet
	view      fetchView
	refreshed time.Time

	id   int32
	user sessionUser

	// These are guarded by sessionCache.mu.
	epoch   int32 // of the next request
	charged int   // bytes
	used    time.Time
	busy    bool // a request has acquired it
}

type sessionUser struct {
	name    string
	foreign bool
}

// fetchView is what the response for an idle partition depends on, apart from its log.
type fetchView struct {
	catalog     uint64 // topics and rights
	leaderEpoch int32
	isolation   int8
	placement   <-chan struct{} // see node.Serving.Changed
}

// refresh makes all partitions pending if their responses may have changed.
func (s *fetchSession) refresh(view fetchView, now time.Time) {
	if view != s.view || now.Sub(s.refreshed).Abs() >= sessionRefresh {
		s.view, s.refreshed = view, now
		s.markAll()
	}
}

// sessionCache are the sessions of a node. Any of them may be dropped at any time: its client then
// sends a full request. Safe for concurrent use.
type sessionCache struct {
	clock clock.Clock
	limit int // bytes

	mu     sync.Mutex
	byID   map[int32]*fetchSession
	byUser map[sessionUser]int // bytes
	bytes  int
	swept  time.Time // when idle sessions were last removed
}

func newFetchSessions(c clock.Clock, limit int) *sessionCache {
	return &sessionCache{clock: c, limit: limit, byID: map[int32]*fetchSession{}, byUser: map[sessionUser]int{}}
}

// isFull reports whether a request lists all its partitions.
func isFull(q *kmsg.FetchRequest) bool {
	return q.SessionEpoch == newSessionEpoch || q.SessionEpoch == noSessionEpoch
}

// acquire returns the session of a request with the request applied, or an error code. The caller
// must release the session.
func (c *sessionCache) acquire(caller identity.Caller, q *kmsg.FetchRequest) (*fetchSession, errcode.Code) {
	user := sessionUser{caller.Name, caller.Login.Foreign}
	if isFull(q) {
		s := &fetchSession{fetchSet: newFetchSet(), user: user, epoch: 1, busy: true}
		s.update(q)
		if q.SessionID != 0 || q.SessionEpoch == newSessionEpoch {
			c.replace(q, s)
		}
		return s, errcode.None
	}
	s, code := c.resume(user, q)
	if code != errcode.None {
		return nil, code
	}
	before := s.bytes
	s.update(q)
	if s.bytes != before && !c.resize(s) {
		c.release(s)
		if len(s.slots) > 0 {
			return nil, errcode.FetchSessionIDNotFound
		}
		return &fetchSession{fetchSet: newFetchSet()}, errcode.None
	}
	return s, errcode.None
}

// replace closes the session that a full request names, and keeps s if the client wants a new one
// and there is room.
func (c *sessionCache) replace(q *kmsg.FetchRequest, s *fetchSession) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byID[q.SessionID]; old != nil && old.user == s.user {
		c.removeLocked(old)
	}
	if q.SessionEpoch != newSessionEpoch {
		return
	}
	s.used = c.clock.Now()
	c.removeIdleLocked(s.used)
	if !c.makeRoomLocked(s) {
		return
	}
	for s.id == 0 || c.byID[s.id] != nil {
		s.id = rand.Int32()
	}
	c.byID[s.id] = s
	c.chargeLocked(s, sessionBytes+s.bytes)
}

// removeIdleLocked removes the idle sessions, at most once a second: a consumer that got no session asks
// again with each request.
func (c *sessionCache) removeIdleLocked(now time.Time) {
	if !clock.Elapsed(c.swept, now, time.Second) {
		return
	}
	c.swept = now
	for _, s := range c.byID {
		if !s.busy && now.Sub(s.used) > sessionIdle {
			c.removeLocked(s)
		}
	}
}

// resume finds the session of an incremental request. The sessions of other users do not exist.
func (c *sessionCache) resume(user sessionUser, q *kmsg.FetchRequest) (*fetchSession, errcode.Code) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.byID[q.SessionID]
	switch {
	case s == nil || s.user != user:
		return nil, errcode.FetchSessionIDNotFound
	case s.epoch != q.SessionEpoch || s.busy:
		return nil, errcode.InvalidFetchSessionEpoch
	}
	s.epoch, s.busy = s.epoch%math.MaxInt32+1, true
	return s, errcode.None
}

// resize charges a session anew. If it is empty or too large, resize drops it and returns false.
func (c *sessionCache) resize(s *fetchSession) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[s.id] != s {
		return false
	}
	if !c.makeRoomLocked(s) {
		c.removeLocked(s)
		return false
	}
	c.chargeLocked(s, sessionBytes+s.bytes)
	return true
}

// makeRoomLocked reports whether s is worth keeping and fits. To make it fit, it evicts sessions of
// users who have more than the user of s would have, so that no user can keep the others out.
func (c *sessionCache) makeRoomLocked(s *fetchSession) bool {
	if len(s.slots) == 0 {
		return false
	}
	need := sessionBytes + s.bytes - s.charged
	for c.bytes+need > c.limit {
		victim := c.victimLocked(c.byUser[s.user] + need)
		if victim == nil {
			return false
		}
		c.removeLocked(victim)
	}
	return true
}

// victimLocked returns the least recently used session of the users who have more than so many bytes, or nil.
func (c *sessionCache) victimLocked(bytes int) (victim *fetchSession) {
	if !slices.ContainsFunc(slices.Collect(maps.Values(c.byUser)), func(n int) bool { return n > bytes }) {
		return nil // there are far fewer users than sessions
	}
	for _, s := range c.byID {
		if c.byUser[s.user] > bytes && (victim == nil || s.used.Before(victim.used)) {
			victim = s
		}
	}
	return victim
}

func (c *sessionCache) chargeLocked(s *fetchSession, bytes int) {
	c.bytes += bytes - s.charged
	if c.byUser[s.user] += bytes - s.charged; c.byUser[s.user] == 0 {
		delete(c.byUser, s.user)
	}
	s.charged = bytes
}

func (c *sessionCache) removeLocked(s *fetchSession) {
	delete(c.byID, s.id)
	c.chargeLocked(s, 0)
	if !s.busy { // otherwise release closes it
		s.close()
	}
}

// release ends a request's use of a session.
func (c *sessionCache) release(s *fetchSession) {
	if s.id == 0 {
		s.close()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.busy, s.used = false, c.clock.Now()
	if c.byID[s.id] != s {
		s.close()
	}
}

// close drops all sessions.
func (c *sessionCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.byID {
		c.removeLocked(s)
	}
}
