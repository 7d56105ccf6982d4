package datafile

import (
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/materializer/row"
)

// Bounds has, by column id, the range in which the values of a row group's columns lie. Columns
// whose range is not known are missing.
type Bounds map[uint32]Range

// Range is the range of a column's values. The encodings as keys of all values that are not NULL
// are in [Low, High). Low is nil if there is no lower bound, High if there is no upper one.
type Range struct {
	Type      datum.Type // type of the values
	Low, High []byte
	Empty     bool // all values are NULL
}

// longestBound is the largest size, in bytes, of a value that is used as a bound. Bounds are kept
// in memory, and longer texts are rarely keys.
const longestBound = 256

// Bounds returns the bounds of each row group, which it takes from the file's footer.
func (r *Reader) Bounds() []Bounds {
	groups := r.file.Metadata().RowGroups
	out := make([]Bounds, len(groups))
	for i := range groups {
		out[i] = Bounds{}
		for place := range r.layout.columns {
			c := &r.layout.columns[place]
			m := &groups[i].Columns[place].MetaData
			if !row.CanBeKey(c.typ.Kind) {
				continue
			}
			switch s := &m.Statistics; {
			case s.NullCount == m.NumValues:
				out[i][c.id] = Range{Type: c.typ, Empty: true}
			case s.MinValue != nil && s.MaxValue != nil && slices.Contains(r.layout.digits, place):
				out[i][c.id] = Range{Type: c.typ, Low: c.neighbor(s.MinValue, -1), High: c.neighbor(s.MaxValue, 1)}
			case s.MinValue != nil && s.MaxValue != nil:
				out[i][c.id] = Range{Type: c.typ, Low: c.bound(s.MinValue), High: following(c.bound(s.MaxValue))}
			}
		}
	}
	return out
}

// Extremes returns the smallest and the largest value of a column in the whole file. Both are NULL
// if they are unknown, or if the column has no values.
func (r *Reader) Extremes(place int) (low, high datum.Value) {
	c := &r.layout.columns[place]
	for _, group := range r.file.Metadata().RowGroups {
		m := &group.Columns[place].MetaData
		s := &m.Statistics
		if s.NullCount == m.NumValues {
			continue
		}
		if !row.CanBeKey(c.typ.Kind) || s.MinValue == nil || s.MaxValue == nil || max(len(s.MinValue), len(s.MaxValue)) > longestBound {
			return datum.Value{}, datum.Value{}
		}
		if v := c.scalar(&c.typ, c.leaf.kind().Value(s.MinValue)); low.IsNull() || datum.Compare(v, low) < 0 {
			low = v
		}
		if v := c.scalar(&c.typ, c.leaf.kind().Value(s.MaxValue)); high.IsNull() || datum.Compare(v, high) > 0 {
			high = v
		}
	}
	return low, high
}

// bound returns the encoding as a key of a value from the footer, nil if the value is too long.
func (c *column) bound(plain []byte) []byte {
	if len(plain) > longestBound {
		return nil
	}
	key, err := row.EncodeKey(nil, []datum.Value{c.scalar(&c.typ, c.leaf.kind().Value(plain))})
	if err != nil {
		panic(fmt.Sprintf("datafile: bound of %s: %v", c.name, err)) // Bounds has checked CanBeKey
	}
	return key
}

// neighbor returns the key of the next value above or below a decimal from the footer. The long values that
// were truncated to it lie in between.
func (c *column) neighbor(plain []byte, direction int64) []byte {
	v := c.scalar(&c.typ, c.leaf.kind().Value(plain))
	next, _ := v.Unscaled().Add(numeric.Int128Of(direction)) // it has at most 38 digits
	key, _ := row.AppendKeyColumn(nil, v.WithUnscaled(next)) // every decimal has an encoding
	return key
}

// following returns the smallest key that is greater than key, and nil for nil.
func following(key []byte) []byte {
	if key == nil {
		return nil
	}
	return append(key, 0)
}

// kind returns the physical type of a leaf.
func (l leafType) kind() parquet.Kind {
	switch l {
	case leafBool:
		return parquet.Boolean
	case leafInt32, leafDecimal32:
		return parquet.Int32
	case leafInt64, leafDecimal64:
		return parquet.Int64
	case leafFloat:
		return parquet.Float
	case leafDouble:
		return parquet.Double
	case leafBytes:
		return parquet.ByteArray
	case leafUUID, leafDecimal128:
	}
	return parquet.FixedLenByteArray
}
