package groupscope

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Named returns the groups of the relations that some SQL may name, and of those that they depend on.
func Named(c *catalog.Catalog, sql string, schemas []string) log.GroupSet {
	w := walk{catalog: c, seen: map[any]bool{}}
	w.text(sql, schemas...)
	return w.groups
}
