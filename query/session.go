package query

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/activity"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/setting"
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
	engine *Engine
	status atomic.Int32

	mu       sync.Mutex // held during a request
	block    block
	requests int
	idle     *time.Timer
	closed   bool
	watching bool // see watchAdvisory

	rows          func(relation string) []map[string]string
	dropTemporary func()
}

// OpenSession returns a new session. Close it when its client has gone.
func (e *Engine) OpenSession() *Session {
	local := new(call.Local)
	s := &Session{engine: e, block: block{engine: e, local: local, tracked: new(activity.Request)}}
	local.Session = s
	local.Temporary, s.dropTemporary = e.definitions.ReserveTemporary()
	s.copySettings()
	e.backends.add(s)
	local.ProcessID = s.pid
	return s
}

// Configure sets a start-up parameter, to which RESET returns. It must precede Run.
func (s *Session) Configure(name, value string) error {
	defer s.publish()
	return s.block.local.Settings.Configure(name, value, &setting.Context{Postgres: true})
}

// SetRows sets the source of the relations that describe the connection, as for
// pgcatalog.View.SessionRows. It must precede Run.
func (s *Session) SetRows(rows func(relation string) []map[string]string) { s.rows = rows }

// publish updates what can be read without mu. s may be nil.
func (s *Session) publish() {
	if s == nil {
		return
	}
	if s.status.Store(int32(s.block.status())); s.visible.Load().Values != s.block.local.Settings.Values {
		s.copySettings()
	}
}

func (s *Session) copySettings() {
	state := &s.block.local.Settings
	s.visible.Store(&visibleSettings{state.Values, state.Reported(&setting.Context{Postgres: true, User: s.caller.Name, Admin: s.caller.Admin})})
}

// Run is like Engine.Run, but a transaction can begin in one request and end in a later one.
func (s *Session) Run(ctx context.Context, r Request, out Sink) error {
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
		err = s.engine.request(ctx, r, &s.block, out)
	}
	if err != nil {
		s.block.fail(ctx)
	}
	s.publish()
	s.watchAdvisory(ctx)
	if n, limit := s.requests, setting.Within(s.block.local.Settings.IdleTransaction, s.engine.IdleTransaction); s.block.tx != nil && limit > 0 {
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
	s.publish()
}

// Fail records an error that the engine has not seen, as if a statement had failed.
func (s *Session) Fail(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.block.fail(ctx)
	s.publish()
}

// Status returns the status after the last request.
func (s *Session) Status() Status { return Status(s.status.Load()) }

// Close waits for a running request, rolls back an open transaction, and releases the locks and
// temporary objects. It is idempotent.
func (s *Session) Close(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopTimer()
	s.block.end(ctx)
	s.block.local.Advisory.UnlockAll(ctx)
	s.dropTemporary()
	s.engine.backends.CompareAndDelete(s.pid, s)
	s.closed = true
	s.status.Store(int32(Idle))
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
		s.publish()
	}
}

// openTransactions counts the interactive transactions of each user on this node.
type openTransactions struct {
	mu     sync.Mutex
	byUser map[string]int
}

// add counts a transaction until the returned function is called. A limit of 0 is none.
func (o *openTransactions) add(c *call.Call, limit int) (remove func(), err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	user := c.Caller.Name
	if limit > 0 && o.byUser[user] >= limit {
		return nil, problem.New(problem.RateLimited, "user %q already has %d open transactions on this node", user, limit).
			WithHint("end one, or raise limits.transactions").RetryIn(time.Second)
	}
	if o.byUser == nil {
		o.byUser = map[string]int{}
	}
	o.byUser[user]++
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.byUser[user]--; o.byUser[user] == 0 {
			delete(o.byUser, user)
		}
	}, nil
}
