package call

import (
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// Announce adds the Raft groups that a statement may read to those for which CatchUp waits.
func (c *Call) Announce(s groupscope.State, piece parse.Piece) {
	if !c.CatchUp.CanLimit() {
		return
	}
	if c.Catalog(s).IsPrivate() { // s lacks the definitions of the transaction
		c.CatchUp.Limit(groupscope.All)
		return
	}
	schemas := []string{c.Namespace, c.Caller.Name}
	var known *groupscope.Cache
	if c.Local != nil {
		known = &c.Local.scopes
		schemas = append(append(schemas, c.Local.Temporary), c.Local.Settings.Path(c.Namespace)...)
	}
	c.CatchUp.Limit(groupscope.OfStatement(s, known, piece, schemas))
}
