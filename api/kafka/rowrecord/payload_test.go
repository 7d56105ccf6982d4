package rowrecord

import (
	"context"
	"encoding/binary"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
)

// encoded is a payload without its header, and the registry that knows its schema.
type encoded struct {
	schema *schema.Schema
	body   []byte
}

func (e encoded) Decode(_ context.Context, _ []byte, columns *row.Schema) ([]byte, error) {
	d, err := payload.NewDecoder(e.schema, columns)
	if err != nil {
		return nil, err
	}
	return d.Append(nil, e.body)
}

func inAvro(t *testing.T, text, body string) encoded {
	t.Helper()
	s, err := schema.Parse(schema.Avro, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	return encoded{s, []byte(body)}
}

func inProtobuf(t *testing.T, syntax, fields, message string) encoded {
	t.Helper()
	s, err := schema.Parse(schema.Protobuf, `syntax = "`+syntax+`"; import "confluent/meta.proto";
		import "google/type/date.proto"; import "google/type/timeofday.proto";
		import "google/protobuf/wrappers.proto"; message M {`+fields+`}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := dynamicpb.NewMessage(s.Protobuf().Messages().Get(0))
	if err := prototext.Unmarshal([]byte(message), m); err != nil {
		t.Fatal(err)
	}
	body, err := proto.MarshalOptions{}.MarshalAppend([]byte{0}, m)
	if err != nil {
		t.Fatal(err)
	}
	return encoded{s, body}
}

// A value in a registered schema reaches its column unchanged, or is refused.
func TestPayloadValuesInColumns(t *testing.T) {
	t.Parallel()
	record := func(typ string) string {
		return `{"type":"record","name":"R","fields":[{"name":"v","type":` + typ + `}]}`
	}
	avro := func(typ, body string) encoded { return inAvro(t, record(typ), body) }
	connect := func(name string, n int64) encoded {
		return avro(`{"type":"long","connect.name":"io.debezium.time.`+name+`"}`, string(binary.AppendVarint(nil, n)))
	}
	proto2 := func(fields, message string) encoded { return inProtobuf(t, "proto2", fields, message) }
	proto3 := func(fields, message string) encoded { return inProtobuf(t, "proto3", fields, message) }
	const (
		date      = `google.type.Date v = 1;`
		timeOfDay = `google.type.TimeOfDay v = 1;`
		asJSON    = ` v = 1 [(confluent.field_meta).params = {key: "connect.name", value: "io.debezium.data.Json"}];`
		avroJSON  = `{"type":"string","connect.name":"io.debezium.data.Json"}`
	)
	envelope := `{"type":"record","name":"E","fields":[{"name":"before","type":["null",` + record(`"bytes"`) + `]},
		{"name":"after","type":["null","R"]},{"name":"op","type":"string"}]}`
	for i, c := range []struct {
		column string
		value  encoded
		want   string // a part of the error if it begins with !
	}{
		{"TEXT DEFAULT", proto3(`optional string v = 1;`, ``), "new"},
		{"TEXT", proto3(`optional string v = 1;`, ``), "NULL"},
		{"TEXT DEFAULT", proto3(`google.protobuf.StringValue v = 1;`, ``), "new"},
		{"TEXT DEFAULT", proto3(`optional int32 id = 1; optional int32 dropped = 2;`, ``), "new"},
		{"TEXT DEFAULT NOT NULL", proto3(`optional string v = 1;`, ``), "new"},
		{"TEXT DEFAULT", proto3(`message R { optional string v = 1; } R after = 1; string op = 2;`, `after {} op: "c"`), "new"},
		{"INTEGER", proto2(`optional sint32 v = 1 [default = -5]; optional int32 id = 2 [default = 9];`, ``), "-5"},
		{"INTEGER", proto2(`optional int32 v = 1 [default = 5];`, `v: 0`), "0"},
		{"TEXT DEFAULT", proto2(`optional bytes v = 1 [default = "x"];`, ``), "x"},
		{"INTEGER", proto2(`oneof o { int32 v = 1 [default = 5]; }`, ``), "NULL"},

		{"TEXT", avro(`["null","bytes"]`, "\x02\x06abc"), "abc"},
		{"TEXT", avro(`{"type":"fixed","name":"F","size":3}`, "abc"), "abc"},
		{"TEXT", avro(`"bytes"`, "\x02\xff"), `!column "v": the binary value is not valid UTF-8`},
		{"TEXT", avro(`{"type":"fixed","name":"F","size":12,"logicalType":"duration"}`, string(make([]byte, 12))), "!binary value"},
		{"TEXT[]", avro(`{"type":"array","items":"bytes"}`, "\x02\x06abc\x00"), "[abc]"},
		{"TEXT", inAvro(t, envelope, "\x00\x02\x06abc\x02c"), "abc"},
		{"INTEGER", avro(`"bytes"`, "\x06\xd7\x6d\xf8"), "!binary value"}, // 1234 in base64
		{"BLOB", avro(`"bytes"`, "\x06abc"), "abc"},
		{"JSON", avro(`"bytes"`, "\x06abc"), `"YWJj"`},
		{"TEXT", proto3(`bytes v = 1;`, `v: "abc"`), "abc"},
		{"TEXT", proto3(`bytes v = 1;`, `v: "\xff"`), "!UTF-8"},
		{"TEXT", proto3(`google.protobuf.BytesValue v = 1;`, `v {value: "abc"}`), "abc"},
		{"TEXT[]", proto3(`repeated bytes v = 1;`, `v: "abc"`), "[abc]"},
		{"TEXT[]", proto3(`enum E { Z = 0; } repeated E v = 1;`, `v: [0, 9]`), "[Z, 9]"},

		{"JSON", avro(avroJSON, "\x06[1]"), "[1]"},
		{"JSON", avro(`"string"`, "\x06[1]"), `"[1]"`},
		{"TEXT", avro(avroJSON, "\x06\"a\""), `"a"`},
		{"TEXT", proto3(`string`+asJSON, `v: "null"`), "null"},
		{"JSON", proto3(`repeated string`+asJSON, `v: "{}"`), "[{}]"},
		{"JSON", proto3(`google.protobuf.StringValue`+asJSON, `v {value: "{}"}`), "{}"},

		{"DATE", proto3(date, `v {year: 2024 month: 2 day: 29}`), "2024-02-29"},
		{"DATE", proto3(date, `v {year: 2023 month: 2 day: 29}`), "!out of range"},
		{"DATE", proto3(date, `v {month: 2 day: 3}`), "!out of range"},
		{"TIME", proto3(timeOfDay, `v {hours: 24}`), "24:00:00"},
		{"TIME", proto3(timeOfDay, `v {hours: 1 seconds: 60}`), "!out of range"},
		{"DATE", connect("Date", -1), "1969-12-31"},
		{"TIME", connect("MicroTime", 3723000004), "01:02:03.000004"},
		{"TIME", connect("Time", -1), "!out of range"},
		{"TIMESTAMP", connect("NanoTimestamp", -1), "1969-12-31 23:59:59.999999"},
		{"TIMESTAMPTZ", connect("Timestamp", 1767225600000), "2026-01-01 00:00:00+00"},
		{"INTERVAL", connect("MicroDuration", 90000000), "00:01:30"},
		{"JSON", avro(avroJSON, "\x08null"), "null"},
		{"TEXT", avro(`{"type":"bytes","connect.name":"io.debezium.data.Bits","connect.parameters":{"length":"4"}}`, "\x02\x05"), "0101"},
		{"DECIMAL(10,2)", avro(`{"type":"record","name":"D","connect.name":"io.debezium.data.VariableScaleDecimal",
			"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`, "\x04\x02}"), "1.25"},
		{"DECIMAL(10,2)", proto3(`message VariableScaleDecimal { int32 scale = 1; bytes value = 2; } VariableScaleDecimal v = 1;`, `v {scale: 2 value: "}"}`), "1.25"},
		{"BIGINT", connect("MicroTimestamp", 5), "5"},
	} {
		typ, options, _ := strings.Cut(c.column, " ")
		table := tableOf(t, catalog.Shared, 1, "id BIGINT", "v "+typ)
		if v := &table.Schema().Columns[1]; options != "" {
			v.Default = &row.Default{Literal: datum.AppendValue(nil, datum.TextOf("new"))}
			v.NotNull = strings.HasSuffix(options, "NOT NULL")
		}
		d := NewDrafter(t.Context(), table, 0, identity.Root, 0, drafting.NewIDs(1), c.value)
		m, err := d.Draft(&recordbatch.Record{Key: []byte("1"), Value: []byte{0}})
		if want, bad := strings.CutPrefix(c.want, "!"); bad {
			if p := problem.As(err); p == nil || !strings.Contains(p.Message, want) {
				t.Errorf("case %d, %s: %v, want %q", i, c.column, err, want)
			}
		} else if err != nil {
			t.Errorf("case %d, %s: %v", i, c.column, err)
		} else if got := described(t, table, &m); got != "upsert [1 "+c.want+"]" {
			t.Errorf("case %d, %s: %s, want %s", i, c.column, got, c.want)
		}
	}

	named := tableOf(t, catalog.Shared, 1, "name TEXT")
	d := NewDrafter(t.Context(), named, 0, identity.Root, 0, drafting.NewIDs(1), inAvro(t, `"bytes"`, "\x06abc"))
	if m, err := d.Draft(&recordbatch.Record{Key: []byte{0}}); err != nil || described(t, named, &m) != "remove [abc]" {
		t.Errorf("a binary key: %q, %v", m.Key, err)
	}
}
