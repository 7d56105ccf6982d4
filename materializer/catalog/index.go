package catalog

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Index is a secondary index, which orders the keys of a table by some of its columns. Starting
// with the entry that defines it, apply updates it in the same batch as the rows. Older rows are
// backfilled in ranges (see indexing.Range), after which the index is Ready.
type Index struct {
	ID      uint32   `json:"id"` // never reused within the table
	Name    string   `json:"name"`
	Comment string   `json:"comment,omitempty"`
	Columns []uint32 `json:"columns"`           // column IDs
	Ready   bool     `json:"ready,omitempty"`   // the backfill is complete
	Created int64    `json:"created"`           // microseconds
	Primary bool     `json:"primary,omitempty"` // see SyncPrimaryIndex
	// Implicit marks the index of Table.FormerKey, which is not listed. It needs feature.Recovery.
	Implicit bool `json:"implicit,omitempty"`

	// Unique marks an index of a materialized view whose query returns no duplicates for it. It needs feature.Pipelines.
	Unique bool `json:"unique,omitempty"`

	// Declared is set if CREATE INDEX had more than a list of columns. Columns then has the leading
	// plain columns. If there are none, the index has no entries, unless it is Computed.
	Declared *Key `json:"declared,omitempty"`

	// The next three fields require feature.Safeguards. Computed tells that an entry continues after
	// Columns with the first expression of Declared, and with a number of Further parts.
	Computed bool `json:"computed,omitempty"`
	Further  int  `json:"further,omitempty"`
	Partial  bool `json:"partial,omitempty"` // only the rows that satisfy Declared.Where have entries

	// Inverted lists the parts of Declared that are text search vectors. If there are any, a row has an
	// entry for each of their lexemes, and no other. It requires feature.Routines.
	Inverted []int `json:"inverted,omitempty"`

	lagging bool // see markLagging
}

// Usable reports whether this node has all entries of the index, so that readers may use it.
func (ix *Index) Usable() bool { return ix.Ready && !ix.lagging && !ix.IsUnused() }

// IsUnused reports whether ix is only a definition, without entries.
func (ix *Index) IsUnused() bool {
	return ix.Declared != nil && len(ix.Columns) == 0 && !ix.Computed && !ix.IsInverted()
}

// Declaration describes an index of t in the form of a key.
func (t *Table) Declaration(ix *Index) *Key {
	k := *cmp.Or(ix.Declared, new(Key))
	k.ID, k.Name, k.Comment, k.IsIndex = ix.ID, ix.Name, ix.Comment, true
	for i, id := range ix.Columns {
		if implied := t.Kind == User && i == 0 && len(ix.Columns) > 1 && id == t.Schema().Columns[0].ID; ix.Declared == nil && !implied {
			k.Parts = append(k.Parts, KeyPart{Column: id})
		}
	}
	return &k
}

// Limits of indexes.
const (
	MaxIndexes        = 32
	MaxIndexedColumns = 8
	MaxIndexedKey     = 8192 // a row key of at least this length goes in the entry's value
)

// MaxIndexedText is the maximum number of bytes of a TEXT or BLOB value in an index entry. Longer
// values are truncated.
const MaxIndexedText = 1024

// Index returns the index with the given name, or nil.
func (t *Table) Index(name string) *Index {
	for _, ix := range t.Indexes {
		if ix.Name == name {
			return ix
		}
	}
	return nil
}

// IndexedColumns returns the positions of an index's columns in the newest schema.
func (t *Table) IndexedColumns(ix *Index) []int {
	places := make([]int, len(ix.Columns))
	for i, id := range ix.Columns {
		places[i] = t.Schema().ColumnByID(id)
	}
	return places
}

// IndexPlan holds the data that is precomputed for an index.
type IndexPlan struct {
	*Index
	positions  []int
	programs   []*expr.Program         // of a Computed or Inverted index
	condition  *expr.Program           // of a Partial index
	Partitions []storage.PartitionName // by partition of the table
}

// IndexPlans returns the plans of t's indexes. The caller must not modify them.
func (t *Table) IndexPlans() []*IndexPlan { return t.plan().indexes }

func (t *Table) newIndexPlans() []*IndexPlan {
	var plans []*IndexPlan
	for _, ix := range t.Indexes {
		if ix.IsUnused() {
			continue
		}
		p := t.PlanIndex(ix)
		for i := range t.Partitions {
			p.Partitions = append(p.Partitions, statekey.Index(t.ID, ix.ID, log.PartitionID(i)))
		}
		plans = append(plans, p)
	}
	return plans
}

// PlanIndex returns a new plan without Partitions. ix may stand for a key.
func (t *Table) PlanIndex(ix *Index) *IndexPlan {
	p := &IndexPlan{Index: ix, positions: t.IndexedColumns(ix)}
	p.compile(t)
	return p
}

// Each column of an entry is preceded by one of these bytes, so that NULL sorts last.
const (
	indexedValue = 1
	indexedNull  = 2
)

// The flags in an entry's value, which share a varint with the length of the columns.
const (
	// entryTruncated means that a column or the row key is truncated in the entry's key, so
	// adjacent entries may be out of order.
	entryTruncated = 1
	// entryLongKey means that the row key follows.
	entryLongKey = 2
	entryBits    = 2
)

// AppendEntry writes the index entry of a row to dst, which must be empty. The entry's key is
// entry[:split], and the remainder is its value. The result is nil if the row has no entry.
func (ix *IndexPlan) AppendEntry(dst []byte, r *row.Row, key []byte) (entry []byte, split int, err error) {
	if ix.omits(r) {
		return nil, 0, nil
	}
	flags := 0
	for _, place := range ix.positions {
		v := r.Column(place)
		if v.IsNull() {
			dst = append(dst, indexedNull)
			continue
		}
		var cut bool
		if v, cut = truncateText(v); cut {
			flags |= entryTruncated
		}
		if dst, err = row.AppendKeyColumn(append(dst, indexedValue), v); err != nil {
			return nil, 0, fmt.Errorf("index %s: %w", ix.Name, err)
		}
	}
	dst, computed := ix.appendComputed(dst, r)
	flags |= computed
	columns := len(dst)
	if len(key) < MaxIndexedKey {
		dst = append(dst, key...)
	} else {
		sum := sha256.Sum256(key)
		dst = append(append(dst, key[:MaxIndexedKey-len(sum)]...), sum[:]...)
		flags |= entryTruncated | entryLongKey
	}
	split = len(dst)
	dst = binary.AppendUvarint(dst, uint64(columns<<entryBits|flags))
	if flags&entryLongKey != 0 {
		dst = append(dst, key...)
	}
	return dst, split, nil
}

func truncateText(v datum.Value) (datum.Value, bool) {
	switch {
	case v.Kind() == datum.Text && len(v.Str()) > MaxIndexedText:
		return datum.TextOf(v.Str()[:MaxIndexedText]), true
	case v.Kind().HasSortKey():
		return truncateText(datum.StringOf(datum.Blob, v.SortKey()))
	case v.Kind() == datum.Blob && len(v.Str()) > MaxIndexedText:
		return datum.BlobOf([]byte(v.Str()[:MaxIndexedText])), true
	}
	return v, false
}

// KeyOfEntry returns the key of the row that an index entry refers to.
func KeyOfEntry(e storage.Entry) (key []byte, cut bool, err error) {
	d := codec.Decoder{Src: e.Value}
	head := d.Uvarint()
	columns := head >> entryBits
	if d.Bad || columns > uint64(len(e.Key)) {
		return nil, false, fmt.Errorf("index entry: %w", row.ErrDamaged)
	}
	if head&entryLongKey != 0 {
		return d.Src, true, nil
	}
	return e.Key[columns:], head&entryTruncated != 0, nil
}

// AppendIndexed appends the index encoding of v to dst, which holds the encoding of the preceding
// columns.
func AppendIndexed(dst []byte, v datum.Value) ([]byte, error) {
	if v.IsNull() {
		return append(dst, indexedNull), nil
	}
	v, _ = truncateText(v)
	return row.AppendKeyColumn(append(dst, indexedValue), v)
}

// CutIndexed decodes the first column of an entry that is not truncated.
func CutIndexed(t datum.Type, entry []byte) (v datum.Value, rest []byte, ok bool) {
	switch {
	case len(entry) == 0:
		return v, nil, false
	case entry[0] == indexedNull:
		return v, entry[1:], true
	}
	return row.CutKeyColumn(t, entry[1:])
}

// IndexedValues returns the prefix of the entries that start with prefix and have a value in the
// next column.
func IndexedValues(prefix []byte) []byte { return append(slices.Clip(prefix), indexedValue) }

// IndexedNulls returns the prefix of the entries that start with prefix and have NULL in the next
// column. They sort after those of IndexedValues.
func IndexedNulls(prefix []byte) []byte { return append(slices.Clip(prefix), indexedNull) }

// EntryKey returns the key of a row's entry, or nil. The results correspond to Entry and Cut of
// materializer.IndexedRow.
func (ix *IndexPlan) EntryKey(row *row.Row, key []byte) (entry []byte, cut bool, err error) {
	entry, split, err := ix.AppendEntry(nil, row, key)
	if entry == nil {
		return nil, false, err
	}
	_, cut, err = KeyOfEntry(storage.Entry{Key: entry[:split], Value: entry[split:]})
	return entry[:split], cut, err
}

// Index returns the index with the given name in a namespace, and its table. Both are nil if there
// is no such index. For the name of a unique key, only the index is nil.
func (c *Catalog) Index(namespace, name string) (*Table, *Index) {
	t, ok := c.tables.byIndex.Get(nameKey(namespace, name))
	if !ok {
		return nil, nil
	}
	return t, t.Index(name)
}

// IndexedTable returns the table that has an index, a unique key or a primary key with a name, or nil.
func (c *Catalog) IndexedTable(namespace, name string) *Table {
	if t, _ := c.Index(namespace, name); t != nil {
		return t
	}
	for t := range c.tables.in(namespace) {
		if t.PrimaryKeyName() == name && t.HasStoredPrimaryKey() {
			return t
		}
	}
	return nil
}

// IndexNames returns the names that t occupies among the indexes of its namespace.
func (t *Table) IndexNames() (names []string) {
	for _, ix := range t.Indexes {
		names = append(names, ix.Name)
	}
	for _, k := range t.Keys {
		if k.IsUnique() {
			names = append(names, k.Name)
		}
	}
	return names
}
