package query

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// refreshCatalog precedes the planning of a write. Afterwards the catalog has every change that
// awaitOutdatedWrites has returned for, on any node. An administrator needs no grants, and goes
// on if the cluster does not answer.
func (e *Engine) refreshCatalog(ctx context.Context, caller *identity.Caller) error {
	if caller.Admin {
		e.policies.TryRenewLease(ctx)
	} else if err := e.Log.RenewLease(ctx); err != nil {
		return err
	}
	return e.CheckCaller(caller)
}

// awaitAccess precedes a check of privileges; see Materializer.AccessFence.
func (e *Engine) awaitAccess(ctx context.Context, caller *identity.Caller) error {
	if _, ok := e.Materializer.AccessFence(caller); !ok {
		return nil
	}
	if err := e.Materializer.AwaitAccess(ctx, e.Log, caller); err != nil {
		return err
	}
	return e.CheckCaller(caller)
}

// CheckCaller returns an error if the token or user by which a caller has signed in is gone or
// demoted. A request may be long, and a node may have applied that only after it arrived.
func (e *Engine) CheckCaller(caller *identity.Caller) error {
	return e.policies.Confirm(caller)
}

// awaitOutdatedWrites follows a statement or commit that may have withdrawn rights, or changed what
// a name or a default stands for. It waits until no write goes by the former catalog.
func (e *Engine) awaitOutdatedWrites(ctx context.Context) {
	e.Log.AwaitLeases(ctx)
	e.policies.AwaitWrites(ctx)
}

func (e *Engine) outdatesWrites(statement parse.Statement) bool {
	switch x := statement.(type) {
	case parse.Grant:
		return x.Revoke
	case parse.GrantRole:
		return x.Revoke || restrictsRoles(e.Materializer.Catalog())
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
