package predicate

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer"
)

// Column is what a condition leaves of one column, in encoded keys.
type Column struct {
	Place int // in the schema
	Type  expr.Type

	// the column has one of Values; if there are none no row fulfils the condition
	Listed bool
	Values []expr.Value // of the column's type, ascending, each once

	Ranged bool   // Low or High says something
	Low    []byte // encodings from Low on
	High   []byte // and before High; nil: no end
}

// take applies the limit of one condition. It reports whether exactly the rows with Values fulfil
// that condition.
func (c *Column) take(l *expr.Limit) (whole bool) {
	switch {
	case l.None:
		c.keep(nil)
		return true
	case len(l.Values) > 0:
		return c.list(l.Values)
	case l.Prefix != "":
		key := materializer.EncodeTextPrefix(l.Prefix)
		c.from(key)
		c.until(After(key))
		return false
	}
	if low, err := materializer.EncodeKey(nil, []expr.Value{l.Low}); err == nil {
		if l.Above {
			low = After(low)
		}
		if low == nil { // nothing comes after it
			c.keep(nil)
		} else {
			c.from(low)
		}
	}
	if high, err := materializer.EncodeKey(nil, []expr.Value{l.High}); err == nil {
		if !l.Below {
			high = After(high)
		}
		c.until(high)
	}
	return false
}

// list leaves the values of a limit. Several values of a REAL may equal one of them, so they are
// not listed.
func (c *Column) list(values []expr.Value) (whole bool) {
	if c.Type.Kind == expr.Real || !materializer.CanBeKey(c.Type.Kind) {
		return false
	}
	own := make([]expr.Value, 0, len(values))
	for _, v := range values {
		if v.Kind() != c.Type.Kind || v.Kind() == expr.Decimal {
			var err error
			if v, err = expr.CastValue(v, c.Type); err != nil {
				continue // the column cannot hold it
			}
		}
		own = append(own, v)
	}
	c.keep(own)
	return true
}

func (c *Column) from(key []byte) {
	c.Ranged = true
	if bytes.Compare(key, c.Low) > 0 {
		c.Low = key
	}
}

// until excludes key and what follows; nil excludes nothing.
func (c *Column) until(key []byte) {
	if key != nil && (c.High == nil || bytes.Compare(key, c.High) < 0) {
		c.Ranged, c.High = true, key
	}
}

// keep leaves those of values that were possible before.
func (c *Column) keep(values []expr.Value) {
	slices.SortFunc(values, expr.Compare)
	values = slices.CompactFunc(values, func(a, b expr.Value) bool { return expr.Compare(a, b) == 0 })
	if c.Listed {
		values = slices.DeleteFunc(values, func(v expr.Value) bool {
			_, found := slices.BinarySearchFunc(c.Values, v, expr.Compare)
			return !found
		})
	}
	c.Listed, c.Values = true, values
}

// After returns the first key that does not begin with prefix, nil if there is none.
func After(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}
