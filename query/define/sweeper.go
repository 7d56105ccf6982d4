package define

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/write"
)

// sweeper removes what statements have left behind: the hidden tables that CREATE TABLE AS fills,
// and the guards of ALTER TABLE. It does so also after a crash, because the catalog names the node
// that ran the statement.
type sweeper struct {
	*Engine
	stop   func()        // ends the loop and waits for it
	wakeup chan struct{} // signals that there may be something to remove

	mu      sync.Mutex
	running map[string]bool // the names that begin has given to running statements
}

func newSweeper(e *Engine) *sweeper {
	u := &sweeper{Engine: e, wakeup: make(chan struct{}, 1), running: map[string]bool{}}
	e.Materializer.OnCatalogChange(func(*catalog.Catalog) { u.wake() })
	u.wake() // a crash may have left some
	// The loop has no Leads: every node cleans up after its own statements. See ended.
	loop := leader.Loop{Await: leader.Receive(u.wakeup), Step: u.step}
	u.stop = loop.Start(identity.NewContext(context.Background(), identity.Root))
	return u
}

func (u *sweeper) wake() {
	select {
	case u.wakeup <- struct{}{}:
	default:
	}
}

// begin returns a name for the table or the guards of a statement. It is random, so no other table
// has it.
func (u *sweeper) begin() string { return u.keep("_" + u.IDs.ULID().Str()) }

// keep protects the objects with a name until end is called.
func (u *sweeper) keep(name string) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.running[name] = true
	return name
}

// end says that the statement has ended.
func (u *sweeper) end(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.running, name)
	u.wake()
}

func (u *sweeper) isRunning(name string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.running[name]
}

// step calls drop and publish. It schedules a retry itself and always reports success, so that a
// wake-up after a failure is not delayed by the loop's pause.
func (u *sweeper) step(ctx context.Context) bool {
	const pause = time.Second
	if err := errors.Join(u.drop(ctx), u.publish(ctx), u.dropTemporary(ctx)); err != nil && ctx.Err() == nil {
		u.Logger.Warn("the remains of an interrupted statement are not removed yet", "error", err)
		time.AfterFunc(pause, u.wake)
	}
	return true
}

// publish completes a CREATE TABLE AS that may have been interrupted before it told the table's Raft
// group that the table is filled. The leader of a placed group also completes other changes, because the
// node that made them may have failed to reach it.
func (u *sweeper) publish(ctx context.Context) error {
	if !slices.ContainsFunc(u.Materializer.Catalog().Unfinished(), (*catalog.Table).AwaitsRows) && u.Log.Placement().Led() == 0 {
		return nil
	}
	return u.Writer.CopyDefinitions(ctx)
}

// drop removes what has been left behind.
func (u *sweeper) drop(ctx context.Context) error {
	ctx, end, err := u.proposer.TakeTurn(ctx)
	if err != nil {
		return err
	}
	defer end()
	c := u.Materializer.Catalog()
	unfinished := c.Unfinished()
	if len(unfinished) == 0 {
		return nil
	}
	ended, err := u.ended(ctx)
	if err != nil {
		return err
	}
	b := &mutation.Batch{Caller: identity.Root.Name, Propose: log.ProposeOptions{FreesSpace: true}}
	for _, t := range unfinished {
		var ms []mutation.Mutation
		if t.FilledBy == 0 {
			ms, err = dropGuards(c, t, func(g *catalog.Guard) bool { return ended(g.Node, g.Statement) }, clock.Micros(u.Clock))
		} else if ended(t.FilledBy, t.Name) {
			ms, err = ddl.Edit(c).DropTable(t, false).Result()
		}
		if err != nil {
			return err
		}
		b.Mutations = append(b.Mutations, ms...)
	}
	if len(b.Mutations) > 0 {
		_, err = u.Writer.Write(ctx, b)
	}
	return err
}

// ended returns a function that reports whether this node is to remove the remains of a statement:
// of one of its own that has ended, and, if it leads, of any of a node that has been removed.
func (u *sweeper) ended(ctx context.Context) (_ func(node log.NodeID, name string) bool, err error) {
	leads, members := u.Log.Leads(), log.Members{}
	if leads {
		if members, err = u.Log.Members(ctx); err != nil {
			return nil, err
		}
	}
	return func(node log.NodeID, name string) bool {
		if node == u.Log.Node() {
			return !u.isRunning(name)
		}
		_, member := members.Of(node)
		return leads && !member
	}, nil
}

// ReserveTemporary returns a name for the temporary schema of a session. After release, or after a
// restart, the schema is dropped in the background.
func (e *Engine) ReserveTemporary() (name string, release func()) {
	name = e.sweeper.keep(identity.NewTemporary(uint64(e.Log.Node())))
	return name, func() { e.sweeper.end(name) }
}

// CreateTemporarySchema creates the temporary schema of a call's session.
func (e *Engine) CreateTemporarySchema(ctx context.Context, of *call.Call) error {
	if err := e.Writer.Require(ctx, feature.Transactions, "a temporary object"); err != nil {
		return err
	}
	s := e.proposer.Begin(call.Statement{Call: of}, write.Once{})
	_, err := s.Propose(ctx, s.Once, log.ProposeOptions{}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		return ddl.Edit(c).CreateNamespace(of.Caller.Login.Temporary, of.Now).Result()
	})
	return err
}

// dropTemporary drops the schemas of the sessions that have ended.
func (u *sweeper) dropTemporary(ctx context.Context) error {
	names := slices.DeleteFunc(u.Materializer.Catalog().Namespaces(), func(name string) bool {
		return !identity.IsTemporary(name) || u.isRunning(name)
	})
	if len(names) == 0 {
		return nil
	}
	ended, err := u.ended(ctx)
	if err != nil {
		return err
	}
	s := u.proposer.Begin(call.Statement{Call: &call.Call{Caller: identity.Root, Now: clock.Micros(u.Clock)}}, write.Once{})
	for _, name := range names {
		if node, _ := identity.TemporaryNode(name); ended(log.NodeID(node), name) {
			_, failed := s.Propose(ctx, s.Once, log.ProposeOptions{FreesSpace: true}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
				return ddl.Edit(c).DropNamespace(name, true).Result()
			})
			err = errors.Join(err, failed)
		}
	}
	return err
}
