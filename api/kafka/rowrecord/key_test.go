package rowrecord

import (
	"testing"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
)

// A record and a tombstone with the same key are about the same row.
func TestTextKeys(t *testing.T) {
	t.Parallel()
	rows := map[string]string{
		`"a "`: "a ", `{"id":"a"}`: "a", ` {"id":"a","x":1} `: "a", `{"payload":{"id":"a"}}`: "a",
		`{"schema":{},"payload":{"id":"a"}}`: "a", "\x00\x00\x00\x00\x07\"a\"": "a",
		"\"a\"\n": "a", `["a"]`: "a", `{"schema":{"type":"string"},"payload":"a"}`: "a",
	}
	for _, key := range []string{
		"a", "a ", "\ta\n", " ", "a\u00a0", "null", "true", "1.0", "1e3", " 1", `"a`, `a"b\`,
		"[a]", "{x}", `{"id":"a"`,
	} {
		rows[key] = key
	}
	check := func(table *catalog.Table, key, row string) {
		d := NewDrafter(t.Context(), table, 0, identity.Caller{Name: "ann"}, 0, drafting.NewIDs(1), registry{})
		for op, value := range map[string][]byte{"upsert": []byte("{}"), "remove": nil} {
			m, err := d.Draft(&recordbatch.Record{Key: []byte(key), Value: value})
			if err != nil {
				t.Errorf("%s %q: %v", op, key, err)
			} else if got, want := described(t, table, &m), op+" ["+row+"]"; got != want {
				t.Errorf("key %q: %q, want %q", key, got, want)
			}
		}
	}
	shared, user := tableOf(t, catalog.Shared, 1, "id TEXT"), tableOf(t, catalog.User, 1, "id TEXT")
	for key, row := range rows {
		check(shared, key, row)
		check(user, key, "ann "+row)
	}
	check(user, `["ann","a"]`, "ann a")
	check(tableOf(t, catalog.Shared, 1, "id BIGINT"), `{"schema":{"type":"int32"},"payload":7}`, "7")
	for _, key := range []string{"{}", `{"x":1}`, `["ann","a"]`, `{"schema":{"type":"string"},"payload":null}`} {
		d := NewDrafter(t.Context(), shared, 0, identity.Root, 0, drafting.NewIDs(1), registry{})
		if _, err := d.Draft(&recordbatch.Record{Key: []byte(key)}); !problem.Is(err, problem.InvalidValue) {
			t.Errorf("a tombstone for %s: %v, want a refusal", key, err)
		}
	}
}

func TestKeysOfEvents(t *testing.T) {
	t.Parallel()
	table := tableOf(t, catalog.Events, 2, "stream TEXT", "version BIGINT")
	for key, want := range map[string]string{"a": "a 0", "1.0": "1.0 0", `{"stream":"a"}`: "a 0", `["a",3]`: "a 3"} {
		d := NewDrafter(t.Context(), table, 0, identity.Root, 0, drafting.NewIDs(1), registry{})
		m, err := d.Draft(&recordbatch.Record{Key: []byte(key), Value: []byte("{}")})
		if err != nil {
			t.Fatalf("key %s: %v", key, err)
		}
		if got := described(t, table, &m); got != "insert ["+want+"]" {
			t.Errorf("key %s: %s, want %s", key, got, want)
		}
		if _, err := d.Draft(&recordbatch.Record{Key: []byte(key)}); !problem.Is(err, problem.InvalidValue) {
			t.Errorf("a tombstone for %s: %v, want a refusal", key, err)
		}
	}
}
