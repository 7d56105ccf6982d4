package duck

import (
	"strconv"
	"strings"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// child returns a reader for t, a part of a nested type. It destroys t.
func (r *reader) child(t capi.LogicalType) *reader {
	defer capi.DestroyLogicalType(&t)
	return (&reader{room: r.room, appendJSON: r.appendJSON}).of(t)
}

// list sets up the reader for LIST. An element is an offset into one child vector and a length.
func (r *reader) list(t capi.LogicalType) {
	elem := r.child(capi.ListTypeChildType(t))
	r.name, r.enumName = elem.name+"[]", elem.enumName
	r.attach = func(v capi.Vector) { elem.load(capi.ListVectorGetChild(v)) }
	r.decode = func(row int) datum.Value {
		entry := at[[2]uint64](r.data, row)
		return elements(elem, int(entry[0]), int(entry[1]))
	}
}

// array sets up the reader for ARRAY. Each row has the same number of elements in one child vector.
func (r *reader) array(t capi.LogicalType) {
	n := int(capi.ArrayTypeArraySize(t))
	elem := r.child(capi.ArrayTypeChildType(t))
	r.name = elem.name + "[" + strconv.Itoa(n) + "]"
	r.attach = func(v capi.Vector) { elem.load(capi.ArrayVectorGetChild(v)) }
	r.decode = func(row int) datum.Value { return elements(elem, row*n, n) }
}

func elements(elem *reader, from, n int) datum.Value {
	if !elem.room.take(n * int(unsafe.Sizeof(datum.Value{}))) {
		n = 0
	}
	vs := make([]datum.Value, n)
	for i := range vs {
		vs[i] = elem.value(from + i)
	}
	return datum.ListOf(vs)
}

// structure sets up the reader for STRUCT, which has one child vector for each field. The values
// are JSON objects, or JSON arrays if the fields have no names.
func (r *reader) structure(t capi.LogicalType) {
	n := int(capi.StructTypeChildCount(t))
	names, fields := make([]string, n), make([]*reader, n)
	parts := make([]string, n)
	for i := range n {
		names[i] = capi.StructTypeChildName(t, capi.IdxT(i))
		fields[i] = r.child(capi.StructTypeChildType(t, capi.IdxT(i)))
		parts[i] = sqlquote.Ident(names[i]) + " " + fields[i].name
	}
	r.attach = func(v capi.Vector) { loadFields(fields, v) }
	r.decode = func(row int) datum.Value { return object(names, fields, row) }
	if n > 0 && names[0] == "" { // as in row(1, 'a')
		for i, f := range fields {
			parts[i] = f.name
		}
		r.decode = func(row int) datum.Value { return tuple(fields, row) }
	}
	r.name = "STRUCT(" + strings.Join(parts, ", ") + ")"
}

func loadFields(fields []*reader, v capi.Vector) {
	for i, f := range fields {
		f.load(capi.StructVectorGetChild(v, capi.IdxT(i)))
	}
}

func object(names []string, fields []*reader, row int) datum.Value {
	dst := []byte{'{'}
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		if !f.room.take(len(names[i])) {
			break
		}
		dst = datum.AppendJSON(dst, datum.TextOf(names[i]))
		dst = append(dst, ':')
		dst = f.appendJSON(dst, f.value(row))
	}
	return datum.JSONOf(string(append(dst, '}')))
}

func tuple(fields []*reader, row int) datum.Value {
	dst := []byte{'['}
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = f.appendJSON(dst, f.value(row))
	}
	return datum.JSONOf(string(append(dst, ']')))
}

// mapping sets up the reader for MAP, which is stored as a list of keys and values. The values are
// JSON objects with the keys as text.
func (r *reader) mapping(t capi.LogicalType) {
	key := r.child(capi.MapTypeKeyType(t))
	val := r.child(capi.MapTypeValueType(t))
	r.name = "MAP(" + key.name + ", " + val.name + ")"
	r.attach = func(v capi.Vector) {
		loadFields([]*reader{key, val}, capi.ListVectorGetChild(v))
	}
	r.decode = func(row int) datum.Value {
		entry := at[[2]uint64](r.data, row)
		dst := []byte{'{'}
		for i := 0; i < int(entry[1]) && r.room.take(int(unsafe.Sizeof(datum.Value{}))); i++ {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = datum.AppendJSON(dst, datum.TextOf(key.value(int(entry[0])+i).String()))
			dst = append(dst, ':')
			dst = datum.AppendJSON(dst, val.value(int(entry[0])+i))
		}
		return datum.JSONOf(string(append(dst, '}')))
	}
}

// union sets up the reader for UNION, which is stored as a STRUCT of a tag and one field for each
// member. The values are the JSON of the member that is set.
func (r *reader) union(t capi.LogicalType) {
	n := int(capi.UnionTypeMemberCount(t))
	tag := &reader{}
	integers[uint8](tag, "UTINYINT", datum.SmallInt)
	fields, parts := []*reader{tag}, make([]string, n)
	for i := range n {
		member := r.child(capi.UnionTypeMemberType(t, capi.IdxT(i)))
		fields = append(fields, member)
		parts[i] = sqlquote.Ident(capi.UnionTypeMemberName(t, capi.IdxT(i))) + " " + member.name
	}
	r.name = "UNION(" + strings.Join(parts, ", ") + ")"
	r.attach = func(v capi.Vector) { loadFields(fields, v) }
	r.decode = func(row int) datum.Value {
		set := int(tag.value(row).Int()) + 1
		return datum.JSONOf(string(datum.AppendJSON(nil, fields[set].value(row))))
	}
}
