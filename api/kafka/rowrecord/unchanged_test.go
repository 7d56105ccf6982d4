package rowrecord

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
)

const marker = "__debezium_unavailable_value"

// drafted describes the mutation of a record with the key 1, or returns its error.
func drafted(t *testing.T, table *catalog.Table, registry Payloads, value string) string {
	t.Helper()
	r := &recordbatch.Record{Key: []byte(`{"schema":{},"payload":{"id":1}}`), Value: []byte(value)}
	m, err := NewDrafter(t.Context(), table, 0, identity.Root, 0, drafting.NewIDs(1), registry).Draft(r)
	if err != nil {
		return err.Error()
	}
	return described(t, table, &m)
}

// The values were recorded from Debezium 3.2.
func TestPlaceholderInJSON(t *testing.T) {
	t.Parallel()
	const (
		text    = `"` + marker + `"`
		base64  = `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`
		numbers = `[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]`
		asJSON  = `,"name":"io.debezium.data.Json"`
	)
	for _, c := range []struct{ column, schema, value string }{
		{"TEXT", ``, text},
		{"JSONB", asJSON, text},
		{"BLOB", ``, base64},
		{"TEXT[]", ``, "[" + text + "]"},
		{"JSON[]", `,"items":{` + asJSON[1:] + `}`, "[" + text + "]"},
		{"BLOB[]", ``, "[" + base64 + "]"},
		{"UUID[]", ``, `["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]`},
		{"BIGINT[]", ``, numbers},
		{"DATE[]", `,"items":{"name":"io.debezium.time.Date"}`, numbers},
		{"JSONB", ``, "{" + text + ":" + text + "}"},
		{"JSONB", asJSON, fmt.Sprintf("%q", "{"+text+":"+text+"}")},
	} {
		table := tableOf(t, catalog.Shared, 1, "id BIGINT", "v "+c.column, "n INTEGER", "omitted TEXT")
		table.Schema().Columns[1].NotNull = true
		row, fields := `{"id":1,"n":2,"v":`+c.value+`}`, `"fields":[{"field":"v"`+c.schema+`}]`
		envelope := `{"op":"u","source":{"connector":"postgresql"},"after":` + row + `}`
		for _, value := range []string{
			row, envelope,
			`{"schema":{` + fields + `},"payload":` + row + `}`,
			`{"schema":{"fields":[{"field":"after",` + fields + `}]},"payload":` + envelope + `}`,
		} {
			if got := drafted(t, table, nil, value); got != "patch n=2 omitted=NULL" {
				t.Errorf("%s, %s: %s", c.column, value, got)
			}
		}
	}
}

func TestDebeziumWithRegisteredSchemas(t *testing.T) {
	t.Parallel()
	avro := func(typ, body string) encoded {
		return inAvro(t, `{"type":"record","name":"R","fields":[{"name":"v","type":`+typ+`}]}`, body)
	}
	parsed := func(typ schema.Type, text, body string) encoded {
		s, err := schema.Parse(typ, text, nil)
		if err != nil {
			t.Fatal(err)
		}
		return encoded{s, []byte(body)}
	}
	inJSON := func(name, value string) encoded {
		return parsed(schema.JSON, `{"properties":{"op":{},"after":{"oneOf":[{"type":"null"},{"properties":{"v":{"title":"`+name+`"}}}]}}}`,
			`{"op":"u","after":{"v":`+value+`}}`)
	}
	const length = "\x38" // of marker
	days := []byte(length)
	for _, b := range marker {
		days = binary.AppendVarint(days, int64(b))
	}
	for i, c := range []struct {
		column string
		value  encoded
		want   string
	}{
		{"TEXT", avro(`"string"`, length+marker), "patch"},
		{"BLOB", avro(`"bytes"`, length+marker), "patch"},
		{"JSONB", avro(`{"type":"string","connect.name":"io.debezium.data.Json"}`, length+marker), "patch"},
		{"JSON[]", avro(`{"type":"array","items":{"type":"string","connect.name":"io.debezium.data.Json"}}`, "\x02"+length+marker+"\x00"), "patch"},
		{"DATE[]", avro(`{"type":"array","items":{"type":"int","connect.name":"io.debezium.time.Date"}}`, string(days)+"\x00"), "patch"},
		{"BLOB[]", inProtobuf(t, "proto3", `repeated bytes v = 1;`, `v: "`+marker+`"`), "patch"},
		{"JSON", inJSON("io.debezium.data.Json", `"`+marker+`"`), "patch"},
		{"JSON", inJSON("io.debezium.data.Json", `"[1]"`), "upsert [1 [1]]"},
		{"DATE", inJSON("io.debezium.time.Date", `1`), "upsert [1 1970-01-02]"},
		{"JSON", parsed(schema.Protobuf, `syntax = "proto3";
			message Envelope { message Value { string v = 1; } Value after = 1; string op = 2; string source = 3; }`,
			"\x00\x0a\x05\x0a\x03[1]\x12\x01c"), "upsert [1 [1]]"},
	} {
		if got := drafted(t, tableOf(t, catalog.Shared, 1, "id BIGINT", "v "+c.column), c.value, "\x00"); got != c.want {
			t.Errorf("case %d: got %s, want %s", i, got, c.want)
		}
	}
}

// Columns can have the names of an envelope's members, and values can resemble the placeholder.
func TestRowsThatResembleDebezium(t *testing.T) {
	t.Parallel()
	outbox := tableOf(t, catalog.Shared, 1, "id BIGINT", "payload JSON")
	both := tableOf(t, catalog.Shared, 1, "id BIGINT", "schema JSON", "payload JSON")
	audit := tableOf(t, catalog.Shared, 1, "id BIGINT", "op TEXT", "after JSON")
	for _, c := range []struct {
		table       *catalog.Table
		value, want string
	}{
		{outbox, `{"schema":{},"payload":{"op":"c","after":{"payload":2}}}`, "upsert [1 2]"},
		{outbox, `{"payload":{"id":2}}`, `upsert [1 {"id":2}]`},
		{outbox, `null`, "remove [1]"},
		{outbox, `{"op":"c","after":{"payload":"2"},"source":{"connector":"postgresql"}}`, "upsert [1 2]"},
		{outbox, `{"op":"c","after":{"payload":"2"},"source":{"table":"app.t"}}`, `upsert [1 "2"]`},
		{both, `{"schema":{},"payload":{"id":2}}`, `upsert [1 {} {"id":2}]`},
		{both, `{"schema":{"fields":[{"field":"schema"},{"field":"payload"}]},"payload":{"schema":2,"payload":3}}`, "upsert [1 2 3]"},
		{audit, `{"op":"d","after":{}}`, "upsert [1 d {}]"},
		{audit, `{"id":1,"op":"d","after":{},"source":{}}`, `no column "source"`},
		{audit, `{"op":"c","after":{"op":"d","after":2},"source":{}}`, "upsert [1 d 2]"},
		{outbox, `{"payload":{"a":"` + marker + `"}}`, "upsert"},
		{outbox, `{"payload":[95,95,100]}`, "upsert"},
		{outbox, `{"op":"r","after":{"payload":"` + marker + `"}}`, "upsert"},
		{tableOf(t, catalog.Stream, 0, "v TEXT"), `{"v":"` + marker + `"}`, "no stored row"},
		{tableOf(t, catalog.Shared, 1, "id TEXT"), `{"id":"` + marker + `"}`, "no stored row"},
	} {
		if got := drafted(t, c.table, nil, c.value); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.value, got, c.want)
		}
	}
}

func TestUpdateNeedsAPrimaryKey(t *testing.T) {
	t.Parallel()
	for kind, refused := range map[catalog.TableKind]bool{catalog.Shared: true, catalog.Stream: false} {
		table := tableOf(t, kind, 1, "k UUID", "n INTEGER")
		table.Schema().Columns[0] = catalog.WithHiddenKey(table.Schema()).Columns[0]
		if got := drafted(t, table, nil, `{"op":"u","after":{"n":2}}`); strings.Contains(got, "without a primary key") != refused {
			t.Errorf("%s: %s", kind, got)
		}
	}
}
