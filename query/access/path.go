package access

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/predicate"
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

	// The caller may set these two fields.
	Covering bool // rows may lack Raw and Row; see Covers and DecodeEntry
	Wanted   int  // the number of rows after which the caller will probably stop, or 0

	unique bool // each range has at most one row
	layout predicate.Index
	listed int  // leading columns that the condition fixes
	ranged bool // and it limits the one behind them
}

// Limited reports whether the condition leaves out a part of the table.
func (p *Path) Limited() bool { return p.listed > 0 || p.ranged || p.isPartial() }

func (p *Path) isPartial() bool { return len(p.layout.Requires) > 0 }

// String returns the name of the path in EXPLAIN.
func (p *Path) String() string {
	switch {
	case p.Keys != nil:
		return "key read"
	case p.Index != nil:
		return "index " + p.Index.Name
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
