package pgsource

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/feed"
)

// regroup provides the tables that the publications have gained, and releases those that they have lost.
// It has a transaction of its own, so that other definitions need not wait for the copy.
func (f *follower) regroup(ctx context.Context, next tables) error {
	x, err := f.Engine.BeginFeed(ctx)
	if err != nil {
		return err
	}
	defer x.Close(ctx)
	prints, err := f.fingerprints(ctx, x.Catalog())
	if err != nil {
		return err
	}
	followed, left := tables{}, slices.DeleteFunc(slices.Clone(f.left), func(t *table) bool { return prints[t] != t.Left })
	for oid, t := range f.tables {
		if prints[t] != "" {
			followed[oid] = t
		}
	}
	if len(followed) == len(f.tables) && len(left) == len(f.left) && !followed.regroups(next, left) {
		return nil
	}
	all := followed.inherit(next, left)
	for _, t := range next.sorted() {
		if all[t.OID] != nil {
			continue
		}
		added := *t
		if err := f.definer(x).provide(ctx, &added); err != nil {
			return err
		}
		if err := all.add(&added); err != nil {
			return err
		}
	}
	var released []*table
	for _, t := range slices.Concat(followed.sorted(), left) {
		if all.following(t.Local) == nil {
			gone := *t
			gone.Left, released = prints[t], append(released, &gone)
		}
	}
	if err := f.storeTables(ctx, x, all, released); err != nil {
		return err
	}
	f.tables, f.left = all, released
	return nil
}

// fingerprints returns a text for each followed or released table that changes with its rows and columns. It
// omits those that no longer exist, or follow another connector.
func (f *follower) fingerprints(ctx context.Context, c *catalog.Catalog) (map[*table]string, error) {
	prints := map[*table]string{}
	for _, t := range slices.Concat(f.tables.sorted(), f.left) {
		local, feeder := c.TableByID(t.Local), c.Objects().Feeder(t.Local)
		if local == nil || feeder != nil && feeder.ID != f.ID {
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
		prints[t] = fmt.Sprint(local.Schema().Version, ends)
	}
	return prints, nil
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
	old := &table{OID: next.OID, Schema: next.Schema, Name: next.Name, state: state{Local: t.Local, Origin: next.sourceName()}}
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

// storeTables commits x with other followed and released tables.
func (f *follower) storeTables(ctx context.Context, x *feed.Transaction, all tables, left []*table) error {
	stored := slices.Concat(all.sorted(), left)
	for _, t := range slices.Concat(f.tables.sorted(), f.left) {
		item := itemOf(f.Connector, t)
		if !slices.ContainsFunc(stored, func(other *table) bool { return itemOf(f.Connector, other) == item }) {
			m, _ := item.Remove(x.Catalog()) // the key was stored
			x.Attach(m)
		}
	}
	for _, t := range stored {
		if t == f.tables[t.OID] {
			continue
		}
		if err := f.definer(x).save(t); err != nil {
			return err
		}
	}
	if err := x.Edit(ctx, func(d *ddl.Editor) error { return f.setUses(d, usesOf(all)) }); err != nil {
		return err
	}
	return f.commitAt(ctx, x, pglogrepl.LSN(f.position.Load()))
}

func (f *follower) setUses(d *ddl.Editor, uses []catalog.Use) error {
	stored := d.Catalog.Objects().ByID(f.ID)
	if stored == nil {
		return errors.New("the subscription was dropped")
	}
	o := *stored
	o.Uses = slices.Clone(uses)
	return d.PutObject(o, nil, 0).Err()
}
