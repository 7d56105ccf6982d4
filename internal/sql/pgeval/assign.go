package pgeval

import (
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonb"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// assignFunctions implement assignments to subscripts. They take the old whole, the subscripts and the new part.
func assignFunctions() []builtin.Extension {
	return []builtin.Extension{
		calledOnNull(define("pg_array_assign(LIST, INTEGER, ANY) JSON", assignElement)),
		calledOnNull(define("pg_jsonb_assign(JSONB, LIST, JSONB) JSONB", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			return jsonb.Assign(b, v[0].RawString(), flattened(v[1]), v[2].RawString())
		})),
	}
}

func assignElement(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	if v[1].IsNull() {
		return datum.Value{}, invalid("22004", "array subscript in assignment must not be null")
	}
	old, index := flattened(v[0]), int(v[1].Int())
	if index < 1 || len(old) == 0 && index > 1 {
		return datum.Value{}, unsupported("an array that does not begin at the subscript 1")
	}
	if err := reserve(b, elementBytes*index); err != nil {
		return datum.Value{}, err
	}
	all := make([]datum.Value, max(len(old), index))
	copy(all, old)
	all[index-1] = v[2]
	return elementTexts(all), nil
}
