package pgdriver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/session/activity"
)

// advisory runs a function that takes or releases one advisory lock.
func (p *processor) advisory(ctx context.Context, name string, args []datum.Value) (none datum.Value, _ error) {
	if p.session() == nil && !strings.Contains(name, "_xact_") {
		return none, problem.New(problem.Unsupported, "%s needs a session", name).WithHint("pg_advisory_xact_lock needs none")
	}
	claim := advisoryClaim(args, strings.HasSuffix(name, "_shared"))
	if strings.Contains(name, "_unlock") {
		held := p.Local.Locks().Unlock(ctx, claim)
		if !held {
			p.warnings = []string{"you don't own a lock of type " + pgcatalog.LockMode(claim)}
		}
		return datum.BoolOf(held), nil
	}
	if p.Local.Advisory == nil && p.Local.Front == nil {
		if err := p.driver.Writer.Require(ctx, feature.Transactions, "an advisory lock"); err != nil {
			return none, err
		}
		p.Local.Advisory = p.driver.Materializer.Locks().NewAdvisory(p.Caller.Name)
	}
	if x := p.terms.Interactive(); x != nil {
		ctx = x.Locks.Blocked(ctx)
	}
	o := lock.AdvisoryOptions{Try: strings.Contains(name, "_try_"), Transaction: strings.Contains(name, "_xact_")}
	granted, err := p.Local.Locks().Lock(ctx, claim, o)
	if o.Try {
		return datum.BoolOf(granted), err
	}
	return void, err
}

// advisoryClaim returns a claim whose key has the columns classid, objid and objsubid of pg_locks.
func advisoryClaim(args []datum.Value, shared bool) lock.Claim {
	high, low, mode := args[0].Int()>>32, args[0].Int(), lock.Update
	if len(args) == 2 {
		high, low = args[0].Int(), args[1].Int()
	}
	if shared {
		mode = lock.Share
	}
	return lock.OnKey(fmt.Sprint(uint32(high), uint32(low), len(args)), mode)
}

// listLocks returns the locks of the sessions that the caller may see in pg_stat_activity, on all nodes.
func (p *processor) listLocks(ctx context.Context) (all []lock.Listed, _ error) {
	if !p.driver.Writer.Has(feature.Conversions) { // the leader may be unable to list them
		for _, c := range p.Local.Advisory.Claims() {
			all = append(all, lock.Listed{Client: lock.Client{Process: p.Local.ProcessID}, Claim: c})
		}
		return all, nil
	}
	all, err := p.driver.Materializer.Locks().List(ctx)
	return slices.DeleteFunc(all, func(l lock.Listed) bool {
		user := identity.Caller{Name: l.Client.User, Login: identity.Login{Foreign: l.Client.Foreign, Since: l.Client.Since}}
		isOwn := l.Client.Process == p.Local.ProcessID && l.Node == p.driver.Log.Node()
		return !isOwn && !activity.OwnerOf(&user).Allows(&p.Caller)
	}), err
}

// Modes of pg.LockStmt.
const (
	accessShare          = 1
	rowExclusive         = 3
	shareUpdateExclusive = 4
)

// lockTables runs LOCK TABLE.
func (p *processor) lockTables(ctx context.Context, s *pg.LockStmt) error {
	x := p.terms.Interactive()
	if x == nil {
		return problem.New(problem.NoTransaction, "LOCK TABLE can only be used in transaction blocks")
	}
	for _, n := range s.GetRelations() {
		c, r := x.Catalog(), n.GetRangeVar()
		t, err := p.Known(c, parse.TableName{Namespace: p.view(c).Find(r.Schemaname, r.Relname), Name: r.Relname})
		if err != nil {
			return err
		}
		mode, err := tableLockMode(c, p.Caller, t, s.Mode)
		if err == nil {
			err = x.Locks.LockTable(ctx, t, mode, s.Nowait)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tableLockMode checks the privileges for one of PostgreSQL's modes, and returns the weakest mode that
// has all of its conflicts.
func tableLockMode(c *catalog.Catalog, caller identity.Caller, t *catalog.Table, mode int32) (lock.Mode, error) {
	const changes = identity.Update | identity.Delete
	switch {
	case t.ID < catalog.FirstUserTable:
		return 0, problem.New(problem.Forbidden, "%s belongs to the server and cannot be locked", t.QualifiedName())
	case mode == accessShare:
		return lock.KeyShare, authorize.For(c, caller).Require(identity.Select, t)
	case mode <= rowExclusive:
		return lock.KeyShare, authorize.For(c, caller).Require(changes|identity.Insert, t)
	case !authorize.For(c, caller).ShowsAllRows(t):
		return 0, problem.New(problem.Forbidden, "this lock mode requires access to all rows of %s", t.QualifiedName())
	case mode == shareUpdateExclusive:
		return lock.NoKeyUpdate, authorize.For(c, caller).Require(changes, t)
	}
	return lock.Update, authorize.For(c, caller).Require(changes, t)
}
