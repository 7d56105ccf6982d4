package duck

// #include "dates.h"
import "C"

import (
	"encoding/binary"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// kalam_convert_bytes casts texts to BLOB, or blobs to JSON, within the copy that convert_bytes of
// dates.c has made of them. Neither cast makes a value longer. Go must not allocate in DuckDB here:
// the exception for the memory limit cannot pass through Go and would end the process.
//
//export kalam_convert_bytes
func kalam_convert_bytes(info unsafe.Pointer, count C.uint64_t, output unsafe.Pointer) C.bool {
	defer exemptThread()()
	out := capi.Vector{Ptr: output}
	logical := capi.VectorGetColumnType(out)
	defer capi.DestroyLogicalType(&logical)
	from, to := datum.Blob, datum.Type{Kind: datum.JSON}
	if capi.GetTypeId(logical) == capi.TypeBlob {
		from, to.Kind = datum.Text, datum.Blob
	}
	data, valid := capi.VectorGetData(out), capi.VectorGetValidity(out)
	all := true
	for i := range int(count) {
		if valid != nil && !capi.ValidityRowIsValid(valid, capi.IdxT(i)) {
			continue
		}
		v, err := datum.Convert(datum.StringOf(from, string(vector.BytesAt(data, i))), to)
		if err == nil {
			shortenTo(data, i, v.Str())
		} else if all = false; !failCast(info, output, i, problem.As(err).Message) {
			break
		}
	}
	return C.bool(all)
}

// shortenTo overwrites an element of a vector of texts with s, which must not be longer. An element
// is its length and either up to 12 bytes, or the first 4 and a pointer to all.
func shortenTo(data unsafe.Pointer, row int, s string) {
	const inline = 12
	element := vector.At[[4 + inline]byte](data, row)
	if len(s) <= inline {
		clear(element[:])
		copy(element[4:], s)
	} else {
		copy(vector.BytesAt(data, row), s)
		copy(element[4:8], s)
	}
	binary.NativeEndian.PutUint32(element[:], uint32(len(s)))
}
