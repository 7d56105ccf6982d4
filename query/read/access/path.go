package access

import (
	"bytes"
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/postings"
)

// Path is the way to a statement's rows in the state: keys, or ranges of the key or of an index.
type Path struct {
	Table *catalog.Table
	Keys  [][]datum.Value // the rows have these keys, or fewer exist
	// unless there are keys: what ranges are of; nil: the rows by their key
	Index      *catalog.Index
	Ranges     []storage.Range   // in the order to read them
	Partitions []log.PartitionID // that hold the ranges
	Ordered    bool              // rows come in the order asked for
	User       string            // only this user's rows of a user table; empty: those of all
	Search     *postings.Search  // see Searching

	// The caller may set these two fields.
	Covering bool // rows may lack Raw and Row; see Covers and DecodeEntry
	Wanted   int  // the number of rows after which the caller will probably stop, or 0

	within *Path // has all rows that Search must find; may be nil
	unique bool  // each range has at most one row
	layout predicate.Index
	listed int  // leading columns that the condition fixes
	ranged bool // and it limits the one behind them
}

// Limited reports whether the condition leaves out a part of the table.
func (p *Path) Limited() bool { return p.listed > 0 || p.ranged || p.isPartial() || p.Search != nil }

func (p *Path) isPartial() bool { return len(p.layout.Requires) > 0 }

// String returns the name of the path in EXPLAIN.
func (p *Path) String() string {
	switch {
	case p.Keys != nil:
		return "key read"
	case p.Index != nil:
		return "index " + p.Index.Name
	case p.Search != nil:
		return "inverted index " + p.Search.Index.Name
	case p.Limited():
		return "key range"
	}
	return "rows in the order of the key"
}

// Order is a column to sort by. NULLs come last unless NullsFirst, whatever the direction.
type Order struct {
	Place      int
	Desc       bool
	NullsFirst bool
}

// To returns the best path to the rows that a condition leaves, in the order asked for. Whole keys
// are best, then unique constraints. Otherwise To takes the key or the index of which the condition
// fixes the most leading columns; among equals the one whose next column is limited, then one that has
// the order, then a partial index, then the key.
func To(r *predicate.Rows, order []Order) *Path {
	best := Through(nil, r, order)
	if best.Keys != nil {
		return best
	}
	for _, ix := range r.Indexes() {
		p := Through(ix, r, order)
		if p != nil && (p.Limited() || p.Ordered && len(order) > 0) && p.compare(best, len(order) > 0) > 0 {
			best = p
		}
	}
	return best
}

// Through returns the path through an index, or through the key if ix is nil. The result is nil if ix
// may lack some of the rows.
func Through(ix *catalog.Index, r *predicate.Rows, order []Order) *Path {
	t := r.Table
	layout := r.Index(ix)
	if slices.ContainsFunc(layout.Requires, func(place int) bool { return r.Column(place) == nil }) {
		return nil
	}
	sp := &space{schema: t.Schema(), columns: layout.Places, index: ix}
	var constraint *catalog.Key
	if ix != nil {
		constraint = t.KeyByID(ix.ID)
	} else if keys, ok := r.KeysUpTo(predicate.MaxLookups); ok {
		return ToKeys(t, keys...)
	}
	if constraint != nil && slices.ContainsFunc(sp.columns, func(place int) bool { return sp.nullable(r, place) }) {
		return nil
	}
	p := sp.path(r, order)
	p.Table, p.Partitions, p.User, p.layout = t, r.Partitions(), r.User(), layout
	p.unique = constraint != nil && constraint.IsStrict() && p.listed == len(sp.columns)
	return p
}

// Unpartitioned returns an equally narrow path through the entries of a foreign key, which need one seek
// instead of one for each partition. It returns p if there is none, or if only p covers places.
func (p *Path) Unpartitioned(r *predicate.Rows, places []int) *Path {
	if p.Index == nil || len(p.Partitions) < 2 || p.isShared() || p.ranged || p.listed == 0 {
		return p
	}
	for _, ix := range r.Indexes() {
		q := Through(ix, r, nil)
		if q != nil && q.isShared() && q.compare(p, false) == 0 && slices.Equal(q.layout.Places, p.layout.Places[:p.listed]) &&
			(q.Covers(places) || !p.Covers(places)) {
			return q
		}
	}
	return p
}

// Shape returns the number of leading columns that the condition fixes, whether it limits the next
// one, and whether the fixed ones identify a row.
func (p *Path) Shape() (fixed int, ranged, unique bool) { return p.listed, p.ranged, p.unique }

// ToKeys returns the path to the rows with some keys.
func ToKeys(t *catalog.Table, keys ...[]datum.Value) *Path {
	return &Path{Table: t, Keys: keys, unique: true, listed: len(t.Schema().Key), layout: predicate.Index{Places: t.Schema().Key}}
}

// compare is positive if p is the better path.
func (p *Path) compare(q *Path, sorted bool) int {
	return cmp.Or(compareBools(p.unique, q.unique), cmp.Compare(p.listedBeyond(q), q.listedBeyond(p)), compareBools(p.ranged, q.ranged),
		compareBools(sorted && p.Ordered, sorted && q.Ordered), compareBools(p.isPartial(), q.isPartial()))
}

// listedBeyond counts the fixed columns of p, except those that the condition of q's index fixes too.
func (p *Path) listedBeyond(q *Path) (n int) {
	for _, place := range p.layout.Places[:p.listed] {
		if !slices.Contains(q.layout.Fixes, place) {
			n++
		}
	}
	return n
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Contains returns a test that holds for the rows that satisfy the condition of p, and only for rows
// that p leads to. It returns nil for a list of keys, a search, and a constraint that is not plain.
func (p *Path) Contains() func(*Row) bool {
	switch {
	case p.Keys != nil, p.Search != nil:
		return nil
	case p.Index == nil:
		return func(r *Row) bool { return p.isInRanges(r, r.Key) }
	}
	var required []int // a constraint has no entries with NULL
	if k := p.Table.KeyByID(p.Index.ID); k != nil && !k.IsPlain() {
		return nil
	} else if k != nil {
		required = p.Table.IndexedColumns(p.Index)
	}
	index := p.Table.PlanIndex(p.Index)
	return func(r *Row) bool {
		entry, _, _ := index.EntryKey(&r.Row, r.Key) // nil after an error
		return entry != nil && p.isInRanges(r, entry) && !slices.ContainsFunc(required, func(place int) bool { return r.Row.Column(place).IsNull() })
	}
}

func (p *Path) isInRanges(r *Row, entry []byte) bool {
	return !p.isForeign(&r.IndexedRow) && slices.Contains(p.Partitions, r.Partition) &&
		slices.ContainsFunc(p.Ranges, func(in storage.Range) bool {
			return bytes.Compare(entry, in.Start) >= 0 && (in.End == nil || bytes.Compare(entry, in.End) < 0)
		})
}

// Covers reports whether the entries of the path's index have the exact values of some columns.
func (p *Path) Covers(places []int) bool {
	t := p.Table
	if p.Index == nil || p.User != "" || t.Derived != nil {
		return false
	}
	held := slices.Concat(t.IndexedColumns(p.Index), t.Schema().Key)
	return !slices.ContainsFunc(places, func(place int) bool { return !slices.Contains(held, place) }) &&
		!slices.ContainsFunc(held, func(place int) bool {
			k := t.Schema().Columns[place].Type.Kind
			return !row.CanBeKey(k) || k == datum.Real || k == datum.Double // a key has no -0
		})
}

// DecodeEntry sets the columns of the index and of the key in values, which has an element for each
// column of the table.
func (p *Path) DecodeEntry(r *Row, values []datum.Value) error {
	s := p.Table.Schema()
	rest := r.Entry
	var ok bool
	for _, id := range p.Index.Columns {
		place := s.ColumnByID(id)
		if values[place], rest, ok = catalog.CutIndexed(s.Columns[place].Type, rest); !ok {
			return row.ErrDamaged
		}
	}
	rest = r.Key
	for _, place := range s.Key {
		if values[place], rest, ok = row.CutKeyColumn(s.Columns[place].Type, rest); !ok {
			return row.ErrDamaged
		}
	}
	return nil
}

// Count returns the number of seeks and entries on some paths, without reading their rows. It stops at
// a number above most. It also returns such a number after an error, which reading the rows reports.
func Count(v *materializer.View, paths []*Path, most int) (n int) {
	var heads []head
	for _, p := range paths {
		n += len(p.Keys) + len(p.Ranges)*len(p.Partitions)
	}
	for _, p := range paths {
		if p.Search != nil {
			n += p.countMatches(v, most-n)
			continue
		}
		for i := 0; i < len(p.Ranges) && n <= most; i++ {
			heads = p.appendHeads(heads[:0], p.Ranges[i])
			for j := range heads {
				n += heads[j].count(p, v, most-n)
			}
		}
	}
	return n
}

func (h *head) count(p *Path, v *materializer.View, most int) (n int) {
	for ; n <= most; n++ {
		h.ready = false
		if h.advance(p, v) != nil {
			return most + 1
		}
		if !h.ready {
			break
		}
	}
	return n
}

// AreLimited reports whether all paths are Limited.
func AreLimited(paths []*Path) bool {
	return !slices.ContainsFunc(paths, func(p *Path) bool { return !p.Limited() })
}
