package call

import (
	"context"

	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// Announce adds the Raft groups that a statement may read to those for which CatchUp waits.
func (c *Call) Announce(s groupscope.State, piece parse.Piece) {
	if !c.CatchUp.CanLimit() {
		return
	}
	var known *groupscope.Cache
	if c.Local != nil {
		known = &c.Local.scopes
	}
	if own := c.Catalog(s); own.IsPrivate() { // s lacks the definitions of the transaction
		c.CatchUp.Limit(groupscope.OfStatement(groupscope.Within(s, own), nil, piece, c.Schemas()))
	}
	c.CatchUp.Limit(groupscope.OfStatement(s, known, piece, c.Schemas()))
}

// AwaitFresh waits for the barrier of a statement that has been announced. The lease suffices for one that
// names nothing.
func (c *Call) AwaitFresh(ctx context.Context, piece parse.Piece) error {
	if c.CatchUp != nil && groupscope.NamesNothing(piece) && c.CatchUp.Lease().LeaseHolds() {
		return nil
	}
	return c.CatchUp.Wait(ctx)
}

// Schemas returns the schemas in which a statement may find an unqualified name.
func (c *Call) Schemas() []string {
	schemas := []string{c.Namespace, c.Caller.Name}
	if c.Local != nil {
		schemas = append(append(schemas, c.Local.Temporary), c.Local.Settings.Path(c.Namespace)...)
	}
	return schemas
}
