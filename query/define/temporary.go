package define

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
)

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
	s := &statement{Engine: e, Statement: call.Statement{Call: of}}
	_, err := s.propose(ctx, s.once, log.ProposeOptions{}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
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
	s := &statement{Engine: u.Engine, Statement: call.Statement{Call: &call.Call{Caller: identity.Root, Now: clock.Micros(u.Clock)}}}
	for _, name := range names {
		if node, _ := identity.TemporaryNode(name); ended(log.NodeID(node), name) {
			_, failed := s.propose(ctx, s.once, log.ProposeOptions{FreesSpace: true}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
				return ddl.Edit(c).DropNamespace(name, true).Result()
			})
			err = errors.Join(err, failed)
		}
	}
	return err
}
