package validate

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Group returns an error unless the cluster has the Raft group g. Zero selects any group.
func Group(c *catalog.Catalog, g log.GroupID) error {
	if g <= log.GroupID(c.Groups()) {
		return nil
	}
	return problem.New(problem.InvalidDefinition, "Raft group %d does not exist: the last one is %d", g, c.Groups()).
		WithHint(`an administrator can add it with "kalam cluster add-group %d"`, g)
}
