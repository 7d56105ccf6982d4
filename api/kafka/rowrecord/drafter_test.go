package rowrecord

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// tableOf makes a table whose first columns are its key. Columns are names and types.
func tableOf(t testing.TB, kind catalog.TableKind, key int, columns ...string) *catalog.Table {
	t.Helper()
	s := &row.Schema{Version: 1}
	if kind == catalog.User {
		columns, key = append([]string{catalog.UserColumn + " TEXT"}, columns...), key+1
	}
	for i, c := range columns {
		name, typ, _ := strings.Cut(c, " ")
		parsed, err := datum.ParseType(typ)
		if err != nil {
			t.Fatal(err)
		}
		s.Columns = append(s.Columns, row.Column{Name: name, Type: parsed, NotNull: i < key, Hidden: name == catalog.UserColumn})
		if i < key {
			s.Key = append(s.Key, i)
		}
	}
	m, err := materializer.New(materializer.Options{Backend: func(func() error) (storage.Backend, error) { return nil, errors.ErrUnsupported }})
	if err != nil {
		t.Fatal(err)
	}
	table, _, err := ddl.Edit(m.Catalog()).CreateTable(&catalog.Table{Namespace: "default", Name: "t", Kind: kind, Versions: []*row.Schema{s}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// described says what a mutation does.
func described(t testing.TB, table *catalog.Table, m *mutation.Mutation) string {
	t.Helper()
	if m.Op == mutation.Remove {
		key, err := row.DecodeKey(table.Schema(), m.Key)
		if err != nil || m.Miss != mutation.Skip {
			t.Errorf("remove %v, %v, miss %d", key, err, m.Miss)
		}
		return fmt.Sprint("remove ", key)
	}
	if m.Op == mutation.Patch {
		text := "patch"
		for _, a := range m.Set {
			text += fmt.Sprintf(" %s=%s", table.Schema().Columns[a.Column].Name, a.Expr.(expr.Literal).Value)
		}
		return text
	}
	row, err := table.DecodeRow(m.Row)
	if err != nil {
		t.Fatal(err)
	}
	var values []string
	for i := range table.Schema().Columns {
		values = append(values, row.Column(i).String())
	}
	return fmt.Sprint(map[mutation.Op]string{mutation.Insert: "insert ", mutation.Upsert: "upsert "}[m.Op], values)
}

// registry decodes a payload to the text behind its header.
type registry struct{}

func (registry) Decode(_ context.Context, value []byte, _ *row.Schema) ([]byte, error) {
	return value[5:], nil
}

func TestRecordsOfTables(t *testing.T) {
	t.Parallel()
	orders := tableOf(t, catalog.Shared, 1, "id BIGINT", "state TEXT")
	named := tableOf(t, catalog.Shared, 1, "name TEXT", "n BIGINT")
	pairs := tableOf(t, catalog.Shared, 2, "a BIGINT", "b TEXT", "n BIGINT")
	events := tableOf(t, catalog.Stream, 0, "op TEXT", "payload JSON")
	notes := tableOf(t, catalog.User, 1, "id BIGINT", "text TEXT")
	root, ann := identity.Root, identity.Caller{Name: "ann"}
	null := "\x00null" // a key or value that is none
	for _, c := range []struct {
		table      *catalog.Table
		caller     identity.Caller
		key, value string
		want       string // a part of the error if it begins with !
	}{
		{orders, root, `1`, `{"id":1,"state":"new"}`, "upsert [1 new]"},
		{orders, root, null, `{"id":1,"state":"new"}`, "upsert [1 new]"},
		{orders, root, `customer-7`, `{"id":1,"state":"new"}`, "upsert [1 new]"},
		{orders, root, `1`, `{"state":"new"}`, "upsert [1 new]"},
		{orders, root, `customer-7`, `{"state":"new"}`, `!column "id"`},
		{orders, root, null, `{"state":"new"}`, "!NOT NULL"},
		{orders, root, `1`, null, "remove [1]"},
		{orders, root, ` {"id":1}`, null, "remove [1]"},
		{orders, root, `{"schema":{"type":"struct"},"payload":{"id":1}}`, `{"schema":null,"payload":null}`, "remove [1]"},
		{orders, root, "\x00\x00\x00\x00\x07{\"id\":1}", "null", "remove [1]"},
		{orders, root, null, null, "!has no key"},
		{orders, root, `[1,2]`, null, "!whose key is id"},
		{orders, root, `x`, null, `!column "id"`},
		{orders, root, `{"order":1}`, null, "!whose key is id"},
		{orders, root, null, "\x00\x00\x00\x00\x07{\"id\":1}", "upsert [1 NULL]"},
		{orders, root, null, `{"id":1,"stat":"new"}`, "!no column"},
		{orders, root, null, `{"id":1,"state":"new"`, "!"},
		{orders, root, null, `hello`, "!JSON object"},
		{orders, root, null, ``, "!JSON object"},
		{orders, root, null, `[1]`, "!JSON object"},
		{orders, root, null, `{"before":null,"after":{"id":1,"state":"new"},"op":"c","source":{"table":"app.orders"},"ts_us":5}`, "upsert [1 new]"},
		{orders, root, null, `{"schema":{"name":"e"},"payload":{"before":{"id":1},"after":{"id":1,"state":"op"},"op":"u"}}`, "upsert [1 op]"},
		{orders, root, null, `{"schema":{},"payload":{"id":1,"state":"new"}}`, "upsert [1 new]"},
		{orders, root, null, `{"before":{"id":1,"state":"new"},"after":null,"op":"d"}`, "remove [1]"},
		{orders, root, `1`, `{"before":null,"after":null,"op":"d"}`, "remove [1]"},
		{orders, root, null, `{"before":null,"after":null,"op":"u"}`, "!no row"},
		{orders, root, null, `{"before":null,"after":null,"op":"t"}`, "!not written to tables"},
		{orders, root, null, `{"payload":{"payload":{"id":1}}}`, "!no column"},
		{named, root, `"a"`, null, "remove [a]"},
		{named, root, `a b`, null, "remove [a b]"},
		{named, root, `12`, null, "remove [12]"},
		{named, root, `a`, `{"n":1}`, "upsert [a 1]"},
		{pairs, root, `[1,"x"]`, null, "remove [1 x]"},
		{pairs, root, `[1,"x"]`, `{"n":5}`, "upsert [1 x 5]"},
		{pairs, root, `1`, null, "!whose key is a, b"},
		{pairs, root, `{"b":"x"}`, `{"before":{"a":1},"op":"d"}`, "remove [1 x]"},
		{events, root, `1`, `{"op":"c","payload":{"id":1}}`, `insert [c {"id":1}]`},
		{events, root, `1`, `{"payload":null}`, "insert [NULL NULL]"},
		{events, root, `1`, null, "!it is a stream"},
		{notes, root, `["ann",1]`, `{"id":1,"text":"x"}`, "upsert [ann 1 x]"},
		{notes, root, `["ann",1]`, null, "remove [ann 1]"},
		{notes, ann, `["ann",1]`, `{"id":1,"text":"x"}`, "upsert [ann 1 x]"},
		{notes, ann, `1`, `{"text":"x"}`, "upsert [ann 1 x]"},
		{notes, ann, `1`, null, "remove [ann 1]"},
		{notes, ann, `["bob",1]`, `{"id":1,"text":"x"}`, "!another user"},
		{notes, ann, `["bob",1]`, null, "!another user"},
		{notes, ann, `{"_user":"bob","id":1}`, null, "!another user"},
	} {
		text := func(s string) []byte {
			if s == null {
				return nil
			}
			return []byte(s)
		}
		d := NewDrafter(t.Context(), c.table, 0, c.caller, 0, drafting.NewIDs(1), registry{})
		m, err := d.Draft(&recordbatch.Record{Key: text(c.key), Value: text(c.value)})
		if want, bad := strings.CutPrefix(c.want, "!"); bad {
			if p := problem.As(err); p == nil || !strings.Contains(p.Message, want) {
				t.Errorf("key %q, value %q: %v, want %q", c.key, c.value, err, want)
			}
			continue
		}
		if err != nil {
			t.Errorf("key %q, value %q: %v", c.key, c.value, err)
			continue
		}
		if got := described(t, c.table, &m); got != c.want {
			t.Errorf("key %q, value %q: %s, want %s", c.key, c.value, got, c.want)
		}
		if d.Deletes() != (m.Op == mutation.Remove) {
			t.Errorf("key %q, value %q: deletes is %t", c.key, c.value, d.Deletes())
		}
	}
}

// Rows without a key go where their producer says.
func TestPartitionOfStreams(t *testing.T) {
	t.Parallel()
	events := tableOf(t, catalog.Stream, 0, "n BIGINT")
	for p := range int32(events.Partitions) {
		d := NewDrafter(t.Context(), events, p, identity.Root, 0, drafting.NewIDs(1), nil)
		m, err := d.Draft(&recordbatch.Record{Value: []byte(`{"n":1}`)})
		if err != nil || m.Partition.ID != log.PartitionID(p) {
			t.Errorf("partition %d: %+v, %v", p, m.Partition, err)
		}
	}
}

// Whatever is sent, it is taken or refused with a reason.
func FuzzRecord(f *testing.F) {
	for _, v := range []string{`{"id":1}`, `{"payload":{"op":"d","before":{"id":1}}}`, `{"op":"u","after":{}}`, `null`, "\x00\x00\x00\x00\x01{}", `{"payload":[`} {
		f.Add([]byte(`[1]`), []byte(v))
		f.Add([]byte(v), []byte(nil))
	}
	tables := []*catalog.Table{
		tableOf(f, catalog.Shared, 2, "id BIGINT", "name TEXT"), tableOf(f, catalog.User, 1, "id TEXT"), tableOf(f, catalog.Stream, 0, "id JSON"),
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for _, table := range tables {
			d := NewDrafter(t.Context(), table, 0, identity.Caller{Name: "ann"}, 0, drafting.NewIDs(1), nil)
			if _, err := d.Draft(&recordbatch.Record{Key: key, Value: value}); err != nil && problem.As(err) == nil {
				t.Errorf("%q %q: %v is no problem", key, value, err)
			}
		}
	})
}
