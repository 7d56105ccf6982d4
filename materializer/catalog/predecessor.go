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

	// Ends has the number of Kafka offsets that each partition has used.
	Ends []log.Offset `json:"ends,omitempty"`
	// Renumbered tells that no consumer had read its offsets, so the copy uses them again and Ends is nil.
	// If such a table is kept, it has exactly one insertion for each copied row.
	Renumbered bool `json:"renumbered,omitempty"`
	// Copied has the number of insertions with which each partition of the copy begins. It is nil if
	// there is no earlier history, so that these count as changes.
	Copied []log.Offset `json:"copied,omitempty"`
	// Index is a log entry at which the predecessor of a materialized view still existed, or 0. The view has
	// no history up to it.
	Index log.Index `json:"index,omitempty"`
}

// End returns the element of p.Ends for a partition, or 0.
func (p Predecessor) End(id log.PartitionID) log.Offset {
	if int(id) < len(p.Ends) {
		return p.Ends[id]
	}
	return 0
}

// Predecessor returns the last of t.Predecessors, or the zero value.
func (t *Table) Predecessor() (p Predecessor) {
	if n := len(t.Predecessors); n > 0 {
		return t.Predecessors[n-1]
	}
	return p
}

// TopicOrigin returns the ID that t had when its Kafka offsets began.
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

// BaseOffset returns what Kafka and CHANGES add to the offsets of t, so that they never go back. It is
// the same for all partitions, because the copy moves rows between them.
func (t *Table) BaseOffset() (base int64) {
	for _, p := range t.Predecessors {
		if len(p.Ends) > 0 {
			base += int64(slices.Max(p.Ends))
		}
	}
	return base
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

// Earlier returns the predecessor of t, or nil if it is not kept. The result also has the schema versions
// of t, so that its rows are decoded with the current columns. It serves only to read changes.
func (c *Catalog) Earlier(t *Table) *Table {
	kept := c.DroppedTable(t.Predecessor().Table)
	if kept == nil {
		return nil
	}
	old := kept.Copy()
	old.Namespace, old.Name, old.Versions, old.Indexes, old.Keys = t.Namespace, t.Name, nil, nil, nil
	for i, s := range slices.Concat(kept.Versions, t.Versions) {
		old.Versions = append(old.Versions, &row.Schema{Version: uint32(i + 1), Columns: slices.Clone(s.Columns), Key: s.Key})
	}
	old.Prepare()
	return old
}
