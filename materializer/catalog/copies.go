package catalog

import (
	"errors"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/storage"
)

// HasDropped reports whether the copies in c record that a table was dropped.
func (c *Catalog) HasDropped(id log.TableID) bool {
	dropped, _ := c.dropped.Get(id)
	return dropped
}

// HasCopy reports whether c has a copy of t that is at least as new, or knows that t was dropped.
func (c *Catalog) HasCopy(t *Table) bool {
	mine := c.StoredTable(t.ID)
	return mine != nil && mine.defined >= t.defined || c.HasDropped(t.ID)
}

// AwaitsDefinition reports whether err, an error from reading t, means only that t has never been
// written to. c is the catalog of the table's group, which receives the definition no later than
// the first write.
func (c *Catalog) AwaitsDefinition(t *Table, err error) bool {
	return errors.Is(err, storage.ErrNoPartition) && c.copies && c.StoredTable(t.ID) == nil && !c.HasDropped(t.ID)
}

// NewCopies returns the initial catalog of a Raft group other than the first. Such a catalog holds
// copies of the definitions of the group's tables. It knows no added group after its own.
func NewCopies(initial int, group log.GroupID) *Catalog {
	c := New(initial)
	c.copies = true
	if int(group) > initial {
		c.added = make([]AddedGroup, int(group)-initial)
		c.putGroupTables()
	}
	return c
}

// Others describes the Raft groups after the first one on a node.
type Others struct {
	Copies           []*Catalog
	Placed, Unserved log.GroupSet
	Versions         uint64 // counts the changes that the versions of Copies do not
}

// Join returns the catalog that readers see: c, which is the catalog of the first Raft group, with
// any newer definitions from the copies of the other groups. previous is the last result, or nil.
// changed lists the tables whose definitions may differ from those in previous.
func (c *Catalog) Join(o Others, previous *Catalog, changed []log.TableID) *Catalog {
	all := c.clone()
	all.placed, all.unserved, all.version = o.Placed, o.Unserved, all.version+o.Versions
	if previous != nil {
		all.tables = previous.tables.clone()
		if previous.Groups() != c.Groups() || previous.placed != o.Placed { // which invalidates their plans
			all.putGroupTables()
		}
	}
	for _, other := range o.Copies {
		all.version += other.version // so that it increases with every change
	}
	for _, id := range changed {
		all.tables.forget(id)
		if t := c.newest(o, id); t != nil {
			all.tables.put(t)
		}
	}
	return all
}

// newest returns the newest definition of a table of c that any group has, or nil if the table was
// dropped.
func (c *Catalog) newest(o Others, id log.TableID) *Table {
	t := c.StoredTable(id)
	if o.Unserved.Has(c.GroupOf(log.Partition{Table: id})) {
		return t
	}
	for _, other := range o.Copies {
		if other.HasDropped(id) {
			return nil
		}
		if mine := other.StoredTable(id); t != nil && mine != nil && mine.defined > t.defined {
			t = mine
		}
	}
	if group := c.GroupOf(log.Partition{Table: id}); t != nil && group > 1 {
		return markLagging(t, o.Copies[group-2].StoredTable(id))
	}
	return t
}

// NewerCopy is a change of a table that its Raft group has applied and the catalog has not.
type NewerCopy struct {
	ID    log.TableID
	Table *Table // nil if it was dropped
}

// NewerCopies returns the changes in copies that c, the catalog of the first group, lacks.
func (c *Catalog) NewerCopies(copies *Catalog) (all []NewerCopy) {
	for _, t := range copies.StoredTables() {
		if old := c.StoredTable(t.ID); !c.WasAssigned(t.ID) || old != nil && old.defined < t.defined {
			all = append(all, NewerCopy{t.ID, t})
		}
	}
	for _, id := range copies.dropped.Keys() {
		if !c.WasAssigned(id) || c.StoredTable(id) != nil {
			all = append(all, NewerCopy{ID: id})
		}
	}
	return all
}

// HoldsCopies reports whether c is the catalog of a Raft group other than the first.
func (c *Catalog) HoldsCopies() bool { return c.copies }
