package ddl

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
)

// GroupOfChange returns the Raft group in which a transaction that begins with some definitions is likely
// to write rows. That is the group of their first table, or else of their schema. It is 0 if there is none.
func GroupOfChange(c *catalog.Catalog, mutations []mutation.Mutation) log.GroupID {
	if tables := catalogstore.DefinedBy(c, mutations); len(tables) > 0 {
		return c.GroupOf(log.Partition{Table: tables[0].ID})
	}
	for i := range mutations {
		if t := catalogstore.RedefinedBy(c, &mutations[i]); t != nil {
			return c.GroupOf(log.Partition{Table: t.ID})
		}
	}
	for i := range mutations {
		namespace, chosen := catalogstore.SchemaOf(c, &mutations[i])
		if chosen != 0 {
			return chosen
		}
		for t := range c.TablesIn(namespace) {
			return c.GroupOf(log.Partition{Table: t.ID})
		}
	}
	return 0
}
