// Package freshness keeps statements from using privileges or definitions that were withdrawn
// through any node.
package freshness

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// Guard orders statements after changes of privileges. It is safe for concurrent use.
type Guard struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Policies     *policy.Engine
}

// RefreshCatalog precedes the planning of a write. Afterwards the catalog has every change that
// AwaitOutdatedWrites has returned for, on any node. An administrator needs no grants, and goes
// on if the cluster does not answer.
func (g *Guard) RefreshCatalog(ctx context.Context, caller *identity.Caller) error {
	if caller.Admin {
		g.Policies.TryRenewLease(ctx)
	} else if err := g.Log.RenewLease(ctx); err != nil {
		return err
	}
	return g.Policies.Confirm(caller)
}

// AwaitAccess precedes a check of privileges; see Materializer.AccessFence.
func (g *Guard) AwaitAccess(ctx context.Context, caller *identity.Caller) error {
	if _, ok := g.Materializer.AccessFence(caller); !ok {
		return nil
	}
	if err := g.Materializer.AwaitAccess(ctx, g.Log, caller); err != nil {
		return err
	}
	return g.Policies.Confirm(caller)
}

// AwaitOutdatedWrites follows a statement or commit that may have withdrawn rights, or changed what
// a name or a default stands for. It waits until no write goes by the former catalog.
func (g *Guard) AwaitOutdatedWrites(ctx context.Context) {
	g.Log.AwaitLeases(ctx)
	g.Policies.AwaitWrites(ctx)
}

// OutdatesWrites reports whether AwaitOutdatedWrites must follow a statement.
func (g *Guard) OutdatesWrites(statement parse.Statement) bool {
	switch x := statement.(type) {
	case parse.Grant:
		return x.Revoke
	case parse.GrantRole:
		return x.Revoke || restrictsRoles(g.Materializer.Catalog())
	case parse.AlterTable, parse.DropTable, parse.DropSeveral, parse.DropSchema, parse.SetOwner, parse.AlterRole, parse.DropRole,
		parse.CreatePolicy, parse.AlterPolicy, parse.DropPolicy, parse.AlterSequence, parse.DropSequence, parse.DropToken, parse.RotateTokenKey:
		return true
	}
	return false
}

// restrictsRoles reports whether a restrictive policy names a role. A new member of that role loses rows.
func restrictsRoles(c *catalog.Catalog) bool {
	return slices.ContainsFunc(c.Tables(), func(t *catalog.Table) bool {
		return slices.ContainsFunc(c.Rights().Policies(t.ID), func(p *rights.Policy) bool {
			return p.Restrictive && len(p.To) > 0
		})
	})
}
