package vector

import (
	"strconv"
	"strings"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// child returns a reader for t, a part of a nested type. It destroys t.
func (r *Reader) child(t capi.LogicalType) *Reader {
	defer capi.DestroyLogicalType(&t)
	return (&Reader{room: r.room, appendJSON: r.appendJSON}).of(t)
}

// list sets up the reader for LIST. An element is an offset into one child vector and a length.
func (r *Reader) list(t capi.LogicalType) {
	elem := r.child(capi.ListTypeChildType(t))
	r.Name, r.EnumName = elem.Name+"[]", elem.EnumName
	r.attach = func(v capi.Vector) { elem.Load(capi.ListVectorGetChild(v)) }
	r.Decode = func(row int) datum.Value {
		entry := At[[2]uint64](r.data, row)
		return elements(elem, int(entry[0]), int(entry[1]))
	}
}

// array sets up the reader for ARRAY. Each row has the same number of elements in one child vector.
func (r *Reader) array(t capi.LogicalType) {
	n := int(capi.ArrayTypeArraySize(t))
	elem := r.child(capi.ArrayTypeChildType(t))
	r.Name = elem.Name + "[" + strconv.Itoa(n) + "]"
	r.attach = func(v capi.Vector) { elem.Load(capi.ArrayVectorGetChild(v)) }
	r.Decode = func(row int) datum.Value { return elements(elem, row*n, n) }
}

func elements(elem *Reader, from, n int) datum.Value {
	if !elem.room.take(n * int(unsafe.Sizeof(datum.Value{}))) {
		n = 0
	}
	vs := make([]datum.Value, n)
	for i := range vs {
		vs[i] = elem.Value(from + i)
	}
	return datum.ListOf(vs)
}

// structure sets up the reader for STRUCT, which has one child vector for each field. The values
// are JSON objects, or JSON arrays if the fields have no names.
func (r *Reader) structure(t capi.LogicalType) {
	n := int(capi.StructTypeChildCount(t))
	names, fields := make([]string, n), make([]*Reader, n)
	parts := make([]string, n)
	for i := range n {
		names[i] = capi.StructTypeChildName(t, capi.IdxT(i))
		fields[i] = r.child(capi.StructTypeChildType(t, capi.IdxT(i)))
		parts[i] = sqlquote.Ident(names[i]) + " " + fields[i].Name
	}
	r.attach = func(v capi.Vector) { loadFields(fields, v) }
	r.Decode = func(row int) datum.Value { return object(names, fields, row) }
	if n > 0 && names[0] == "" { // as in row(1, 'a')
		for i, f := range fields {
			parts[i] = f.Name
		}
		r.Decode = func(row int) datum.Value { return tuple(fields, row) }
	}
	r.Name = "STRUCT(" + strings.Join(parts, ", ") + ")"
}

func loadFields(fields []*Reader, v capi.Vector) {
	for i, f := range fields {
		f.Load(capi.StructVectorGetChild(v, capi.IdxT(i)))
	}
}

func object(names []string, fields []*Reader, row int) datum.Value {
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
		dst = f.appendJSON(dst, f.Value(row))
	}
	return datum.JSONOf(string(append(dst, '}')))
}

func tuple(fields []*Reader, row int) datum.Value {
	dst := []byte{'['}
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = f.appendJSON(dst, f.Value(row))
	}
	return datum.JSONOf(string(append(dst, ']')))
}

// mapping sets up the reader for MAP, which is stored as a list of keys and values. The values are
// JSON objects with the keys as text.
func (r *Reader) mapping(t capi.LogicalType) {
	key := r.child(capi.MapTypeKeyType(t))
	val := r.child(capi.MapTypeValueType(t))
	r.Name = "MAP(" + key.Name + ", " + val.Name + ")"
	r.attach = func(v capi.Vector) {
		loadFields([]*Reader{key, val}, capi.ListVectorGetChild(v))
	}
	r.Decode = func(row int) datum.Value {
		entry := At[[2]uint64](r.data, row)
		dst := []byte{'{'}
		for i := 0; i < int(entry[1]) && r.room.take(int(unsafe.Sizeof(datum.Value{}))); i++ {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = datum.AppendJSON(dst, datum.TextOf(key.Value(int(entry[0])+i).String()))
			dst = append(dst, ':')
			dst = datum.AppendJSON(dst, val.Value(int(entry[0])+i))
		}
		return datum.JSONOf(string(append(dst, '}')))
	}
}

// union sets up the reader for UNION, which is stored as a STRUCT of a tag and one field for each
// member. The values are the JSON of the member that is set.
func (r *Reader) union(t capi.LogicalType) {
	n := int(capi.UnionTypeMemberCount(t))
	tag := &Reader{}
	integers[uint8](tag, "UTINYINT", datum.SmallInt)
	fields, parts := []*Reader{tag}, make([]string, n)
	for i := range n {
		member := r.child(capi.UnionTypeMemberType(t, capi.IdxT(i)))
		fields = append(fields, member)
		parts[i] = sqlquote.Ident(capi.UnionTypeMemberName(t, capi.IdxT(i))) + " " + member.Name
	}
	r.Name = "UNION(" + strings.Join(parts, ", ") + ")"
	r.attach = func(v capi.Vector) { loadFields(fields, v) }
	r.Decode = func(row int) datum.Value {
		set := int(tag.Value(row).Int()) + 1
		return datum.JSONOf(string(datum.AppendJSON(nil, fields[set].Value(row))))
	}
}
