package catalog

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Predecessor is a table that a copy has replaced in order to change its primary key. It has the earlier
// history of that copy for as long as it is among Catalog.DroppedTables. It needs feature.Recovery.
type Predecessor struct {
	Table      log.TableID `json:"table"`
	Until      int64       `json:"until"`       // microseconds
	NextColumn uint32      `json:"next_column"` // exceeds the IDs of all its columns

	// Ends has the end offset of each partition.
	Ends []log.Offset `json:"ends,omitempty"`
	// Renumbered tells that the copy uses its offsets again. Only earlier releases set it.
	Renumbered bool `json:"renumbered,omitempty"`
	// Loaded tells that it has exactly one insertion for each copied row, and no other change. Kafka and
	// CHANGES give each insertion the partition and offset of its copy.
	Loaded bool `json:"loaded,omitempty"`
	// Interim tells that one transaction has created and replaced it, so that no client knows its key.
	Interim bool `json:"interim,omitempty"`
	// Copied has the end offset of the insertions with which each partition of the copy begins. It is nil
	// if there is no earlier history, so that these count as changes.
	Copied []log.Offset `json:"copied,omitempty"`
	// Index is a log entry at which the predecessor of a materialized view still existed, or 0. The view has
	// no history up to it.
	Index log.Index `json:"index,omitempty"`
}

// Predecessor returns the last of t.Predecessors, or the zero value.
func (t *Table) Predecessor() (p Predecessor) {
	if n := len(t.Predecessors); n > 0 {
		return t.Predecessors[n-1]
	}
	return p
}

// TopicOrigin returns the ID that t had when its offsets began.
func (t *Table) TopicOrigin() log.TableID {
	id := t.ID
	for i := len(t.Predecessors) - 1; i >= 0 && !t.Predecessors[i].Renumbered; i-- {
		id = t.Predecessors[i].Table
	}
	return id
}

// HasHadID reports whether id is that of t or of one of its predecessors.
func (t *Table) HasHadID(id log.TableID) bool {
	return t.ID == id || slices.ContainsFunc(t.Predecessors, func(p Predecessor) bool { return p.Table == id })
}

// TableOrSuccessor is like TableByID, but also accepts the ID of a predecessor.
func (c *Catalog) TableOrSuccessor(id log.TableID) *Table {
	if t := c.TableByID(id); t != nil {
		return t
	}
	for _, t := range c.AllTables() {
		if t.HasHadID(id) {
			return t
		}
	}
	return nil
}

// FirstOffset returns Table.FirstOffset of a stored table, or 0.
func (c *Catalog) FirstOffset(id log.TableID) log.Offset {
	if t := c.StoredTable(id); t != nil {
		return t.FirstOffset
	}
	return 0
}

// IsCopied reports whether a change of t only repeats a row of its predecessor.
func (t *Table) IsCopied(c *row.Change) bool {
	copied := t.Predecessor().Copied
	return copied != nil && c.Offset < copied[c.Partition.ID]
}

// IsReplaced reports whether t is kept only as the history of another table.
func (t *Table) IsReplaced() bool { return t.Dropped != nil && t.Dropped.Successor != 0 }

// Latest returns the last successor of a stored table, t itself if it has none, or nil if one is deleted.
func (c *Catalog) Latest(t *Table) *Table {
	for t != nil && t.IsReplaced() {
		t = c.StoredTable(t.Dropped.Successor)
	}
	return t
}

// Earlier returns the predecessor of t, or nil if it is not kept. The result also has the schema versions
// of t, so that its rows are decoded with the current columns. It serves only to read changes.
func (c *Catalog) Earlier(t *Table) *Table {
	kept := c.DroppedTable(t.Predecessor().Table)
	if kept == nil {
		return nil
	}
	old := kept.Copy()
	old.Namespace, old.Name, old.Versions, old.Indexes, old.Keys = t.Namespace, t.Name, nil, nil, nil
	old.Checks = t.Checks
	for i, s := range slices.Concat(kept.Versions, t.Versions) {
		old.Versions = append(old.Versions, &row.Schema{
			Version: uint32(i + 1), Columns: slices.Clone(s.Columns), Key: s.Key, Conversion: s.Conversion, Using: s.Using,
		})
	}
	joinConvertedKeys(old.Versions)
	old.Prepare()
	return old
}

// joinConvertedKeys gives the former versions of a converted key column the ID of its last one. Their
// values are then read with a cast, and are NULL only where that fails. A column with a row.Conversion
// needs no such approximation.
func joinConvertedKeys(versions []*row.Schema) {
	last := map[uint32]uint32{} // by Column.Number
	for _, s := range versions {
		for i, c := range s.Columns {
			if s.IsKey(i) || last[c.Number()] != 0 {
				last[c.Number()] = c.ID
			}
		}
	}
	for _, s := range versions {
		if s.Conversion != nil {
			delete(last, s.Columns[s.ColumnByID(s.Conversion.Column)].Number())
		}
	}
	for _, s := range versions {
		for i := range s.Columns {
			if c := &s.Columns[i]; last[c.Number()] > c.Number() {
				c.ID, c.Replaces = last[c.Number()], c.Number()
			}
		}
	}
}

// WithEarlier returns t and the results of Earlier for all its kept predecessors, the latest first.
func (c *Catalog) WithEarlier(t *Table) (all []*Table) {
	for ; t != nil; t = c.Earlier(t) {
		all = append(all, t)
	}
	return all
}
