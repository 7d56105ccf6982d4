package predicate

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Column describes the constraints that a condition places on one column. Ranges are expressed as
// encoded keys.
type Column struct {
	Place int // index in the schema
	Type  datum.Type

	// Listed reports that the column must equal one of Values. If Values is empty, no row satisfies
	// the condition.
	Listed bool
	Values []datum.Value // of the column's type, ascending and distinct

	Ranged bool   // Low or High is set
	Low    []byte // inclusive lower bound
	High   []byte // exclusive upper bound; nil: unbounded
}

// IsNull reports whether the column must be NULL.
func (c *Column) IsNull() bool { return len(c.Values) == 1 && c.Values[0].IsNull() }

// take applies the limit of one condition. It reports whether the condition is true for exactly the
// rows that have one of Values.
func (c *Column) take(l *operand.Limit) (whole bool) {
	switch {
	case l.None:
		c.keep(nil)
		return true
	case len(l.Values) > 0:
		return c.list(l.Values)
	case l.Prefix != "":
		key := row.EncodeTextPrefix(l.Prefix)
		c.from(key)
		c.until(storage.After(key))
		return false
	}
	if low, err := row.EncodeKey(nil, []datum.Value{l.Low}); err == nil {
		if l.Above {
			low = row.After(low, l.Low.Kind())
		}
		if low == nil { // no key is greater
			c.keep(nil)
		} else {
			c.from(low)
		}
	}
	if high, err := row.EncodeKey(nil, []datum.Value{l.High}); err == nil {
		if !l.Below {
			high = row.After(high, l.High.Kind())
		}
		c.until(high)
	}
	return false
}

// list restricts the column to the values of a limit. A REAL column is not restricted, because
// several of its values may equal one listed value.
func (c *Column) list(values []datum.Value) (whole bool) {
	if !c.canList() {
		return false
	}
	own := make([]datum.Value, 0, len(values))
	for _, v := range values {
		if v.Kind() != c.Type.Kind || v.Kind() == datum.Decimal {
			var err error
			if v, err = datum.CastAnyDigits(v, c.Type); err != nil {
				continue // the column cannot hold this value
			}
		}
		own = append(own, v)
	}
	c.keep(own)
	return true
}

func (c *Column) canList() bool { return c.Type.Kind != datum.Real && row.CanBeIndexed(c.Type.Kind) }

func (c *Column) from(key []byte) {
	c.Ranged = true
	if bytes.Compare(key, c.Low) > 0 {
		c.Low = key
	}
}

// until excludes key and all greater keys. A nil key excludes nothing.
func (c *Column) until(key []byte) {
	if key != nil && (c.High == nil || bytes.Compare(key, c.High) < 0) {
		c.Ranged, c.High = true, key
	}
}

// keep intersects the column's possible values with values.
func (c *Column) keep(values []datum.Value) {
	slices.SortFunc(values, datum.Compare)
	values = slices.CompactFunc(values, func(a, b datum.Value) bool { return datum.Compare(a, b) == 0 })
	if c.Listed {
		values = slices.DeleteFunc(values, func(v datum.Value) bool {
			_, found := slices.BinarySearchFunc(c.Values, v, datum.Compare)
			return !found
		})
	}
	c.Listed, c.Values = true, values
}
