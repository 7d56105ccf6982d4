package payload

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

func parse(t testing.TB, as schema.Type, text string) (*schema.Schema, *Decoder) {
	t.Helper()
	s, err := schema.Parse(as, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	d, err := NewDecoder(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s, d
}

const avroSchema = `{"type":"record","name":"com.example.Order","fields":[
	{"name":"id","type":"long"},
	{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}},
	{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
	{"name":"tags","type":{"type":"array","items":"string"}},
	{"name":"counts","type":{"type":"map","values":"int"}},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
	{"name":"day","type":{"type":"int","logicalType":"date"}},
	{"name":"hash","type":{"type":"fixed","name":"Hash","size":2}},
	{"name":"note","type":["null","string","int"]},
	{"name":"parent","type":["null","Order"]},
	{"name":"old","type":"State"},
	{"name":"ratio","type":"double"}]}`

// TestAvro reads what Avro's own encoder has written.
func TestAvro(t *testing.T) {
	t.Parallel()
	s, d := parse(t, schema.Avro, avroSchema)
	order := map[string]any{
		"id": 7, "price": json.Number("-12.50"), "state": "PAID", "tags": []string{"a", `"b"`}, "counts": map[string]int{"x": 1}, "at": "2026-01-02T03:04:05.006Z",
		"day": "2026-01-02", "hash": []byte{1, 255}, "note": 5, "parent": nil, "old": "NEW", "ratio": 0.5,
	}
	inner := maps.Clone(order)
	inner["note"] = nil
	order["parent"] = inner
	written, err := avro.MustParse(s.Text).Encode(order)
	if err != nil {
		t.Fatal(err)
	}
	want := func(note, parent string) string {
		return `{"id":7,"price":"-12.50","state":"PAID","tags":["a","\"b\""],"counts":{"x":1},"at":"2026-01-02T03:04:05.006Z","day":"2026-01-02",` +
			`"hash":"Af8=","note":` + note + `,"parent":` + parent + `,"old":"NEW","ratio":0.5}`
	}
	check(t, d, written, want("5", want("null", "null")))
	for i := range written { // what is cut off is no record
		if out, err := d.Append(nil, written[:i]); err == nil {
			t.Fatalf("%d bytes of %d are %s", i, len(written), out)
		}
	}
}

func check(t *testing.T, d *Decoder, written []byte, want string) {
	t.Helper()
	got, err := d.Append([]byte("before"), written)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != "before"+want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

const protobufSchema = `syntax = "proto3";
package com.example;
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
import "google/protobuf/struct.proto";
import "google/type/date.proto";
message Unused {}
message Order {
	int64 id = 1;
	string name = 2;
	repeated sint32 numbers = 3;
	repeated string tags = 4;
	map<string, int32> counts = 5;
	google.protobuf.Timestamp at = 6;
	google.type.Date day = 7;
	optional bool paid = 8;
	oneof note { string text = 9; int32 number = 10; }
	Order parent = 11;
	enum State { NEW = 0; PAID = 1; }
	State state = 12;
	google.protobuf.Int64Value limit = 13;
	google.protobuf.Value any = 14;
	bytes raw = 15;
	message Line { fixed32 n = 1; }
	repeated Line lines = 16;
	map<int32, Line> more = 17;
	uint64 large = 18;
	float ratio = 19;
	repeated double unpacked = 20 [packed = false];
}`

// TestProtobuf reads what Protobuf's own encoder has written.
func TestProtobuf(t *testing.T) {
	t.Parallel()
	s, d := parse(t, schema.Protobuf, protobufSchema)
	write := func(indexes []int, text string) []byte {
		of, err := s.Message(indexes)
		if err != nil {
			t.Fatal(err)
		}
		m := dynamicpb.NewMessage(of)
		if err := prototext.Unmarshal([]byte(text), m); err != nil {
			t.Fatal(err)
		}
		raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	const zeros = `"id":0,"name":"","numbers":[],"tags":[],"counts":{},"state":"NEW","raw":"","lines":[],"more":{},"large":0,"ratio":0,"unpacked":[]}`
	check(t, d, append([]byte{2, 2}, write([]int{1}, ``)...), `{`+zeros)
	// the entries of maps are messages too, and Line comes after those of counts
	check(t, d, append([]byte{4, 2, 2}, write([]int{1, 1}, `n: 7`)...), `{"n":7}`)
	// a client that counts only declared messages
	check(t, d, append([]byte{4, 2, 0}, write([]int{1, 0}, `n: 7`)...), `{"n":7}`)
	check(t, d, []byte{0}, `{}`)
	order := write([]int{1}, `id: -1 name: "\"x\"" numbers: [1, -2] tags: ["a", "b"] counts {key: "k" value: 3} at {seconds: 1 nanos: 5000} day {year: 2026 month: 2 day: 3}
		paid: false number: 5 parent {text: "in"} state: PAID limit {value: 9} any {struct_value {fields {key: "a" value {bool_value: true}}}} raw: "\x01"
		lines {n: 1} lines {} more {key: 4 value {n: 5}} large: 18446744073709551615 ratio: 1.5 unpacked: [1, 2]`)
	parent := `{"id":0,"name":"","numbers":[],"tags":[],"counts":{},"text":"in","state":"NEW","raw":"","lines":[],"more":{},"large":0,"ratio":0,"unpacked":[]}`
	want := `{"id":-1,"name":"\"x\"","numbers":[1,-2],"tags":["a","b"],"counts":{"k":3},"at":"1970-01-01T00:00:01.000005Z","day":"2026-02-03","paid":false,` +
		`"number":5,"parent":` + parent + `,"state":"PAID","limit":9,"any":{"a":true},"raw":"AQ==","lines":[{"n":1},{"n":0}],"more":{"4":{"n":5}},` +
		`"large":18446744073709551615,"ratio":1.5,"unpacked":[1,2]}`
	check(t, d, append([]byte{2, 2}, order...), want)
	// the same twice is one message: lists go on, the last of the others counts, messages grow together
	twice := strings.NewReplacer(`[1,-2]`, `[1,-2,1,-2]`, `["a","b"]`, `["a","b","a","b"]`, `[{"n":1},{"n":0}]`, `[{"n":1},{"n":0},{"n":1},{"n":0}]`, `[1,2]`, `[1,2,1,2]`).Replace(want)
	check(t, d, append(append([]byte{2, 2}, order...), order...), twice)
	// of a oneof the last one counts
	both := append(append([]byte{2, 2}, write([]int{1}, `number: 5`)...), write([]int{1}, `text: "t"`)...)
	check(t, d, both, strings.Replace(`{`+zeros, `"state"`, `"text":"t","state"`, 1))
}

func TestBounds(t *testing.T) {
	t.Parallel()
	_, list := parse(t, schema.Avro, `{"type":"array","items":"null"}`)
	if out, err := list.Append(nil, []byte{0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0}); err == nil {
		t.Errorf("a list without end has %d bytes", len(out))
	}
	_, nested := parse(t, schema.Avro, `{"type":"record","name":"r","fields":[{"name":"r","type":["null","r"]}]}`)
	if _, err := nested.Append(nil, []byte(strings.Repeat("\x02", 1_000_000)+"\x00")); err == nil {
		t.Error("a million records in each other are read")
	}
}

func TestHeader(t *testing.T) {
	t.Parallel()
	if id, body, ok := Split(append(AppendHeader(nil, 70000), 'x')); !ok || id != 70000 || string(body) != "x" {
		t.Errorf("got %d, %q, %t", id, body, ok)
	}
	for _, other := range []string{"", "\x00\x00\x00", `{"id":1}`, "\x00\xff\xff\xff\xff"} {
		if _, _, ok := Split([]byte(other)); ok {
			t.Errorf("%q has a header", other)
		}
	}
}

// FuzzDecoders reads any bytes: the result is JSON or an error.
func FuzzDecoders(f *testing.F) {
	_, a := parse(f, schema.Avro, avroSchema)
	_, p := parse(f, schema.Protobuf, protobufSchema)
	f.Add([]byte{2, 2, 8, 1, 18, 1, 'x', 0x2a, 5, 10, 1, 'k', 16, 3})
	f.Add([]byte{14, 2, 5, 0, 2, 2, 'a', 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, d := range []*Decoder{a, p} {
			if out, err := d.Append(nil, body); err == nil && !jsonscan.Valid(strings.ToValidUTF8(string(out), "?")) {
				t.Errorf("%x is %s", body, out)
			}
		}
	})
}
