package duck

// #include "dates.h"
import "C"

import (
	"math"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// Package expr has casts of its own: of TEXT to BLOB, of BLOB to JSON and of floats to DECIMAL.
// They replace DuckDB's, so that a cast has one meaning. dates.c registers them.

// kalam_convert casts the floats of a vector to DECIMAL with expr.Convert. DuckDB calls it on its own threads.
//
//export kalam_convert
func kalam_convert(info unsafe.Pointer, count C.uint64_t, input, output unsafe.Pointer) C.bool {
	defer exemptThread()()
	in, out := capi.Vector{Ptr: input}, capi.Vector{Ptr: output}
	from, to := capi.VectorGetColumnType(in), capi.VectorGetColumnType(out)
	defer capi.DestroyLogicalType(&from)
	defer capi.DestroyLogicalType(&to)
	target := datum.Type{Kind: datum.Decimal, Precision: capi.DecimalWidth(to), Scale: capi.DecimalScale(to)}
	room := vector.Room(math.MaxInt64)
	r, w := vector.NewReader(from, &room), vector.NewWriter(target)
	r.Load(in)
	w.Load(out)
	all := true
	for i := range int(count) {
		v, err := datum.Convert(r.Value(i), target)
		if err == nil {
			w.Put(i, v)
		} else if all = false; !failCast(info, output, i, problem.As(err).Message) {
			break
		}
	}
	return C.bool(all)
}

// failCast reports that a row cannot be cast. It returns true if the row has become NULL and the
// cast continues, as in TRY_CAST.
func failCast(info, output unsafe.Pointer, row int, message string) bool {
	text := C.CString(message)
	defer C.free(unsafe.Pointer(text))
	if C.duckdb_cast_function_get_cast_mode(info) == 0 {
		C.duckdb_cast_function_set_error(info, text)
		return false
	}
	C.duckdb_cast_function_set_row_error(info, text, C.uint64_t(row), output)
	return true
}
