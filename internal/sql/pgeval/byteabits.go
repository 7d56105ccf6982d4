package pgeval

import (
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func byteaBitFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_get_byte(BLOB, INTEGER) INTEGER", accessBits(8)),
		define("pg_set_byte(BLOB, INTEGER, INTEGER) BLOB", accessBits(8)),
		define("pg_get_bit(BLOB, BIGINT) INTEGER", accessBits(1)),
		define("pg_set_bit(BLOB, BIGINT, INTEGER) BLOB", accessBits(1)),
	}
}

// accessBits reads the group of width bits at an index, or replaces it with a third argument.
func accessBits(width int64) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		s, i := v[0].Str(), v[1].Int()
		if count := int64(len(s)) * 8 / width; i < 0 || i >= count {
			return datum.Value{}, invalid("2202E", "index %d out of valid range, 0..%d", i, count-1)
		}
		at, shift, mask := i*width/8, i*width%8, byte(0xFF)>>(8-width)
		if len(v) == 2 {
			return intResult(int(s[at] >> shift & mask))
		}
		if width == 1 && v[2].Int()&^1 != 0 {
			return datum.Value{}, invalid("22023", "new bit must be 0 or 1")
		}
		out := []byte(s)
		out[at] = out[at]&^(mask<<shift) | byte(v[2].Int())<<shift
		return datum.BlobOf(out), nil
	}
}
