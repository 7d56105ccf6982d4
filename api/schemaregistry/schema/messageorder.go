package schema

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// messageOrder lists, by the name of their parent, nested messages in the order of the indexes that
// payloads identify them with. A parent that is missing has the order of its descriptor.
//
// The two differ because the compiler generates a nested entry type at the position of each map
// field. Clients that register a descriptor count these types. Clients that register text count only
// the messages that the text declares.
type messageOrder map[protoreflect.FullName][]protoreflect.MessageDescriptor

// declaredOrder returns the order of a text. explicit has the names of the nested messages of those
// messages that declare entry types themselves.
func declaredOrder(file protoreflect.FileDescriptor, explicit map[protoreflect.FullName][]string) messageOrder {
	order := messageOrder{}
	walkMessages(file.Messages(), func(parent protoreflect.MessageDescriptor) {
		declared := explicit[parent.FullName()]
		rank := func(m protoreflect.MessageDescriptor) int {
			if i := slices.Index(declared, string(m.Name())); i >= 0 {
				return i
			}
			if m.IsMapEntry() {
				return len(declared) + 1
			}
			return len(declared)
		}
		if nested := order.in(parent); slices.ContainsFunc(nested, protoreflect.MessageDescriptor.IsMapEntry) {
			slices.SortStableFunc(nested, func(a, b protoreflect.MessageDescriptor) int { return rank(a) - rank(b) })
			order[parent.FullName()] = nested
		}
	})
	return order
}

func walkMessages(all protoreflect.MessageDescriptors, visit func(protoreflect.MessageDescriptor)) {
	for i := range all.Len() {
		visit(all.Get(i))
		walkMessages(all.Get(i).Messages(), visit)
	}
}

// in returns the messages that are nested in parent.
func (o messageOrder) in(parent protoreflect.MessageDescriptor) []protoreflect.MessageDescriptor {
	if nested, ok := o[parent.FullName()]; ok {
		return nested
	}
	nested := make([]protoreflect.MessageDescriptor, parent.Messages().Len())
	for i := range nested {
		nested[i] = parent.Messages().Get(i)
	}
	return nested
}

// signature lists the indexes of the messages that have an entry type or a group as a sibling. It is
// empty for most files.
func (o messageOrder) signature(file protoreflect.FileDescriptor) string {
	var lines []string
	walkMessages(file.Messages(), func(parent protoreflect.MessageDescriptor) {
		nested := o.in(parent)
		if len(nested) < 2 || !slices.ContainsFunc(nested, isGenerated) {
			return
		}
		for i, m := range nested {
			if !m.IsMapEntry() {
				lines = append(lines, fmt.Sprintf("// %s has index %d\n", m.FullName(), i))
			}
		}
	})
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// isGenerated reports whether a message is declared by a field.
func isGenerated(m protoreflect.MessageDescriptor) bool { return m.IsMapEntry() || isGroup(m) }

// arrange sorts the nested messages of the serializable form of parent.
func (o messageOrder) arrange(parent protoreflect.MessageDescriptor, form *descriptorpb.DescriptorProto) {
	var nested []*descriptorpb.DescriptorProto
	for _, m := range o.in(parent) {
		o.arrange(m, form.GetNestedType()[m.Index()])
		nested = append(nested, form.GetNestedType()[m.Index()])
	}
	form.NestedType = nested
}

// Message returns the Protobuf message that a payload's indexes identify, or nil. Each index selects
// a message that is nested in the previous one.
func (s *Schema) Message(indexes []int) protoreflect.MessageDescriptor {
	if len(indexes) == 0 || indexes[0] < 0 || indexes[0] >= s.proto.Messages().Len() {
		return nil
	}
	found := s.proto.Messages().Get(indexes[0])
	for _, i := range indexes[1:] {
		if i < 0 || i >= found.Messages().Len() {
			return nil
		}
		// An index that selects no declared message comes from a client that counts entry types.
		if nested, ok := s.order[found.FullName()]; ok && !nested[i].IsMapEntry() {
			found = nested[i]
		} else {
			found = found.Messages().Get(i)
		}
	}
	if found.IsMapEntry() {
		return nil
	}
	return found
}
