package catalog

import "kalamlog.dev/kalam/log"

// Outdated is the reason why a table does not follow its source at present. It is empty for a table that
// does. The values are stored.
type Outdated string

// The reasons why a table is outdated.
const (
	Copying Outdated = "copying" // a first or repeated copy is under way
	Stopped Outdated = "stopped" // together with the other tables, as by an unreachable source or DISABLE
	Faulted Outdated = "faulted" // it has stopped while the other tables went on, and has not been copied since
)

// OutdatedOf returns the mark that the Feeder of a table has set in its Uses.
func (all *ObjectSet) OutdatedOf(table log.TableID) Outdated {
	mark, _ := all.outdated.Get(table)
	return mark
}

// AnyOutdated reports whether OutdatedOf has a mark for any table.
func (all *ObjectSet) AnyOutdated() bool { return all.outdated.Len() > 0 }

// AnyAbandoned reports whether any table is Abandoned.
func (c *Catalog) AnyAbandoned() bool { return c.tables.abandoned.Len() > 0 }
