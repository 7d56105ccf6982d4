package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// rig is a registry over a log and a state that can be opened again.
type rig struct {
	*Registry
	t     *testing.T
	dir   string
	log   *log.Log
	state *materializer.Materializer
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir()}
	r.open()
	t.Cleanup(func() { r.must(r.log.Close()) })
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) open() {
	r.t.Helper()
	var err error
	r.state, err = materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(r.dir, "state"), BeforeDurable: before})
	}})
	r.must(err)
	r.log, err = log.Open(context.Background(), log.Options{Dir: r.dir, Fold: r.state, Logger: slog.New(slog.DiscardHandler)})
	r.must(err)
	r.Registry, err = New(Options{Materializer: r.state, Writer: materializer.NewWriter(r.log), Log: r.log})
	r.must(err)
}

func (r *rig) restart() {
	r.t.Helper()
	r.must(r.log.Close())
	r.open()
}

func record(fields ...string) *definition {
	all := make([]string, len(fields))
	for i, f := range fields {
		all[i] = `{"name":"` + f + `","type":["null","long"],"default":null}`
	}
	return &definition{Schema: `{"type":"record","name":"r","fields":[` + strings.Join(all, ",") + "]}"}
}

// add registers a schema and returns its version and id.
func (r *rig) add(name string, d *definition) (number, id int32) {
	r.t.Helper()
	v, e, err := r.register(r.t.Context(), subjectOf(r.state.Catalog(), name), d)
	r.must(err)
	return v.number, e.id
}

func (r *rig) refuses(code int, err error) {
	r.t.Helper()
	var known *Error
	if !errors.As(err, &known) || known.Code != code {
		r.t.Errorf("error %v, want code %d", err, code)
	}
}

func TestIDsAreNeverGivenOutTwice(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first := subject{name: "first"}
	for i, want := range []struct{ number, id int32 }{{1, 1}, {2, 2}, {1, 1}} {
		if number, id := r.add("first", record([]string{"a", "b", "a"}[i])); number != want.number || id != want.id {
			t.Errorf("registration %d: version %d, id %d, want %v", i, number, id, want)
		}
	}
	if number, id := r.add("second", record("b")); number != 1 || id != 2 {
		t.Errorf("the same schema elsewhere: version %d, id %d", number, id)
	}
	_, err := r.deleteSubject(t.Context(), first, true)
	r.refuses(codeSubjectNotDeleted, err)
	for _, permanent := range []bool{false, true} {
		numbers, err := r.deleteSubject(t.Context(), first, permanent)
		r.must(err)
		if !slices.Equal(numbers, []int32{1, 2}) {
			t.Errorf("deleted %v", numbers)
		}
	}
	r.restart()
	if _, id := r.add("first", record("a")); id != 3 {
		t.Errorf("the schema that was deleted for good has the id %d now", id)
	}
	if _, id := r.add("third", record("b")); id != 2 {
		t.Errorf("the schema that another subject has got the id %d", id)
	}
}

// TestConcurrentRegistrations registers from several sides at once: each schema has one id, and each
// number of a version one schema.
func TestConcurrentRegistrations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for j := range 5 {
				if _, _, err := r.register(t.Context(), subject{name: "s"}, record(fmt.Sprint("f", (i+j)%6))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	p, err := r.view()
	r.must(err)
	ids := map[int32]bool{}
	for i, v := range p.subjects["s"] {
		if v.number != int32(i+1) || ids[v.schema] {
			t.Errorf("version %d has the number %d and schema %d", i, v.number, v.schema)
		}
		ids[v.schema] = true
	}
	if len(ids) != 6 || p.last != 6 {
		t.Errorf("6 schemas have the ids %v, the last of %d", ids, p.last)
	}
}

func TestCompatibilityOfSubjects(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.add("s", record("a"))
	needy := &definition{Schema: `{"type":"record","name":"r","fields":[{"name":"x","type":"int"}]}`}
	_, _, err := r.register(t.Context(), subject{name: "s"}, needy)
	r.refuses(codeIncompatible, err)
	_, _, err = r.register(t.Context(), subject{name: "s"}, &definition{Schema: "{"})
	r.refuses(codeInvalidSchema, err)
	r.must(r.change(t.Context(), func(e *edit) error {
		e.settings[""], e.changed = settings{compatibility: schema.None}, true
		return nil
	}))
	r.add("s", needy)
	r.must(r.change(t.Context(), func(e *edit) error {
		e.settings[""], e.changed = settings{mode: ReadOnly}, true
		return nil
	}))
	_, _, err = r.register(t.Context(), subject{name: "s"}, record("b"))
	r.refuses(codeNotPermitted, err)
	_, err = r.deleteOne(t.Context(), subject{name: "s"}, 1, false)
	r.refuses(codeNotPermitted, err)
}

func TestReferences(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.add("address", &definition{Schema: `{"type":"record","name":"Address","fields":[]}`})
	user := &definition{Schema: `{"type":"record","name":"User","fields":[{"name":"home","type":"Address"}]}`}
	_, _, err := r.register(t.Context(), subject{name: "user"}, user)
	r.refuses(codeInvalidSchema, err)
	user.References = []Reference{{Name: "Address", Subject: "address", Version: 1}}
	r.add("user", user)
	_, err = r.deleteSubject(t.Context(), subject{name: "address"}, false)
	r.refuses(codeReferenced, err)
}

// createTable makes a table of the default namespace, or gives it other columns.
func (r *rig) createTable(name string, columns ...row.Column) *catalog.Table {
	r.t.Helper()
	for i := range columns {
		columns[i].ID = uint32(i + 1)
	}
	columns[0].NotNull = true
	s := &row.Schema{Version: 1, Columns: columns, Key: []int{0}}
	var mutations []mutation.Mutation
	old, err := r.state.Catalog().Table("default", name)
	if err == nil {
		n := *old
		s.Version = old.Schema().Version + 1
		n.Versions = append(slices.Clip(old.Versions), s)
		mutations, err = ddl.Edit(r.state.Catalog()).ReplaceTable(&n, 1).Result()
	} else {
		def := &catalog.Table{Namespace: "default", Name: name, Partitions: 1, Versions: []*row.Schema{s}}
		_, mutations, err = ddl.Edit(r.state.Catalog()).CreateTable(def, 1)
	}
	r.must(err)
	_, err = r.o.Writer.Write(r.t.Context(), &mutation.Batch{Mutations: mutations})
	r.must(err)
	t, err := r.state.Catalog().Table("default", name)
	r.must(err)
	return t
}

func column(name string, k datum.Kind) row.Column {
	return row.Column{Name: name, Type: datum.Type{Kind: k}}
}

// TestTableHasItsSchemas looks at the subjects of a table before and after its columns change, and at
// what producers may add to them.
func TestTableHasItsSchemas(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.createTable("notes", column("id", datum.BigInt), column("body", datum.Text))
	latestOf := func(name string) (*version, string) {
		t.Helper()
		s := subjectOf(r.state.Catalog(), name)
		r.must(r.makeVersions(t.Context(), s))
		p, err := r.view()
		r.must(err)
		v, err := p.wanted(s, latest, false)
		r.must(err)
		return v, p.entries[v.schema].text
	}
	for name, want := range map[string]string{
		"notes-value":                    `"name":"body"`,
		"default.notes-value":            `"name":"body"`,
		"default.notes.avro-value":       `"name":"body"`,
		"default.notes-key":              `"name":"notes_key","fields":[{"name":"id","type":"long"}]`,
		"notes.protobuf-value":           "optional string body = 2;",
		"default.notes.jsonschema-value": `"body":{"type":["string","null"]}`,
	} {
		if v, text := latestOf(name); v.number != 1 || !strings.Contains(text, want) {
			t.Errorf("version %d of %s: %s", v.number, name, text)
		}
	}
	// a producer's class has a name of its own, and leaves out what may be null
	if number, _ := r.add("notes-value", &definition{Schema: `{"type":"record","name":"com.example.Note","fields":[{"name":"id","type":"long"}]}`}); number != 2 {
		t.Errorf("a producer's schema is version %d", number)
	}
	for _, misfit := range []string{`"string"`, `{"type":"record","name":"r","fields":[{"name":"id","type":"long"},{"name":"x","type":"int"}]}`} {
		_, _, err := r.register(t.Context(), subjectOf(r.state.Catalog(), "notes-value"), &definition{Schema: misfit})
		r.refuses(codeIncompatible, err)
	}
	if v, _ := latestOf("notes-value"); v.number != 1 {
		t.Errorf("the newest version is %d, which is not the table's", v.number)
	}
	r.createTable("notes", column("id", datum.BigInt), column("body", datum.Text), column("at", datum.Date))
	if v, text := latestOf("notes-value"); v.number != 3 || !strings.Contains(text, `"name":"at"`) {
		t.Errorf("version %d after the columns have changed: %s", v.number, text)
	}
	if v, _ := latestOf("notes-key"); v.number != 1 {
		t.Errorf("the keys have version %d, and have not changed", v.number)
	}
	_, err := r.deleteSubject(t.Context(), subjectOf(r.state.Catalog(), "notes-value"), false)
	r.refuses(codeNotPermitted, err)
}

// TestRecords writes a record in each format and reads it as a producer's.
func TestRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	table := r.createTable("notes", column("id", datum.BigInt), column("body", datum.Text))
	key, err := row.EncodeKey(nil, []datum.Value{datum.IntOf(datum.BigInt, 7)})
	r.must(err)
	for _, as := range schema.Types() {
		w, err := r.Writer(t.Context(), table, as)
		r.must(err)
		value := w.AppendValue(nil, datum.Values{datum.IntOf(datum.BigInt, 7), datum.TextOf("x")})
		keyed, err := w.AppendKey(nil, key)
		r.must(err)
		for part, want := range map[string]string{string(value): `{"id":7,"body":"x"}`, string(keyed): `{"id":7}`} {
			got, err := r.Decode(t.Context(), []byte(part), nil)
			r.must(err)
			if string(got) != want || !IsPayload([]byte(part)) {
				t.Errorf("%s: %s, want %s", as, got, want)
			}
		}
	}
	if _, err := r.Decode(t.Context(), payload.AppendHeader(nil, 999), nil); err == nil || !strings.Contains(err.Error(), "999") {
		t.Errorf("a payload of an unknown schema: %v", err)
	}
}
