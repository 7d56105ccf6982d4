package payload

import (
	"maps"
	"slices"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
)

// Names returns the names that the objects can have which a Decoder makes of payloads: a list for
// each message of a Protobuf schema or record of an Avro union, one for others, and none if they are
// no objects. open reports whether the objects can have further names.
func Names(s *schema.Schema) (lists [][]string, open bool) {
	switch s.Type {
	case schema.Avro:
		return recordNames(s.Avro()), false
	case schema.Protobuf:
		return messageNames(s.Protobuf().Messages()), false
	case schema.JSON:
		root := s.JSON()
		for root.Ref != nil && root.Ref != root {
			root = root.Ref
		}
		if root.Types != nil && !slices.Contains(root.Types.ToStrings(), "object") {
			return nil, false
		}
		allowed, isBool := root.AdditionalProperties.(bool)
		return [][]string{slices.Sorted(maps.Keys(root.Properties))}, allowed || !isBool
	}
	return nil, false
}

func recordNames(n *avro.SchemaNode) (lists [][]string) {
	for i := range n.Branches {
		lists = append(lists, recordNames(&n.Branches[i])...)
	}
	if !isRecord(n) {
		return lists
	}
	names := make([]string, len(n.Fields))
	for i := range n.Fields {
		names[i] = fieldName(&n.Fields[i])
	}
	return [][]string{names}
}

func messageNames(messages protoreflect.MessageDescriptors) (lists [][]string) {
	for i := range messages.Len() {
		lists = append(lists, columnsOf(messages.Get(i)))
	}
	return lists
}
