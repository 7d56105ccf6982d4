package row

import "kalamlog.dev/kalam/internal/sql/expr"

// Only the key of a materialized view can contain NULL. Such a column is encoded as a placeholder,
// and a bitmap of the NULL columns follows the key. Other keys have no bitmap.

// AppendKey appends the key of a complete row of s.
func AppendKey(dst []byte, s *Schema, values []expr.Value) (_ []byte, err error) {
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
			return nil, expr.InColumn(c.Name, err)
		}
	}
	return append(dst, nulls...), nil
}

// placeholder returns a value whose key encoding is valid for kind k.
func placeholder(k expr.Kind) expr.Value {
	switch k.Physical() {
	case expr.PhysicalBool:
		return expr.BoolOf(false)
	case expr.PhysicalDecimal, expr.PhysicalUUID:
		return expr.DecimalOf(0, 0, 0)
	case expr.PhysicalBytes:
		return expr.TextOf("")
	case expr.PhysicalInt16, expr.PhysicalInt32, expr.PhysicalInt64, expr.PhysicalFloat32, expr.PhysicalFloat64,
		expr.PhysicalNull, expr.PhysicalList:
	}
	return expr.IntOf(expr.BigInt, 0)
}

// restoreNulls applies the bitmap to the decoded key columns, and reports whether it is valid.
func restoreNulls(s *Schema, values []expr.Value, nulls []byte) (ok bool) {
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
		values[i], ok = expr.Value{}, true
	}
	return ok
}
