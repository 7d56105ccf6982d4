package session

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// DropTemporarySchema drops all temporary objects of the caller's session.
func (m *Manager) DropTemporarySchema(ctx context.Context, c *call.Call, terms write.Terms) error {
	if name := c.Caller.Login.Temporary; c.Catalog(m.Materializer).HasNamespace(name) {
		return m.runOwn(ctx, *c, "DROP SCHEMA "+sqlquote.Ident(name)+" CASCADE", terms)
	}
	return nil
}

// DropAtCommit drops the tables that were created with ON COMMIT DROP.
func (m *Manager) DropAtCommit(ctx context.Context, c *call.Call, terms write.Terms) (err error) {
	for _, id := range c.Local.DropAtCommit {
		if t := c.Catalog(m.Materializer).TableByID(id); t != nil && err == nil {
			err = m.runOwn(ctx, *c, "DROP TABLE "+parse.QuotedName(t.Namespace, t.Name)+" CASCADE", terms)
		}
	}
	c.Local.DropAtCommit = nil
	return err
}

// runOwn runs a statement in Kalam's dialect that the client has only implied.
func (m *Manager) runOwn(ctx context.Context, c call.Call, sql string, terms write.Terms) error {
	pieces, err := parse.Split(sql)
	if err != nil {
		return err
	}
	c.Postgres = false
	return Unnumbered(m.Run(ctx, &c, pieces[0], write.Terms{Transaction: terms.Transaction}, new(result.Buffer)))
}

// Unnumbered removes the location from an error in a text that the request does not contain.
func Unnumbered(err error) error {
	if p := problem.As(err); p != nil {
		p = new(*p)
		p.Position, p.Statement = 0, 0
		return p
	}
	return err
}
