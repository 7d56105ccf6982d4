package schema

import (
	"encoding/base64"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
)

func parse(t *testing.T, as Type, text string, imports ...Import) *Schema {
	t.Helper()
	s, err := Parse(as, text, imports)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

// TestIdentity compares schemas that say the same, or nearly.
func TestIdentity(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		as   Type
		a, b string
		same bool
	}{
		{Avro, `"string"`, ` {"type": "string"} `, true},
		{
			Avro, `{"type":"record","name":"a.b","fields":[{"name":"x","type":"int"}]}`,
			`{"name":"b","namespace":"a","type":"record","fields":[{"type":{"type":"int"},"name":"x"}]}`, true,
		},
		{Avro, `{"type":"record","name":"b","fields":[{"name":"x","type":"int"}]}`, `{"type":"record","name":"b","fields":[{"name":"x","type":"int","default":1}]}`, false},
		{Avro, `{"type":"int","logicalType":"date"}`, `"int"`, false},
		{JSON, `{"type":"object","title":"t"}`, "{\n \"title\": \"t\", \"type\": \"object\"}", true},
		{JSON, `{"type":"object"}`, `{"type":"array"}`, false},
		{Protobuf, `syntax="proto3"; message A { int32 x = 1; }`, "syntax = \"proto3\";\n// comment\nmessage A {\n  int32 x = 1;\n}\n", true},
		{Protobuf, `syntax="proto3"; message A { int32 x = 1; }`, `syntax="proto3"; message A { int32 y = 1; }`, false},
	} {
		if same := parse(t, c.as, c.a).Identity == parse(t, c.as, c.b).Identity; same != c.same {
			t.Errorf("%s and %s: same is %t", c.a, c.b, same)
		}
	}
}

// everything has most of what a .proto file can say.
const everything = `syntax = "proto2";
package a.b;
import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";
option java_package = "com.example";
enum Color {
  option allow_alias = true;
  reserved 5 to 7, 9;
  reserved "OLD";
  RED = 0;
  ROT = 0;
  BLUE = -1 [deprecated = true];
}
message Outer {
  option deprecated = true;
  reserved 100 to 199, 300;
  reserved "gone";
  extensions 1000 to max;
  required string id = 1 [default = "a\"b\\\303\251"];
  optional .a.b.Color color = 2 [default = BLUE];
  repeated int64 numbers = 3 [packed = true];
  map<string, .a.b.Outer.Inner> inner = 4;
  oneof one {
    string text = 5 [json_name = "TEXT"];
    .google.protobuf.Timestamp at = 6 [(confluent.field_meta) = {doc: "when", params: {key: "k", value: "v"}}];
  }
  repeated group Item = 7 {
    optional double weight = 1 [default = -inf];
    optional bytes raw = 2 [default = "\000\377"];
  }
  message Inner {
    optional sfixed32 x = 1 [default = -7];
  }
  extend .a.b.Outer {
    optional bool more = 1000;
  }
}
service Things {
  rpc Get(.a.b.Outer) returns (stream .a.b.Outer.Inner) {
  }
}
`

// TestPrint prints a file whose text is already as it is printed, and one that came serialized.
func TestPrint(t *testing.T) {
	t.Parallel()
	s := parse(t, Protobuf, everything)
	if s.Identity != everything {
		t.Errorf("printed:\n%s", s.Identity)
	}
	raw, err := proto.Marshal(withoutJSONNames(protodesc.ToFileDescriptorProto(s.Protobuf())))
	if err != nil {
		t.Fatal(err)
	}
	again := parse(t, Protobuf, base64.StdEncoding.EncodeToString(raw))
	if again.Text != everything || again.Identity != s.Identity {
		t.Errorf("from its descriptor:\n%s", again.Text)
	}
	if _, err := again.Serialized(); err != nil {
		t.Error(err)
	}
}

// withoutJSONNames is what the generated code of Python has.
func withoutJSONNames(f *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	var clean func([]*descriptorpb.DescriptorProto)
	clean = func(all []*descriptorpb.DescriptorProto) {
		for _, m := range all {
			for _, field := range m.Field {
				if field.GetJsonName() != "TEXT" {
					field.JsonName = nil
				}
			}
			clean(m.NestedType)
		}
	}
	clean(f.MessageType)
	return f
}

func TestImports(t *testing.T) {
	t.Parallel()
	address := Import{Name: "com.Address", Text: `{"type":"record","name":"com.Address","fields":[{"name":"zip","type":"string"}]}`}
	parse(t, Avro, `{"type":"record","name":"com.User","fields":[{"name":"home","type":"com.Address"},{"name":"work","type":"Address"}]}`, address)
	parse(t, JSON, `{"properties":{"home":{"$ref":"address.json"}}}`, Import{Name: "address.json", Text: `{"type":"object"}`})
	parse(t, JSON, `{"$id":"http://a.example/b.json","properties":{"home":{"$ref":"address.json#/definitions/x"}}}`,
		Import{Name: "address.json", Text: `{"definitions":{"x":{"type":"object"}}}`})
	parse(t, Protobuf, `syntax="proto3"; import "other.proto"; message A { Other o = 1; }`,
		Import{Name: "other.proto", Text: `syntax="proto3"; message Other {}`})
	for as, text := range map[Type]string{
		Avro:     `{"type":"record","name":"U","fields":[{"name":"home","type":"com.Address"}]}`,
		JSON:     `{"properties":{"home":{"$ref":"file:///etc/hostname"}}}`,
		Protobuf: `syntax="proto3"; import "/etc/hostname"; message A {}`,
	} {
		if _, err := Parse(as, text, nil); err == nil {
			t.Errorf("%s refers to nothing and is taken", text)
		}
	}
}

// TestCompatibility has pairs of an old and a new schema, and whether each reads the other's data.
func TestCompatibility(t *testing.T) {
	t.Parallel()
	record := func(fields string) string {
		return `{"type":"record","name":"r","fields":[{"name":"id","type":"long"}` + fields + `]}`
	}
	closed := func(properties string) string {
		return `{"type":"object","additionalProperties":false,"properties":{"id":{"type":"integer"}` + properties + `}}`
	}
	message := func(fields string) string { return `syntax="proto3"; message M { int64 id = 1; ` + fields + ` }` }
	for _, c := range []struct {
		name              string
		as                Type
		old, next         string
		backward, forward bool
	}{
		{"the same", Avro, record(``), record(``), true, true},
		{"a field with default", Avro, record(``), record(`,{"name":"x","type":"int","default":1}`), true, true},
		{"a field without default", Avro, record(``), record(`,{"name":"x","type":"int"}`), false, true},
		{"int to long", Avro, `"int"`, `"long"`, true, false},
		{"the same", JSON, closed(``), closed(``), true, true},
		{"an optional property", JSON, closed(``), closed(`,"x":{"type":"string"}`), true, false},
		{"an optional property of an open object", JSON, `{"type":"object"}`, `{"type":"object","properties":{"x":{"type":"string"}}}`, false, true},
		{"a required property", JSON, closed(``), strings.Replace(closed(``), `"type":"object"`, `"type":"object","required":["id"]`, 1), false, true},
		{"a wider type", JSON, `{"type":"integer"}`, `{"type":["number","null"]}`, true, false},
		{"a nullable alternative", JSON, `{"type":"string"}`, `{"oneOf":[{"type":"null"},{"type":"string"}]}`, true, false},
		{"more values", JSON, `{"enum":["a"]}`, `{"enum":["a","b"]}`, true, false},
		{"a longer text", JSON, `{"type":"string","maxLength":5}`, `{"type":"string","maxLength":6}`, true, false},
		{"other items", JSON, `{"type":"array","items":{"type":"integer"}}`, `{"type":"array","items":{"type":"string"}}`, false, false},
		{"behind a reference", JSON, `{"definitions":{"x":{"type":"integer"}},"$ref":"#/definitions/x"}`, `{"type":"string"}`, false, false},
		{"itself", JSON, `{"properties":{"x":{"$ref":"#"}}}`, `{"properties":{"x":{"$ref":"#"}}}`, true, true},
		{"a pattern's type", JSON, `{"patternProperties":{"^a":{"type":"integer"}}}`, `{"patternProperties":{"^a":{"type":"number"}}}`, true, false},
		{"a new pattern", JSON, `{"type":"object"}`, `{"type":"object","patternProperties":{"^a":{"type":"string"}}}`, false, true},
		{
			"a property that a pattern covers", JSON, `{"additionalProperties":false,"patternProperties":{"^a":{"type":"string"}}}`,
			`{"additionalProperties":false,"patternProperties":{"^a":{"type":"string"}},"properties":{"ab":{"type":"string"}}}`, true, true,
		},
		{"a new dependency", JSON, `{}`, `{"dependencies":{"a":["b"]}}`, false, true},
		{"an unchanged negation", JSON, `{"not":{"const":"a"},"maxLength":5}`, `{"not":{"const":"a"},"maxLength":6}`, true, false},
		{"a wider negation", JSON, `{"not":{"type":"integer"}}`, `{"not":{"type":"number"}}`, false, true},
		{"a wider branch", JSON, `{"if":{"type":"string"},"then":{"maxLength":5}}`, `{"if":{"type":"string"},"then":{"maxLength":6}}`, true, false},
		{"longer names", JSON, `{"propertyNames":{"maxLength":5}}`, `{"propertyNames":{"maxLength":6}}`, true, false},
		{"a number's spelling", JSON, `{"enum":[1.0]}`, `{"enum":[1,2]}`, true, false},
		{"another package", Protobuf, message(``) + `package a;`, message(``) + `package b;`, false, false},
		{"a field into a used oneof", Protobuf, message(`int32 x = 2; oneof o { int32 y = 3; }`), message(`oneof o { int32 x = 2; int32 y = 3; }`), false, true},
		{"a field", Protobuf, message(``), message(`string x = 2;`), true, true},
		{"another type", Protobuf, message(`string x = 2;`), message(`int32 x = 2;`), false, false},
		{"a type of the same coding", Protobuf, message(`int32 x = 2;`), message(`int64 x = 2;`), true, true},
		{"a message less", Protobuf, message(``) + `message N {}`, message(``), false, true},
		{"a list of numbers", Protobuf, message(`int32 x = 2;`), message(`repeated int32 x = 2;`), false, false},
		{"two fields into a oneof", Protobuf, message(`int32 x = 2; int32 y = 3;`), message(`oneof o { int32 x = 2; int32 y = 3; }`), false, true},
		{"a field less in a oneof", Protobuf, message(`oneof o { int32 x = 2; int32 y = 3; }`), message(`oneof o { int32 x = 2; }`), false, true},
	} {
		old, next := parse(t, c.as, c.old), parse(t, c.as, c.next)
		for level, want := range map[Compatibility]bool{Backward: c.backward, Forward: c.forward, Full: c.backward && c.forward, None: true} {
			if faults := level.Check(next, old); (len(faults) == 0) != want {
				t.Errorf("%s, %s: %s is %t: %q", c.as, c.name, level, !want, faults)
			}
		}
	}
	if len(Backward.Check(parse(t, Avro, `"int"`), parse(t, JSON, `{}`))) == 0 {
		t.Error("JSON may follow Avro")
	}
}

func TestFaultySchemas(t *testing.T) {
	t.Parallel()
	for as, texts := range map[Type][]string{
		Avro:     {``, `{`, `{"type":"record","name":"x"}`, `"nothing"`},
		JSON:     {``, `{"type":"nothing"}`, `5`},
		Protobuf: {``, " \n", `message`, `syntax="proto3"; message A { B b = 1; }`, strings.Repeat("x", maxText+1)},
	} {
		for _, text := range texts {
			if _, err := Parse(as, text, nil); err == nil {
				t.Errorf("%s takes %.50q", as, text)
			}
		}
	}
}
