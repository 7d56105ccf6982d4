package triggerdef

import (
	"math"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Write is what a statement or a batch may do to a table.
type Write struct {
	Table  log.TableID
	Events Events
}

// EventsOf returns the events that a mutation may cause.
func EventsOf(m *mutation.Mutation) Events {
	switch {
	case m.Version == math.MaxInt64: // it only probes for an idempotency key
	case m.Moved:
		return Update | Move
	case m.Op == mutation.Insert:
		return Insert
	case m.Op == mutation.Upsert:
		return Insert | Update
	case m.Op == mutation.Patch:
		return Update
	case m.Op == mutation.Remove:
		return Delete
	}
	return 0
}

// ConcernAny reports whether Concern holds for one of some mutations.
func ConcernAny(c *catalog.Catalog, mutations []mutation.Mutation) bool {
	if !c.Objects().Any() {
		return false
	}
	var checked Write
	for i := range mutations {
		w := Write{mutations[i].Partition.Table, EventsOf(&mutations[i])}
		if w.Table != checked.Table {
			checked = Write{Table: w.Table}
		}
		if w.Events&^checked.Events != 0 && Concern(c, w) {
			return true
		}
		checked.Events |= w.Events
	}
	return false
}

// Concern reports whether w or its cascades can fire a trigger, or meet disabled foreign keys.
func Concern(c *catalog.Catalog, w Write) bool { return len(Reached(c, w)) > 0 }

// Reached returns the triggers for which Concern holds.
func Reached(c *catalog.Catalog, w Write) (found []*catalog.Object) {
	if !c.Objects().Any() {
		return nil
	}
	all := []Write{w}
	for i := 0; i < len(all); i++ {
		for _, o := range c.Objects().On(all[i].Table) {
			if matches(o, all[i].Events, false) {
				found = append(found, o)
			}
		}
		all = appendCascades(all, c, all[i])
	}
	return found
}

// Changing returns the operations whose new rows a trigger of a table can change.
func Changing(c *catalog.Catalog, table log.TableID) (events Events) {
	for _, o := range c.Objects().On(table) {
		for _, op := range [...]Events{Insert, Update} {
			if matches(o, op, true) {
				events |= op
			}
		}
	}
	return events
}

// matches also holds for a trigger that does not decode, so that the write fails.
func matches(o *catalog.Object, events Events, onlyBeforeRow bool) bool {
	if o.Kind != catalog.TriggerObject {
		return false
	}
	d, err := catalog.DefinitionOf[Definition](o)
	return err != nil || d.Events&events != 0 && d.Enabled != Disabled && (!onlyBeforeRow || d.Before && d.EachRow)
}

// appendCascades adds the writes that referential actions derive from w, unless all has them.
func appendCascades(all []Write, c *catalog.Catalog, w Write) []Write {
	if w.Events&(Update|Delete) == 0 {
		return all
	}
	for _, child := range c.Referrers(w.Table) {
		r, next := child.Key.References, Write{Table: child.Table.ID}
		if w.Events&Delete != 0 && r.OnDelete == catalog.Cascade {
			next.Events = Delete
		} else if w.Events&Delete != 0 && r.OnDelete.Writes() {
			next.Events = Update | Move
		}
		if r.OnUpdate.Writes() && (w.Events&Move != 0 || w.Events&Update != 0 && r.Key != 0) {
			next.Events |= Update | Move
		}
		if next.Events != 0 && !slices.Contains(all, next) {
			all = append(all, next)
		}
	}
	return all
}
