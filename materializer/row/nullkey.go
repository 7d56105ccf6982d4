package row

import "kalamlog.dev/kalam/internal/sql/datum"

// Only the key of a materialized view can contain NULL. Such a column is encoded as a placeholder,
// and a bitmap of the NULL columns follows the key. Other keys have no bitmap.

// AppendKey appends the key of a complete row of s.
func AppendKey(dst []byte, s *Schema, values []datum.Value) (_ []byte, err error) {
	var nulls []byte
	for i, place := range s.Key {
		v, c := values[place], &s.Columns[place]
		if v.IsNull() && !c.NotNull {
			if nulls == nil {
				nulls = make([]byte, (len(s.Key)+7)/8)
			}
			nulls[i/8] |= 1 << (i % 8)
			v = placeholder(c.Type.Kind)
		}
		if dst, err = AppendKeyColumn(dst, v); err != nil {
			return nil, datum.InColumn(c.Name, err)
		}
	}
	return append(dst, nulls...), nil
}

// placeholder returns a value whose key encoding is valid for kind k.
func placeholder(k datum.Kind) datum.Value {
	switch k.Physical() {
	case datum.PhysicalBool:
		return datum.BoolOf(false)
	case datum.PhysicalDecimal, datum.PhysicalUUID:
		return datum.DecimalOf(0, 0, 0)
	case datum.PhysicalBytes:
		return datum.TextOf("")
	case datum.PhysicalInt16, datum.PhysicalInt32, datum.PhysicalInt64, datum.PhysicalFloat32, datum.PhysicalFloat64,
		datum.PhysicalNull, datum.PhysicalList:
	}
	return datum.IntOf(datum.BigInt, 0)
}

// restoreNulls applies the bitmap to the decoded key columns, and reports whether it is valid.
func restoreNulls(s *Schema, values []datum.Value, nulls []byte) (ok bool) {
	if len(nulls) != (len(s.Key)+7)/8 {
		return false
	}
	for i, place := range s.Key {
		if nulls[i/8]&(1<<(i%8)) == 0 {
			continue
		}
		if s.Columns[place].NotNull {
			return false
		}
		values[i], ok = datum.Value{}, true
	}
	return ok
}
