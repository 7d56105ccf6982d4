package livequery

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
)

// Written is a named live query as its client wrote it. It is stored among the options once a rename has
// changed the query.
type Written struct {
	SQL    string      `json:"sql"`
	Source string      `json:"source,omitempty"`
	Reads  [][2]string `json:"reads,omitempty"`
	// Vacated has the former names of its tables and views.
	Vacated [][2]string `json:"vacated,omitempty"`
}

// Applies reports whether the query is the written one again, because another relation has taken a former
// name. w may be nil.
func (w *Written) Applies(c *catalog.Catalog) bool {
	return w != nil && slices.ContainsFunc(w.Vacated, func(name [2]string) bool { return c.HasName(name[0], name[1]) })
}
