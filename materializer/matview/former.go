package matview

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/row"
)

// This file lets a generation continue when a source is replaced with a copy; see catalog.Source.Former.

// formerTables returns Input.former for the table t of a source. t may be nil.
func formerTables(c *catalog.Catalog, t *catalog.Table, s catalog.Source) (all []*catalog.Table) {
	for t != nil && len(all) < len(s.Former) {
		if t = c.Earlier(t); t != nil {
			all = slices.Insert(all, 0, t)
		}
	}
	return all
}

// appendFormer appends the deltas for the changes of the predecessors of a source.
func (u *update) appendFormer(dst []delta.Delta, in *Input, cursor *Cursor) (_ []delta.Delta, err error) {
	for _, t := range in.former {
		changes := u.feature.uncopied(t)
		if len(changes) == 0 {
			continue
		}
		old := &Input{Table: t, Events: in.Events, port: in.port, places: in.places}
		for i := range changes {
			if dst, err = old.AppendChange(dst, &changes[i], cursor); err != nil {
				return nil, err
			}
		}
	}
	return dst, nil
}

// changesOf returns the changes of a source in the batch that are new to the generation.
func (u *update) changesOf(in *Input) []row.Change {
	if u.generation.Sources[in.port].Former == nil {
		return u.feature.changes[in.Table.ID]
	}
	return u.feature.uncopied(in.Table)
}

// uncopied returns the changes of t in the batch, without the rows of its predecessor. These come first.
func (f *feature) uncopied(t *catalog.Table) []row.Change {
	changes := f.changes[t.ID]
	for len(changes) > 0 && t.IsCopied(&changes[0]) {
		changes = changes[1:]
	}
	return changes
}
