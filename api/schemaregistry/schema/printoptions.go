package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// optionsOf returns what is set in an options message, as "name = value".
func (p *printer) optionsOf(o protoreflect.ProtoMessage) []string {
	var all []string
	for _, set := range fieldsOf(o.ProtoReflect()) {
		if !set.field.IsExtension() && (set.field.Name() == "map_entry" || set.field.Name() == "uninterpreted_option") {
			continue
		}
		name := string(set.field.Name())
		if set.field.IsExtension() {
			name = string(set.field.FullName())
			if first, _, _ := strings.Cut(name, "."); slices.Contains(p.scopes, first) {
				name = "." + name
			}
			name = "(" + name + ")"
		}
		if !set.field.IsList() {
			all = append(all, name+" = "+literal(set.field, set.value))
			continue
		}
		for i := range set.value.List().Len() { // an option is repeated by naming it again
			all = append(all, name+" = "+literal(set.field, set.value.List().Get(i)))
		}
	}
	return all
}

type setField struct {
	field protoreflect.FieldDescriptor
	value protoreflect.Value
}

// fieldsOf returns the fields of a message that are set, by their numbers.
func fieldsOf(m protoreflect.Message) (all []setField) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		all = append(all, setField{f, v})
		return true
	})
	slices.SortFunc(all, func(a, b setField) int { return cmp.Compare(a.field.Number(), b.field.Number()) })
	return all
}

// literal is a value in a .proto file, of a list an element.
func literal(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.StringKind:
		return quoted(v.String())
	case protoreflect.BytesKind:
		return quoted(string(v.Bytes()))
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			return string(known.Name())
		}
		return strconv.Itoa(int(v.Enum()))
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return aggregate(v.Message())
	default:
		if v.String() == "-0" { // as an integer it would lose its sign
			return "-0.0"
		}
		return strings.ToLower(strings.ReplaceAll(v.String(), "+", ""))
	}
}

// quoted escapes what is not printable by its bytes, as .proto files want it.
func quoted(s string) string {
	out := []byte{'"'}
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ' || c >= 0x7f:
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}

// aggregate is a message as the value of an option.
func aggregate(m protoreflect.Message) string {
	var parts []string
	add := func(f protoreflect.FieldDescriptor, v protoreflect.Value) {
		name := string(f.Name())
		if f.IsExtension() {
			name = "[" + string(f.FullName()) + "]"
		}
		parts = append(parts, name+": "+literal(f, v))
	}
	for _, set := range fieldsOf(m) {
		switch {
		case set.field.IsMap():
			parts = append(parts, entriesOf(set)...)
		case set.field.IsList():
			for i := range set.value.List().Len() {
				add(set.field, set.value.List().Get(i))
			}
		default:
			add(set.field, set.value)
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// entriesOf writes a map as the list of entries that it is, in the order of their texts.
func entriesOf(set setField) (all []string) {
	set.value.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		all = append(all, fmt.Sprintf("%s: {key: %s, value: %s}", set.field.Name(),
			literal(set.field.MapKey(), k.Value()), literal(set.field.MapValue(), v)))
		return true
	})
	slices.Sort(all)
	return all
}
