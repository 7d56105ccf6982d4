package schema

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Message returns the Protobuf message that a payload's indexes identify. Each index selects a
// message that is nested in the previous one. It returns an error unless they have exactly one
// possible meaning.
func (s *Schema) Message(indexes []int) (protoreflect.MessageDescriptor, error) {
	if len(indexes) == 0 {
		return nil, noMessage(indexes)
	}
	found := appendNested(nil, s.proto.Messages(), indexes[0])
	for _, index := range indexes[1:] {
		var nested []protoreflect.MessageDescriptor
		for _, parent := range found {
			nested = appendNested(nested, parent.Messages(), index)
		}
		found = nested
	}
	switch len(found) {
	case 0:
		return nil, noMessage(indexes)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("the message index %v can mean %s or %s, because clients count map fields and groups "+
		"differently: move the map or the group to another message or file",
		indexes, found[0].FullName(), found[1].FullName())
}

func noMessage(indexes []int) error { return fmt.Errorf("the file has no message %v", indexes) }

// appendNested appends those messages of a file or a message that can have an index.
//
// A map field or a group generates a nested type. Some clients count these types and others do not,
// and files that declare them at different positions share an id. Only the order of the other
// messages is certain, and any number of the generated types can precede each of them.
func appendNested(to []protoreflect.MessageDescriptor, all protoreflect.MessageDescriptors, index int) []protoreflect.MessageDescriptor {
	if index < 0 || index >= all.Len() {
		return to
	}
	generated := 0
	for i := range all.Len() {
		if isGenerated(all.Get(i)) {
			generated++
		}
	}
	position := 0 // among the messages that are not generated
	for i := range all.Len() {
		switch m := all.Get(i); {
		case m.IsMapEntry():
		case isGroup(m):
			to = append(to, m)
		default:
			if position <= index && index <= position+generated {
				to = append(to, m)
			}
			position++
		}
	}
	return to
}

// isGenerated reports whether a message is declared by a field.
func isGenerated(m protoreflect.MessageDescriptor) bool { return m.IsMapEntry() || isGroup(m) }
