package schema

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// protobufComparer compares files as Confluent's registry does: by names and numbers, so that what
// a reader makes of a writer's bytes is what the writer meant.
type protobufComparer struct {
	faults []string
	seen   map[[2]protoreflect.FullName]bool
}

func protobufReads(reader, writer protoreflect.FileDescriptor) []string {
	c := protobufComparer{seen: map[[2]protoreflect.FullName]bool{}}
	if reader.Package() != writer.Package() {
		c.fault("the package changes from %q to %q", writer.Package(), reader.Package())
	}
	c.messages(reader.Messages(), writer.Messages())
	return c.faults
}

func (c *protobufComparer) fault(format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf(format, args...))
}

func (c *protobufComparer) messages(reader, writer protoreflect.MessageDescriptors) {
	for i := range writer.Len() {
		w := writer.Get(i)
		if r := reader.ByName(w.Name()); r != nil {
			c.message(r, w)
		} else if !w.IsMapEntry() {
			c.fault("the message %s is missing", w.FullName())
		}
	}
}

func (c *protobufComparer) message(r, w protoreflect.MessageDescriptor) {
	pair := [2]protoreflect.FullName{r.FullName(), w.FullName()}
	if c.seen[pair] {
		return
	}
	c.seen[pair] = true
	for i := range w.Fields().Len() {
		wf := w.Fields().Get(i)
		switch rf := r.Fields().ByNumber(wf.Number()); {
		case rf != nil:
			c.field(rf, wf)
		case wf.Cardinality() == protoreflect.Required:
			c.fault("the required field %s is missing", wf.FullName())
		case inOneof(wf) != nil && r.Oneofs().ByName(inOneof(wf).Name()) != nil:
			c.fault("the field %s is missing from its oneof", wf.FullName())
		}
	}
	c.required(r, w)
	c.oneofs(r, w)
	c.messages(r.Messages(), w.Messages())
}

// required looks for fields without which the reader reads nothing.
func (c *protobufComparer) required(r, w protoreflect.MessageDescriptor) {
	for i := range r.Fields().Len() {
		if rf := r.Fields().Get(i); rf.Cardinality() == protoreflect.Required && w.Fields().ByNumber(rf.Number()) == nil {
			c.fault("the field %s is required, and is not written", rf.FullName())
		}
	}
}

// oneofs looks for fields of which the writer sets several, and of which the reader sees one.
func (c *protobufComparer) oneofs(r, w protoreflect.MessageDescriptor) {
	for i := range r.Oneofs().Len() {
		one := r.Oneofs().Get(i)
		origins := map[protoreflect.Descriptor]bool{} // the writer's fields and oneofs
		for j := range one.Fields().Len() {
			switch wf := w.Fields().ByNumber(one.Fields().Get(j).Number()); {
			case wf == nil:
			case inOneof(wf) != nil:
				origins[inOneof(wf)] = true
			default:
				origins[wf] = true
			}
		}
		if len(origins) > 1 {
			c.fault("fields that could be set together have moved into the oneof %s", one.FullName())
		}
	}
}

// inOneof returns the oneof that a field is declared in, nil if there is none.
func inOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if one := f.ContainingOneof(); one != nil && !one.IsSynthetic() {
		return one
	}
	return nil
}

func (c *protobufComparer) field(r, w protoreflect.FieldDescriptor) {
	switch {
	case codingOf(r) != codingOf(w):
		c.fault("the type of %s changes from %s to %s", w.FullName(), typeOf(w), typeOf(r))
	case r.IsMap() != w.IsMap():
		c.fault("%s changes from or to a map", w.FullName())
	case r.IsMap():
		c.field(r.MapKey(), w.MapKey())
		c.field(r.MapValue(), w.MapValue())
	case r.IsList() != w.IsList() && codingOf(w) != "bytes":
		c.fault("%s changes from or to a repeated field", w.FullName())
	case r.Message() != nil && r.Message().Name() != w.Message().Name():
		c.fault("the type of %s changes from %s to %s", w.FullName(), typeOf(w), typeOf(r))
	case r.Message() != nil:
		c.message(r.Message(), w.Message())
	}
}

// codingOf names how a field is written: types with the same one read each other's values.
func codingOf(f protoreflect.FieldDescriptor) string {
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return "integer"
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return "signed"
	case protoreflect.StringKind, protoreflect.BytesKind:
		return "bytes"
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return "fixed32"
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return "fixed64"
	default:
		return f.Kind().String()
	}
}
