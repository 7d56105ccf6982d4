package session

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/session/setting"
)

// Status tells whether a Session is in a transaction.
type Status int32

// The values of Status. A Failed transaction accepts only ROLLBACK, ROLLBACK TO and COMMIT.
const (
	Idle Status = iota
	InTransaction
	Failed
)

// Session runs the requests of one client, which share settings and transactions. It is safe for
// concurrent use, and runs one request at a time.
type Session struct {
	backend
	manager *Manager
	status  atomic.Int32
	locking atomic.Bool

	mu       sync.Mutex // held during a request
	block    Block
	requests int
	idle     *time.Timer
	closed   bool
	watching bool // see watchAdvisory

	rows          func(relation string) []map[string]string
	dropTemporary func()
}

// Of returns the session to which local belongs, or nil.
func Of(local *call.Local) *Session {
	s, _ := local.Session.(*Session)
	return s
}

// Configure sets a start-up parameter, to which RESET returns. It must precede Do.
func (s *Session) Configure(name, value string) error {
	defer s.Publish()
	return s.block.local.Settings.Configure(name, value, s.manager.SettingContext(&call.Call{Caller: s.caller, Postgres: true}))
}

// SetRows sets the source of the relations that describe the connection, as for
// pgcatalog.View.SessionRows. It must precede Do.
func (s *Session) SetRows(rows func(relation string) []map[string]string) { s.rows = rows }

// Rows returns the rows of a relation from the source of SetRows, if there is one.
func (s *Session) Rows(relation string) []map[string]string {
	if s.rows == nil {
		return nil
	}
	return s.rows(relation)
}

// Publish makes the status and settings visible to other goroutines. The caller holds mu, as a
// request does. s may be nil.
func (s *Session) Publish() {
	if s == nil || s.block.local.Front != nil {
		return
	}
	s.locking.Store(s.block.remote != nil || s.block.tx != nil && s.block.tx.Locks.Mark() > 0 || s.block.local.Advisory.Lasting())
	if s.status.Store(int32(s.block.Status())); s.visible.Load().Values != s.block.local.Settings.Values {
		s.copySettings()
	}
}

func (s *Session) copySettings() {
	state := &s.block.local.Settings
	current, _ := s.manager.Materializer.Catalog().Rights().Assume(&s.caller, state.SessionUser, state.Role) // a lost role has no privileges
	s.visible.Store(&visibleSettings{state.Values, state.Reported(&setting.Context{Postgres: true, User: s.caller.Name, Admin: current.Admin})})
}

// Do runs one request with exclusive access to the session's block. An error fails the transaction.
func (s *Session) Do(ctx context.Context, request func(*Block) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return problem.New(problem.NoTransaction, "the session is closed")
	}
	s.stopTimer()
	s.active.Store(true)
	defer s.active.Store(false)
	lasting := s.block.local.Advisory.Lasting()
	_, err := s.confirmAdvisory(ctx)
	if err == nil || !lasting && s.block.failed != nil { // the failed transaction reports it, or ends
		err = request(&s.block)
	}
	if err != nil {
		s.block.fail(ctx)
	}
	s.Publish()
	s.answered.Store(clock.Micros(s.manager.Clock))
	s.watchAdvisory(ctx)
	if n, limit := s.requests, setting.Within(s.block.local.Settings.IdleTransaction, s.manager.IdleTransaction); s.block.tx != nil && limit > 0 {
		s.idle = time.AfterFunc(limit, func() { s.expire(context.WithoutCancel(ctx), n, limit) })
	}
	return err
}

// Abort puts a user's session into a failed transaction, even if it had none.
func (s *Session) Abort(ctx context.Context, user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopTimer()
	s.block.abort(ctx, errFailed)
	s.block.user = user
	s.Publish()
}

// Fail records an error that the engine has not seen, as if a statement had failed.
func (s *Session) Fail(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.block.fail(ctx)
	s.Publish()
}

// Status returns the status after the last request.
func (s *Session) Status() Status { return Status(s.status.Load()) }

// HoldsLocks reports whether others may have to wait for the session after its last request.
func (s *Session) HoldsLocks() bool { return s.locking.Load() }

// Close waits for a running request, rolls back an open transaction, and releases the locks and
// temporary objects. It is idempotent.
func (s *Session) Close(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopTimer()
	s.block.End(ctx)
	s.block.local.Advisory.UnlockAll(ctx)
	s.Listener().UnlistenAll()
	s.dropTemporary()
	s.manager.backends.CompareAndDelete(s.pid, s)
	s.closed = true
	s.status.Store(int32(Idle))
}

// SuspendTimeout stops the idle timeout of the transaction until the next request has ended.
func (s *Session) SuspendTimeout() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopTimer()
}

func (s *Session) stopTimer() {
	if s.requests++; s.idle != nil {
		s.idle.Stop()
	}
}

// expire aborts the transaction, unless another request has begun.
func (s *Session) expire(ctx context.Context, requests int, limit time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests == requests {
		s.block.abort(ctx, problem.New(problem.IdleTransaction, "the transaction was rolled back, because it was idle for %s", limit).
			WithHint("limits.idle_transaction and idle_in_transaction_session_timeout set this time"))
		s.Publish()
	}
}
