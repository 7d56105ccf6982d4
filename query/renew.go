package query

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// renewal returns the Renewed of a call. The caller signs in again only once, so that a request
// which changes its own password runs to its end.
func renewal(ctx context.Context, c *call.Call, renew func(identity.Caller) (identity.Caller, error)) func() (identity.Caller, error) {
	if !c.CatchUp.Needed() {
		return nil
	}
	return sync.OnceValues(func() (identity.Caller, error) {
		if err := c.CatchUp.Wait(ctx); err != nil || renew == nil {
			return c.Caller, err
		}
		caller, err := renew(c.Caller)
		caller.Login.Temporary = c.Caller.Login.Temporary
		return caller, err
	})
}

// renewalAs returns the Renewed of the statements that by runs for another user.
func (e *Engine) renewalAs(by *call.Call, user string) func() (identity.Caller, error) {
	if by.Renewed == nil {
		return nil
	}
	return sync.OnceValues(func() (identity.Caller, error) {
		actor, err := by.Renew(e.Materializer)
		if err != nil {
			return actor, err
		}
		return actFor(e.Materializer.Catalog().Rights(), &actor, user, by.Now)
	})
}

// renewed gives an administrative statement its caller as of all acknowledged changes. A node that
// lags may have accepted credentials that were revoked through another node.
func (e *Engine) renewed(st call.Statement, statement parse.Statement) (call.Statement, error) {
	switch statement.(type) {
	case parse.Show, parse.Describe, parse.ClearCache, parse.ClearStatistics, parse.KillQuery, parse.Subscribe: // these work without a majority
		return st, nil
	}
	if st.Renewed == nil {
		return st, nil
	}
	caller, err := st.Renew(e.Materializer)
	if err != nil {
		return st, err
	}
	c := *st.Call
	c.Caller, st.Call = caller, &c
	return st, nil
}
