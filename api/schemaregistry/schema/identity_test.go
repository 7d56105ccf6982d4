package schema

import "testing"

// outer returns the record com.x.Outer with the given fields.
func outer(fields string) string {
	return `{"type":"record","name":"Outer","namespace":"com.x","fields":[` + fields + `]}`
}

func TestSpellings(t *testing.T) {
	t.Parallel()
	field := func(of string) string { return outer(`{"name":"a","type":` + of + `}`) }
	fixed := func(naming string) string { return field(`{"type":"fixed","size":1,` + naming + `}`) }
	used := func(of string) string {
		return outer(`{"name":"a","type":{"type":"enum","name":"A","symbols":["X"]}},{"name":"b","type":` + of + `}`)
	}
	const holder = `["string",{"type":"map","values":"string"}]`
	for _, c := range []struct {
		as   Type
		a, b string
		same bool
	}{
		{Avro, used(`"A"`), used(`"com.x.A"`), true},
		{Avro, used(`"A"`), used(`{"type":"com.x.A"}`), false},
		{Avro, used(`"A"`), used(`{"type":"A"}`), false},
		{Avro, field(`"int"`), field(`{"type":"int"}`), true},
		{Avro, field(`"int"`), field(`"int","doc":null`), false},
		{Avro, used(`["null",{"type":"array","items":"A"}]`), used(`["null",{"type":"array","items":"com.x.A"}]`), true},
		{Avro, used(`{"type":"map","values":"Outer"}`), used(`{"type":"map","values":"com.x.Outer"}`), true},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","namespace":"com.x"`), true},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"com.x.A","namespace":"ignored"`), true},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","namespace":"com.y"`), false},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","namespace":""`), false},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","aliases":[]`), false},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","doc":"text"`), false},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","aliases":["B"]`), false},
		{Avro, fixed(`"name":"A","aliases":["B","C"]`), fixed(`"name":"A","aliases":["C","com.x.B"]`), false},
		{Avro, `{"type":"fixed","size":1,"name":"A"}`, `{"type":"fixed","size":1,"name":"A","namespace":""}`, true},
		{Avro, `{"type":"int","name":"ignored"}`, `"int"`, false},
		{Avro, `{"type":"string","avro.java.string":"String"}`, `"string"`, false},
		{Avro, field(`"int"`), field(`"int","order":"ascending"`), false},
		{Avro, field(`"int"`), field(`"int","order":"descending"`), false},
		{Avro, field(`"double","default":1.0`), field(`"double","default":1`), false},
		{Avro, field(`["float","null"],"default":1e0`), field(`["float","null"],"default":1`), false},
		{Avro, field(`{"type":"double"},"default":1`), field(`"double","default":1.0`), false},
		{Avro, field(`"int","default":1.0`), field(`"int","default":1`), false},
		{Avro, field(`{"type":"array","items":"long"},"default":[1e0]`), field(`{"type":"array","items":"long"},"default":[1]`), false},
		{Avro, fixed(`"name":"A"`), fixed(`"name":"A","namespace":null`), false},
		{Avro, field(`"long","default":9007199254740993`), field(`"long","default":9007199254740992`), false},
		{Avro, field(holder + `,"default":{"type":"x"}`), field(holder + `,"default":"x"`), false},
		{Avro, field(`"int","note":{"type":"x"}`), field(`"int","note":"x"`), false},
		{Avro, `["int","null"]`, `["null","int"]`, false},
		{JSON, `{"maximum":1.50e1}`, `{"maximum":15}`, false},
		{JSON, `{"maximum":1.5}`, `{"maximum":15}`, false},
		{Protobuf, `syntax="proto3"; package p; message A { A a = 1; }`, `syntax="proto3"; package p; message A { .p.A a = 1; }`, true},
	} {
		a, b := parse(t, c.as, c.a), parse(t, c.as, c.b)
		if same := a.Identity == b.Identity; same != c.same {
			t.Errorf("%s and %s: same is %t", c.a, c.b, same)
		}
		if identity, ok := IdentityOf(c.as, a.Text); ok != (c.as != Protobuf) || ok && identity != a.Identity {
			t.Errorf("%s: the identity without compiling is %s", c.a, identity)
		}
	}
}

func TestNormalized(t *testing.T) {
	t.Parallel()
	const inner = `{"type":"record","name":"org.y.In","fields":[{"name":"e","type":{"type":"enum","name":"E","symbols":["X"]}}]}`
	const timestamp, duration = `import "google/protobuf/timestamp.proto";`, `import "google/protobuf/duration.proto";`
	proto := func(text string) *Schema { return parse(t, Protobuf, `syntax="proto3";`+text) }
	const rest = `},{"name":"b","type":"org.y.In"},{"name":"c","type":"org.y.E"}`
	for i, c := range []struct {
		a, b *Schema
		same bool
	}{
		{
			parse(t, Avro, outer(`{"name":"a","type":"org.y.In"`+rest), Import{Name: "in", Text: inner}),
			parse(t, Avro, outer(`{"name":"a","type":`+inner+rest)), true,
		},
		{proto(timestamp + duration), proto(duration + timestamp), true},
		{
			proto(`message A { int32 x = 1; oneof o { int32 y = 2; int32 z = 3; } }`),
			proto(`message A { oneof o { int32 z = 3; int32 y = 2; } int32 x = 1; }`), true,
		},
		{proto(`enum E { A = 0; B = -1; C = 2; }`), proto(`enum E { A = 0; C = 2; B = -1; }`), true},
		// Payloads identify a message by its position, and the first value of an enum is its default.
		{proto(`message A {} message B {}`), proto(`message B {} message A {}`), false},
		{parse(t, Protobuf, `enum E { A = 1; B = 2; }`), parse(t, Protobuf, `enum E { B = 2; A = 1; }`), false},
	} {
		a, errA := c.a.Normalized()
		b, errB := c.b.Normalized()
		if errA != nil || errB != nil || (a == b) != c.same {
			t.Errorf("case %d: %v, %v\n%s\n%s", i, errA, errB, a, b)
		}
	}
	if sorted, err := parse(t, Protobuf, everything).Sorted(); err != nil || len(sorted.Text) != len(everything) {
		t.Errorf("sorted: %v, %+v", err, sorted)
	}
}

// TestInvalidAvro lists what Apache Avro's parser for Java refuses.
func TestInvalidAvro(t *testing.T) {
	t.Parallel()
	for _, field := range []string{
		`"type":"array","items":"string"`,
		`"type":"map","values":"string"`,
		`"type":"enum","symbols":["A"]`,
		`"type":"fixed","size":4`,
		`"type":"record","fields":[]`,
		`"type":["null",{"type":"record","name":"In","fields":[{"name":"k","type":"array","items":"int"}]}]`,
		`"type":"array"`,
		`"type":{"type":{"type":"int"}}`,
		`"type":{"type":["null","int"]}`,
		`"type":{"type":"fixed","name":"F","size":"4"}`,
		`"type":{"type":"fixed","name":"F","size":-1}`,
		`"type":{"type":"enum","name":"E","symbols":["A","A"]}`,
		`"type":{"type":"enum","name":"E","symbols":["A"],"default":"B"}`,
		`"type":{"type":"record","name":"Outer","fields":[]}`,
		`"type":["int","int"]`,
		`"type":["null",["int"]]`,
		`"type":"int","order":"sideways"`,
		`"type":"int"},{"name":"a-b","type":"int"`,
		`"type":{"type":"fixed","name":"1a","size":1}`,
		`"type":{"type":"enum","name":"E","symbols":["a b"]}`,
		`"type":"int","aliases":"a"`,
		`"type":"int","aliases":[1]`,
		`"type":"int","default":"a"`,
		`"type":"int"},{"name":"k","type":"int"`,
	} {
		if s, err := Parse(Avro, outer(`{"name":"k",`+field+`}`), nil); err == nil && s.Validate() == nil {
			t.Errorf("%s is accepted", field)
		}
	}
}
