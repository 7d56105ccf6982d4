package pgsource

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/service/connector"
)

// regroup provides the tables that the publications have gained, and releases those that they have lost. surveyed has nil
// for those that the look does not show yet. It reports false if it has to wait for a job.
func (a *applier) regroup(ctx context.Context, surveyed tables) (done bool, _ error) {
	next := a.regroupable(surveyed)
	c := a.Materializer.Catalog()
	if !a.tables.regroups(next, a.left) && !slices.ContainsFunc(a.tables.sorted(), func(t *table) bool { return c.TableByID(t.Local) == nil }) {
		return true, nil
	}
	prints, err := a.fingerprints(ctx, c)
	if err != nil {
		return false, err
	}
	followed, left := maps.Clone(a.tables), slices.DeleteFunc(slices.Clone(a.left), func(t *table) bool { return !t.isUnchanged(prints[t]) })
	maps.DeleteFunc(followed, func(_ uint32, t *table) bool { return prints[t] == "" })
	all := followed.inherit(next, left)
	if slices.ContainsFunc(a.tables.sorted(), func(t *table) bool { return a.job.uses(t.OID) && all[t.OID] != t }) {
		return false, nil
	}
	if err := a.evaluate(ctx); err != nil {
		return false, err
	}
	if err := a.provideMissing(ctx, all, next); err != nil {
		return false, err
	}
	var released []*table
	for _, t := range slices.Concat(followed.sorted(), left) {
		if all.following(t.Local) == nil {
			gone := *t
			gone.Left, released = prints[t], append(released, &gone)
		}
	}
	if err := a.storeTables(all, released); err != nil {
		return false, err
	}
	return true, a.commit(ctx)
}

// regroupable returns the tables that regroup is to have. It keeps those of which a look is too old as they are, and omits
// the new ones that cannot be copied.
func (a *applier) regroupable(surveyed tables) tables {
	next := tables{}
	a.refused = map[uint32]error{}
	for oid, t := range surveyed {
		switch own := a.tables[oid]; {
		case t == nil && own != nil:
			next[oid] = own.with(own.state)
			next[oid].unseen = true
		case t == nil:
		case own == nil && !t.root.Readable:
			a.refused[oid] = connector.WithHint(fmt.Errorf("cannot read the new table %s", t), readHint)
		default:
			next[oid] = t
		}
	}
	return next
}

// provideMissing adds the tables of next that all lacks, as far as Kalam can have them.
func (a *applier) provideMissing(ctx context.Context, all, next tables) error {
	d := a.definer(a.x)
	for _, t := range next.sorted() {
		if all[t.OID] != nil || t.unseen {
			continue
		}
		added := t.with(state{})
		err := d.atomically(ctx, func() error {
			if err := d.provide(ctx, added); err != nil {
				return err
			}
			return all.add(added)
		})
		if connector.IsFinal(err) {
			a.refused[t.OID] = err
		} else if err != nil {
			return err
		}
	}
	return nil
}

// abandonDropped marks the released tables that no longer exist in the source, unless the user has written to them. It
// does so only once, because the user can clear the mark.
func (a *applier) abandonDropped(ctx context.Context) error {
	var oids []string
	for _, t := range a.left {
		if !t.Dropped {
			oids = append(oids, formatOID(t.OID))
		}
	}
	if oids == nil {
		return nil
	}
	gone, err := a.surveyor.query(ctx, "SELECT unnest('{%s}'::oid[]) EXCEPT SELECT oid FROM pg_class", strings.Join(oids, ","))
	if len(gone) == 0 {
		return err
	}
	prints, err := a.fingerprints(ctx, a.Materializer.Catalog())
	if err == nil {
		err = a.evaluate(ctx)
	}
	a.left = slices.Clone(a.left)
	for i, t := range a.left {
		if err != nil || t.Dropped || !slices.ContainsFunc(gone, func(row []string) bool { return row[0] == formatOID(t.OID) }) {
			continue
		}
		a.left[i] = t.with(t.state)
		a.left[i].Dropped = true
		if err = a.definer(a.x).save(a.left[i]); err == nil && t.isUnchanged(prints[t]) {
			err = a.setAbandoned(ctx, a.x, t.Local, true)
		}
	}
	return err
}

// isUnchanged reports whether a released table still has its fingerprint.
func (t *table) isUnchanged(now string) bool { return now != "" && strings.HasSuffix(t.Left, now) }

// fingerprints returns a text for each followed or released table that changes with its rows. It
// omits those that no longer exist, or follow another connector.
func (f *follower) fingerprints(ctx context.Context, c *catalog.Catalog) (map[*table]string, error) {
	prints := map[*table]string{}
	for _, t := range slices.Concat(f.tables.sorted(), f.left) {
		local, feeder := c.TableByID(t.Local), c.Objects().Feeder(t.Local)
		if local == nil || feeder != nil && feeder.ID != f.ID {
			continue
		}
		if t.Left == "" && f.job.uses(t.OID) { // it cannot be released now
			prints[t] = "busy"
			continue
		}
		v, err := f.Materializer.WholeView(ctx, t.Local)
		if err != nil {
			return nil, err
		}
		ends, err := v.Ends(local)
		if v.Close(); err != nil {
			return nil, err
		}
		prints[t] = fingerprintOf(ends)
	}
	return prints, nil
}

// fingerprintOf returns a text that is stored, so its form must not change. Release 0.4 has put the schema
// version before it, which a new label of an enum changes too.
func fingerprintOf(ends []log.Offset) string {
	texts := make([]string, len(ends))
	for i, end := range ends {
		texts[i] = strconv.FormatInt(int64(end), 10)
	}
	return "[" + strings.Join(texts, " ") + "]"
}

// inherit returns those of next that continue with a table of all or of left.
func (all tables) inherit(next tables, left []*table) tables {
	kept := tables{}
	for _, t := range next.sorted() {
		if old := all.predecessor(t, left); old != nil && kept.following(old.Local) == nil {
			kept[t.OID] = old.renumbered(t)
		}
	}
	for oid, t := range all {
		if next[oid] != nil && kept[oid] == nil && kept.following(t.Local) == nil {
			kept[oid] = t
		}
	}
	return kept
}

// renumbered returns t as an uncopied, earlier definition of next, in which columns correspond by name.
func (t *table) renumbered(next *table) *table {
	old := &table{OID: next.OID, Schema: next.Schema, Name: next.Name, state: state{Origin: next.sourceName(), Provided: t.Provided}}
	old.Local, old.Lapsed, old.Stale = t.Local, t.Lapsed, "another table of the source has taken its name"
	for i, c := range t.Columns {
		c.Number = -1 - i
		if same := next.columnNamed(c.Name); same != nil {
			if c.Number = same.Number; c.Default == same.Default {
				c.Formula = same.Formula
			}
		}
		old.Columns = append(old.Columns, c)
	}
	for _, name := range t.keyNames() {
		old.Key = append(old.Key, old.columnNamed(name).Number)
	}
	return old
}

// storeTables gives the current transaction other followed and released tables.
func (a *applier) storeTables(all tables, left []*table) error {
	stored := slices.Concat(all.sorted(), left)
	for _, t := range slices.Concat(a.tables.sorted(), a.left) {
		item := itemOf(a.Connector, t)
		if !slices.ContainsFunc(stored, func(other *table) bool { return itemOf(a.Connector, other) == item }) {
			m, _ := item.Remove(a.x.Catalog()) // the key was stored
			a.x.Attach(m)
		}
	}
	changed := len(all) != len(a.tables) || len(left) != len(a.left)
	for _, t := range stored {
		if t == a.tables[t.OID] || slices.ContainsFunc(a.left, t.equals) {
			continue
		}
		changed = true
		if a.copies.byOID[t.OID] != nil && t.Left == "" { // it may have been stored in another table
			if err := a.copies.discard(a.copies.byOID[t.OID]); err != nil {
				return err
			}
		}
		if err := a.definer(a.x).save(t); err != nil {
			return err
		}
	}
	if changed {
		a.left = left
		a.setTables(all)
	}
	return nil
}
