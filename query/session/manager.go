package session

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/write"
)

// Runner executes one statement.
type Runner func(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out result.Sink) error

// Manager holds the sessions and interactive transactions of a node. It is safe for concurrent use.
type Manager struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Clock        clock.Clock
	Writes       *write.Engine
	Definitions  *define.Engine
	Activity     *activity.Tracker
	Run          Runner

	MaxTransactions int           // of each user; 0: no limit
	IdleTransaction time.Duration // after which a transaction is rolled back; 0: never
	SignupRole      string        // see query.Options

	Snapshots isolation.Exports

	open     openTransactions
	backends backends
}

// Open returns a new session. Close it when its client has gone.
func (m *Manager) Open() *Session {
	local := new(call.Local)
	s := &Session{manager: m, block: Block{manager: m, local: local, tracked: new(activity.Request)}}
	local.Session = s
	local.Temporary, s.dropTemporary = m.Definitions.ReserveTemporary()
	s.copySettings()
	m.backends.add(s)
	local.ProcessID = s.pid
	return s
}

// Count returns the number of open sessions. Its cost is proportional to that number.
func (m *Manager) Count() (n int) {
	for range m.backends.Range {
		n++
	}
	return n
}

// NewBlock returns an idle block for a transaction that ends within its request. The limit on requests
// bounds their number, so MaxTransactions does not apply.
func (m *Manager) NewBlock(local *call.Local) *Block {
	return &Block{manager: m, local: local, brief: true}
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
