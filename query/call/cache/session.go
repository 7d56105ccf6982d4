package cache

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"kalamlog.dev/kalam/materializer/catalog"
)

// Sessions holds the sessions of all clients. A session remembers registrations, the tables that
// its statements have named. Lock order: Sessions.mu before Session.mu.
type Sessions struct {
	Counts Counts // of registrations

	perSession int
	ttl        int64 // microseconds

	mu   sync.Mutex
	open map[*Session]struct{}
	last int64 // id that was given
}

// NewSessions returns an empty Sessions. Each of its sessions remembers up to perSession tables,
// and forgets a table that it has not used for longer than ttl.
func NewSessions(perSession int, ttl time.Duration) *Sessions {
	return &Sessions{perSession: perSession, ttl: ttl.Microseconds(), open: map[*Session]struct{}{}}
}

// Session is what the engine remembers from one statement of a client to the next. A connection is
// a session. It is safe for concurrent use, and nil is a session that remembers nothing.
type Session struct {
	all   *Sessions
	id    int64 // from 1, in the order of their beginning
	since int64 // microseconds

	mu            sync.Mutex
	user          string                                       // who sent the last statements
	statements    int64                                        // that were sent
	used          int64                                        // microseconds: when the last were
	registrations simplelru.LRUCache[tableName, *registration] // nil before the first and after Close
	// version that the registrations were last compared with
	catalog uint64
	closed  bool
}

type tableName struct{ namespace, name string }

type registration struct {
	table *catalog.Table
	used  int64 // microseconds
}

// Open begins a session. Close it when the client has gone. Times are in microseconds.
func (a *Sessions) Open(now int64) *Session {
	s := &Session{all: a, since: now}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last++
	s.id = a.last
	a.open[s] = struct{}{}
	return s
}

// Close forgets the session. It is idempotent; statements that still come remember nothing.
func (s *Session) Close() {
	s.all.mu.Lock()
	delete(s.all.open, s)
	s.all.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.registrations, s.closed = nil, true
}

// Sent records that a user has sent statements at the time now.
func (s *Session) Sent(user string, statements int, now int64) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.user, s.used = user, now
	s.statements += int64(statements)
}

// Tables finds the tables and views of a catalog by name. It asks the session's registrations
// first.
type Tables struct {
	session *Session
	catalog *catalog.Catalog
	now     int64
}

// Tables returns the tables of a catalog, as the session remembers them.
func (s *Session) Tables(c *catalog.Catalog, now int64) Tables { return Tables{s, c, now} }

// StoredView finds a view in the catalog, nil if there is none.
func (t Tables) StoredView(namespace, name string) *catalog.StoredView {
	return t.catalog.StoredView(namespace, name)
}

// Table resolves a name by the session's registration, which it makes or renews.
func (t Tables) Table(namespace, name string) (*catalog.Table, error) {
	s := t.session
	if s == nil {
		return t.catalog.Table(namespace, name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(t.catalog, t.now)
	key := tableName{namespace, name}
	if s.registrations != nil {
		if reg, ok := s.registrations.Get(key); ok {
			s.all.Counts.Hits.Add(1)
			reg.used = t.now
			return reg.table, nil
		}
	}
	s.all.Counts.Misses.Add(1)
	found, err := t.catalog.Table(namespace, name)
	if err == nil {
		s.register(key, &registration{table: found, used: t.now})
	}
	return found, err
}

func (s *Session) register(key tableName, r *registration) {
	if s.closed {
		return
	}
	if s.registrations == nil {
		// fails for sizes below 1 only
		s.registrations, _ = simplelru.NewLRU[tableName, *registration](s.all.perSession, nil)
	}
	if s.registrations.Add(key, r) {
		s.all.Counts.Full.Add(1)
	}
}

// refresh drops the registrations that were idle for too long and, if the catalog has moved, those
// of tables that are not as they were. The caller holds mu.
func (s *Session) refresh(c *catalog.Catalog, now int64) {
	if s.registrations == nil {
		return
	}
	for {
		key, oldest, ok := s.registrations.GetOldest() // used last of all, as every use renews
		if !ok || now-oldest.used <= s.all.ttl {
			break
		}
		s.registrations.Remove(key)
		s.all.Counts.Idle.Add(1)
	}
	if s.catalog == c.Version() {
		return
	}
	s.catalog = c.Version()
	for _, key := range s.registrations.Keys() {
		if reg, ok := s.registrations.Peek(key); ok && c.TableByID(reg.table.ID) != reg.table {
			s.registrations.Remove(key)
			s.all.Counts.Schema.Add(1)
		}
	}
}

// Len refreshes all sessions and counts their registrations.
func (a *Sessions) Len(c *catalog.Catalog, now int64) (n int) {
	a.each(func(s *Session) {
		if s.refresh(c, now); s.registrations != nil {
			n += s.registrations.Len()
		}
	})
	return n
}

// Clear drops the registrations of all sessions.
func (a *Sessions) Clear() {
	a.each(func(s *Session) {
		if s.registrations != nil {
			a.Counts.Cleared.Add(int64(s.registrations.Len()))
			s.registrations = nil
		}
	})
}

// Info describes a session. Times are in microseconds.
type Info struct {
	ID, Since  int64
	User       string // who sent the last statements
	Statements int64  // 0: none yet, and no user
	Used       int64
}

// All describes the sessions in the order of their beginning.
func (a *Sessions) All() []Info {
	var all []Info
	a.each(func(s *Session) { all = append(all, Info{s.id, s.since, s.user, s.statements, s.used}) })
	slices.SortFunc(all, func(x, y Info) int { return cmp.Compare(x.ID, y.ID) })
	return all
}

func (a *Sessions) each(f func(*Session)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for s := range a.open {
		s.mu.Lock()
		f(s)
		s.mu.Unlock()
	}
}
