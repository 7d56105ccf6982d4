package schemaregistry

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// store adds a version as an earlier release did: unchecked, and with a digest of its own.
func (r *rig) store(name string, stored entry) {
	r.t.Helper()
	stored.digest = strings.Repeat("d", 32) + stored.text
	r.must(r.change(r.t.Context(), func(e *edit) error {
		kept, err := e.keep(&stored)
		if err == nil {
			e.addVersion(subject{name: name}, &version{subject: name, number: e.nextVersion(name), schema: kept.id})
		}
		return err
	}))
}

func TestSchemasOfEarlierReleases(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const short = `{"type":"record","name":"com.x.A","fields":[{"name":"next","type":["null","A"]}]}`
	const flat = `{"type":"record","name":"r","fields":[{"name":"k","type":"array","items":"string"}]}`
	const user = `{"type":"record","name":"U","fields":[{"name":"a","type":"com.x.A"}]}`
	long := strings.Replace(short, `"A"`, `"com.x.A"`, 1)
	floating := []Reference{{Name: "com.x.A", Subject: "s", Version: latest}}
	r.store("s", entry{kind: schema.Avro, text: short})
	r.store("s", entry{kind: schema.Avro, text: long})
	r.store("flat", entry{kind: schema.Avro, text: flat})
	r.store("user", entry{kind: schema.Avro, text: user, references: floating})
	r.store("empty", entry{kind: schema.Protobuf})
	r.restart()
	for _, c := range []struct {
		subject    string
		d          definition
		number, id int32
	}{
		{"s", definition{Schema: short}, 1, 1},
		{"s", definition{Schema: long}, 2, 2},
		{"s", definition{Schema: strings.Replace(short, `"null"`, `{"type":"null"}`, 1)}, 1, 1},
		{"other", definition{Schema: long}, 1, 2},
		{"flat", definition{Schema: flat}, 1, 3},
		{"user", definition{Schema: user, References: floating}, 1, 4},
		{"empty", definition{Schema: "message M {}", SchemaType: "PROTOBUF"}, 2, 6},
	} {
		if number, id := r.add(c.subject, &c.d); number != c.number || id != c.id {
			t.Errorf("%+v: version %d, id %d", c, number, id)
		}
	}
	row, err := r.Decode(t.Context(), append(payload.AppendHeader(nil, 3), 2, 2, 'a', 0), nil)
	if err != nil || string(row) != `{"k":["a"]}` {
		t.Errorf("a payload of the invalid schema: %s, %v", row, err)
	}
	_, _, err = r.register(t.Context(), subject{name: "new"}, &definition{Schema: flat})
	r.refuses(codeInvalidSchema, err)
}

// TestSettingsOfEarlierReleases applies a row of the first version of system.schema_settings.
func TestSettingsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	table := *r.state.Catalog().TableByID(catalog.SystemSchemaSettings)
	table.Versions = table.Versions[:1]
	m, err := table.RowMutation(mutation.Insert, []datum.Value{datum.TextOf(""), datum.TextOf("FULL"), {}, {}})
	r.must(err)
	_, err = r.o.Writer.Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{m}})
	r.must(err)
	for version := range uint32(2) {
		r.restart()
		view, err := r.state.View()
		r.must(err)
		for row, err := range view.Scan(view.Catalog().TableByID(table.ID), 0, storage.Range{}) {
			r.must(err)
			if unchanged := row.Row.Size() == len(m.Row); unchanged != (version == 0) {
				t.Errorf("version %d of the row has %d bytes", version+1, row.Row.Size())
			}
		}
		r.must(view.Close())
		p, err := r.view()
		r.must(err)
		if got := p.settings[""]; got != (settings{compatibility: schema.Full}) {
			t.Errorf("settings %+v", got)
		}
		r.add("s", record("a")) // rewrites the row
	}
}

func TestStoredReferenceToLatest(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.add("c", record("a"))
	r.store("u", entry{kind: schema.Avro, text: `"r"`, references: []Reference{{Name: "r", Subject: "c", Version: latest}}})
	r.add("c", record("b"))
	r.restart()
	row, err := r.Decode(t.Context(), append(payload.AppendHeader(nil, 2), 2, 2), nil)
	if err != nil || string(row) != `{"a":1}` {
		t.Errorf("decoded %s, %v", row, err)
	}
	_, err = r.deleteOne(t.Context(), subject{name: "c"}, 1, false)
	r.refuses(codeReferenced, err)
	p, err := r.view()
	r.must(err)
	if e := p.entries[2]; e.floating || e.references[0].Version != 1 {
		t.Errorf("stored: %+v", e)
	}
}

// TestProtobufOfEarlierReleases finds schemas whose identity has changed.
func TestProtobufOfEarlierReleases(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const nested = `syntax = "proto3"; message A { map<string, string> m = 1; message X {} }`
	r.store("nested", entry{kind: schema.Protobuf, text: nested})
	if number, id := r.add("nested", &definition{Schema: nested, SchemaType: "PROTOBUF"}); number != 1 || id != 1 {
		t.Errorf("version %d, id %d", number, id)
	}
	const plain = "syntax = \"proto3\";\nimport \"confluent/meta.proto\";\nmessage A {\n  int32 a = 1;\n}\n"
	r.store("options", entry{kind: schema.Protobuf, text: plain})
	s, err := schema.Parse(schema.Protobuf, strings.Replace(plain, "= 1", `= 1 [(confluent.field_meta).doc = "d"]`, 1), nil)
	r.must(err)
	serialized, err := s.Serialized()
	r.must(err)
	p, err := r.view()
	r.must(err)
	_, err = p.lookup(subject{name: "options"}, &definition{Schema: serialized, SchemaType: "PROTOBUF"}, false)
	r.must(err)
}

func TestLenientAvro(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const text = `{"type":"record","name":"Maß","namespace":null,"fields":[
		{"name":"größe","type":{"type":"bytes","logicalType":"decimal"}}]}`
	r.add("s", &definition{Schema: text})
	r.add("s", &definition{Schema: strings.Replace(text, `"type"`, `"doc":"d","type"`, 1)})
	r.add("u", &definition{Schema: `"Maß"`, References: []Reference{{Name: "Maß", Subject: "s", Version: 1}}})
	for id := range int32(3) {
		row, err := r.Decode(t.Context(), append(payload.AppendHeader(nil, id+1), 2, 1), nil)
		if err != nil || string(row) != `{"größe":"AQ=="}` {
			t.Errorf("id %d: %s, %v", id+1, row, err)
		}
	}
}

func TestLookupOfAnInvalidSchema(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const flat = `{"type":"record","name":"r","fields":[{"name":"k","type":"array","items":"string"}]}`
	r.add("s", &definition{Schema: `"int"`})
	r.store("old", entry{kind: schema.Avro, text: flat})
	lookup := func(name, text string) error {
		p, err := r.view()
		r.must(err)
		_, err = p.lookup(subject{name: name}, &definition{Schema: text}, false)
		return err
	}
	r.refuses(codeInvalidSchema, lookup("s", flat))
	r.refuses(codeInvalidSchema, lookup("s", `{"type":`))
	r.refuses(codeNoSchema, lookup("s", `"long"`))
	r.must(lookup("old", flat))
}
