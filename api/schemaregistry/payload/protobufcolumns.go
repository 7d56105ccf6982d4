package payload

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// bind returns a copy of every message type that decodes it as a row of a table, or as an envelope
// around one.
func (c protobufCompiler) bind(columns *row.Schema) (protobufCompiler, error) {
	rows := make(protobufCompiler, len(c))
	for name, t := range c {
		row := *t
		row.fields = slices.Clone(t.fields)
		rows[name] = &row
	}
	for _, row := range rows {
		if err := row.bind(columns, rows); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func (t *messageType) bind(columns *row.Schema, rows protobufCompiler) (err error) {
	defaults := dynamicpb.NewMessage(t.descriptor)
	isEnvelope := connect.IsEnvelope(columns, columnsOf(t.descriptor))
	for i := range t.fields {
		f, declared := &t.fields[i], t.descriptor.Fields().Get(i)
		name := columnOf(declared)
		if f.message != nil && !f.object && isEnvelope && connect.HoldsRow(name) {
			f.message = rows[f.message.name]
			continue
		}
		to := targetOf(columns, name)
		if to.column == nil {
			continue
		}
		f.bind(declared, to)
		// An unset key column is taken from the record's key.
		isKey := slices.ContainsFunc(columns.Key, func(k int) bool { return &columns.Columns[k] == to.column })
		if declared.HasDefault() && declared.ContainingOneof() == nil && !isKey {
			defaults.Set(declared, declared.Default())
		}
	}
	t.defaults, err = proto.MarshalOptions{AllowPartial: true}.Marshal(defaults)
	return err
}

func (f *messageField) bind(declared protoreflect.FieldDescriptor, to target) {
	if f.list {
		to = to.element()
	}
	f.bytes, f.text = to.bytes(), to.kind() == datum.Text
	f.json = f.json && !f.text
	f.to, f.logical = to, logicalTypeOf(declared, to)
	if f.message == nil {
		return
	}
	switch f.message.name {
	case "google.protobuf.BytesValue":
		f.message = &messageType{known: wrappedField(messageField{kind: protoreflect.BytesKind, bytes: f.bytes})}
	case "google.protobuf.StringValue":
		json := !f.text && parameterOf(declared, JSONProperty) == JSONType
		f.message = &messageType{known: wrappedField(messageField{kind: protoreflect.StringKind, json: json, to: to})}
	}
}

func columnsOf(m protoreflect.MessageDescriptor) []string {
	names := make([]string, m.Fields().Len())
	for i := range names {
		names[i] = columnOf(m.Fields().Get(i))
	}
	return names
}

// logicalTypeOf returns the logical type of Kafka Connect or Debezium that must be converted for a
// column, or nil. Kafka Connect's converter keeps only the last part of a struct's name, and omits
// the name of a scalar type.
func logicalTypeOf(f protoreflect.FieldDescriptor, to target) *connect.Schema {
	if f.Message() != nil && f.Message().Name() == "VariableScaleDecimal" && to.needsConversion(connect.VariableDecimal) {
		return &connect.Schema{Name: connect.VariableDecimal}
	}
	outer, nested := f.Parent().Parent().(protoreflect.MessageDescriptor)
	fromDebezium := nested && outer.Name() == "Envelope" && outer.Fields().ByName(connect.Source) != nil && outer.Fields().ByName(connect.After) != nil
	if fromDebezium && to.kind().IsJSON() && parameterOf(f, JSONProperty) == "" {
		return &connect.Schema{Name: connect.JSON}
	}
	return nil
}
