package result

import "kalamlog.dev/kalam/internal/sql/datum"

// set holds the rows of a result.
type set interface {
	// accepts reports whether put would keep a row with r's id and sort values.
	accepts(r *row) bool
	// put adds r, or replaces the row that has the same id.
	put(r *row)
	// remove removes the row with the given id, if it exists.
	remove(id string)
	// reset removes all rows so that the caller can put the current rows. After that, at least
	// reserve leading rows can be removed before changes fails with ErrRebuild.
	reset(reserve int)
	// touched reports whether the rows may have changed since the last call of changes, even
	// temporarily.
	touched() bool
	// changes returns the changes since its previous call. The first call compares with an empty
	// set. It may fail with ErrRebuild.
	changes() ([]Change, error)
	// rows returns the rows as of the last call of changes.
	rows() Rows
	// memory returns the approximate size of the set in bytes.
	memory() int
}

// newSet returns an empty set for the plan. The caller must call reset before the first put.
func newSet(p *Plan) set {
	if p.Order == nil {
		return &unorderedSet{pending: map[string][]byte{}}
	}
	return newOrderedSet(p)
}

// Rows are the rows of a result at one position. They are immutable.
type Rows interface {
	// Diff returns the changes from these rows to those of the same query at another position.
	Diff(now Rows) []Change
}

// Change describes a row that is inserted (Old is nil), deleted (New is nil) or updated. In an
// ordered result, From and To are the row's indexes before and after the change, in the list to
// which all preceding changes have been applied. In an unordered result, both are -1.
type Change struct {
	Old, New []byte // JSON
	From, To int
}

// ChangeBytes is the size of a Change, which shares its rows with the result.
const ChangeBytes = 64

// row is a row of a result.
type row struct {
	id   string        // unique within the result
	sort []datum.Value // values of ORDER BY; nil: unordered
	json []byte        // encoded for subscribers; immutable
}

// memory returns the approximate size of the row in bytes.
func (r *row) memory() int {
	n := 2*len(r.id) + len(r.json) + mapEntryBytes + rowBytes
	for _, v := range r.sort {
		n += v.Size()
	}
	return n
}

// rowBytes is the approximate size of a row, excluding the data that its fields refer to.
const rowBytes = 80
