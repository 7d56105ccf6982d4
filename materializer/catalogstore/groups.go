package catalogstore

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// applyGroup applies a change of system.added_groups. Groups are added in order, and never removed.
func applyGroup(b catalog.Builder, raw []byte) error {
	c := b.Catalog()
	if raw == nil {
		return problem.New(problem.Unsupported, "a Raft group cannot be removed")
	}
	g, _, err := decodeJSON[catalog.AddedGroup](c.TableByID(catalog.SystemAddedGroups), raw)
	switch {
	case err != nil || len(g.Voters) == 0 || g.ID > log.MaxGroups:
		return problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	case int(g.ID) != c.Groups()+1:
		return validate.ConcurrentChange("a Raft group was added at the same time")
	}
	b.AddGroup(*g)
	return nil
}

// checkGroupOf verifies that the ID of t places it in a group that exists.
func checkGroupOf(c *catalog.Catalog, t *catalog.Table) error {
	if t.ID >= log.EndPlacedTables {
		return problem.New(problem.OutOfRange, "the cluster has used all of its table IDs").WithHint("load a dump into a new cluster")
	}
	return validate.Group(c, c.GroupOf(log.Partition{Table: t.ID}))
}
