package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/session/profile"
)

func (p *processor) createTemporarySchema(ctx context.Context) error {
	name := p.Caller.Login.Temporary
	switch {
	case name == "":
		return problem.New(problem.Unsupported, "temporary objects need a session")
	case !p.Caller.May(identity.Create) && !profile.Allows(p.Catalog(p.driver.Materializer), &p.Caller, profile.Temporary):
		return problem.New(problem.Forbidden, "permission denied to create temporary objects").WithHint("they require CREATE on any schema, or TEMPORARY on the database")
	case p.Describe || p.Local.ReadOnly() || p.Catalog(p.driver.Materializer).HasNamespace(name):
		return nil
	}
	return p.driver.Definitions.CreateTemporarySchema(ctx, p.Call)
}

// createUntilCommit runs a statement that creates a table with ON COMMIT DROP.
func (p *processor) createUntilCommit(ctx context.Context, c *call.Call, st *translation, out result.Sink) error {
	m, schema := p.driver.Materializer, p.Caller.Login.Temporary
	existed := p.Catalog(m).HasTable(schema, st.DropAtCommit)
	if err := p.runWithCalls(ctx, c, st, out); err != nil || existed {
		return err
	}
	t, err := p.Catalog(m).Table(schema, st.DropAtCommit)
	if err != nil {
		return err
	}
	if p.Local.DropAtCommit = append(p.Local.DropAtCommit, t.ID); p.terms.Interactive() != nil {
		return nil
	}
	return p.driver.Sessions.DropAtCommit(ctx, c, p.terms)
}
