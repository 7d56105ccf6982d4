package query

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// takeEffect follows a statement that may have withdrawn privileges, or changed what a name or a default
// stands for. It returns when the change applies to the writes of all nodes, or leaves that to COMMIT.
func (e *Engine) takeEffect(ctx context.Context, statement parse.Statement, terms write.Terms) error {
	revocation := revokes(e.Materializer.Catalog(), statement)
	if x := terms.Interactive(); x != nil {
		x.Revokes = x.Revokes || revocation
		return nil
	}
	if revocation {
		return e.Writer.Revoke(ctx, e.Log.AwaitLeases)
	}
	switch statement.(type) {
	case parse.AlterTable, parse.DropTable, parse.DropSeveral, parse.DropSchema, parse.AlterSequence, parse.DropSequence:
		e.Log.AwaitLeases(ctx)
	}
	return nil
}

// revokes reports whether a statement may withdraw a privilege. Only these advance the required revision.
func revokes(c *catalog.Catalog, statement parse.Statement) bool {
	switch x := statement.(type) {
	case parse.Grant:
		return x.Revoke
	case parse.GrantRole:
		return x.Revoke || restrictsRoles(c) || c.Rights().AnyUsageRevoked()
	case parse.AlterTable:
		return slices.ContainsFunc(x.Actions, func(a parse.Alteration) bool { return a.Kind == parse.SetRowSecurity })
	case parse.SetOwner, parse.AlterView, parse.AlterRole, parse.DropRole, parse.CreatePolicy, parse.AlterPolicy, parse.DropPolicy,
		parse.DropToken, parse.RotateTokenKey:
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
