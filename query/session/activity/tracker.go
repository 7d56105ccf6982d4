package activity

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

const shards = 16

// Tracker holds the running statements and the totals. It is safe for concurrent use.
type Tracker struct {
	Clock  clock.Clock
	Logger *slog.Logger
	// Slow is the duration from which a statement is logged; 0: none is.
	Slow time.Duration

	logged  atomic.Int64
	running [shards]runningShard
	totals  [shards]totalsShard
}

// Logged returns the number of statements that were logged as slow.
func (t *Tracker) Logged() int64 { return t.logged.Load() }

// Owner identifies a user. A later user with the same name is another owner.
type Owner struct {
	Name    string
	foreign bool
	since   int64
}

// OwnerOf returns the owner of a caller's statements.
func OwnerOf(c *identity.Caller) Owner { return Owner{c.Name, c.Login.Foreign, c.Login.Since} }

// Allows reports whether a caller may see and cancel the statements of o. Anonymous callers share one
// name, and a limited token must not reach beyond its scope.
func (o Owner) Allows(c *identity.Caller) bool {
	return c.Admin || o == OwnerOf(c) && c.Name != rights.Anonymous && c.Login.Scope == nil
}

type runningShard struct {
	sync.Mutex
	requests []*Request
}

// Running describes a running statement.
type Running struct {
	Client
	// ID is random, so that it is unlikely to name a statement of another node. It has at most 53 bits.
	ID      int64
	Started time.Time
	Piece   *parse.Piece
	Step    call.Step
}

// Text returns the beginning of the statement. It omits the values of those that can contain secrets.
func (r Running) Text() string {
	if !slices.Contains([]string{"select", "from", "with", "insert", "update", "delete", "merge"}, r.Piece.FirstWord()) {
		return r.Piece.Shape()
	}
	text := r.Piece.Original()
	return strings.ToValidUTF8(text[:min(len(text), parse.MaxShapeBytes)], "")
}

// each calls f for every request, with its shard locked.
func (t *Tracker) each(f func(*Request)) {
	for i := range t.running {
		s := &t.running[i]
		s.Lock()
		for _, r := range s.requests {
			f(r)
		}
		s.Unlock()
	}
}

// Running returns the statements that a caller may see, oldest first.
func (t *Tracker) Running(c *identity.Caller) (all []Running) {
	t.each(func(r *Request) {
		if r.running.Owner.Allows(c) {
			all = append(all, r.running)
			all[len(all)-1].Step = r.Progress.Step()
		}
	})
	slices.SortFunc(all, func(a, b Running) int { return a.Started.Compare(b.Started) })
	return all
}

// Kill cancels the request of a statement that the caller may see, and reports whether one matches.
// It does not wait for the statement to end.
func (t *Tracker) Kill(c *identity.Caller, matches func(Running) bool) (found bool) {
	t.each(func(r *Request) {
		if r.running.Owner.Allows(c) && matches(r.running) {
			found, r.killed = true, true
			r.cancel()
		}
	})
	return found
}
