package materializer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/validate"
)

// mutations unwraps a pair for a call of write.
func (l *ledger) mutations(ms []mutation.Mutation, err error) []mutation.Mutation {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
	return ms
}

func (l *ledger) tableNames() []string {
	var out []string
	for _, t := range l.m.Catalog().Tables() {
		if t.Namespace != catalog.SystemNamespace {
			out = append(out, t.QualifiedName())
		}
	}
	return out
}

func named(name string) *catalog.Table {
	t := usersTable(2)
	t.Name = name
	return t
}

func TestEmptyCatalog(t *testing.T) {
	l := newLedger(t)
	c := l.m.Catalog()
	if got := c.Namespaces(); !slices.Equal(got, []string{"default", "system"}) {
		t.Errorf("namespaces %v", got)
	}
	if n := len(c.Tables()); n != len(catalog.New(1).AllTables())-9 { // nine are private
		t.Errorf("%d tables", n)
	}
	if _, err := c.Table("system", "credentials"); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("system.credentials can be named: %v", err)
	}
	for _, table := range c.Tables() {
		if c.TableByID(table.ID) != table || table.ID >= catalog.FirstUserTable || table.Partitions != 1 {
			t.Errorf("system table %+v", table)
		}
		if err := validate.Table((&catalog.Table{Namespace: "ns", Name: table.Name, Kind: catalog.Shared, Partitions: 1, Versions: table.Versions})); err != nil {
			t.Errorf("%s: %v", table.QualifiedName(), err)
		}
		for range l.view().Scan(table, 0, storage.Range{}) {
			t.Errorf("%s is not empty", table.QualifiedName())
		}
	}
}

func TestCatalogLife(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	var told []uint64
	l.m.OnCatalogChange(func(c *catalog.Catalog) { told = append(told, c.Version()) })
	l.createTable(named("users"))
	b := l.createTable(named("b"))
	before := l.m.Catalog()
	l.mustWrite(l.mutations(ddl.Edit(before).DropTable(b, false).Result())...)
	if before.TableByID(b.ID) == nil || l.m.Catalog().TableByID(b.ID) != nil {
		t.Error("dropping a table changes a catalog that somebody holds, or does not change the newest")
	}
	c := l.createTable(named("c"))
	if c.ID <= b.ID {
		t.Errorf("table id %d after %d", c.ID, b.ID)
	}
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).DropTable(c, false).Result())...)
	if !slices.IsSorted(told) || len(told) != 6 || told[5] != l.m.Catalog().Version() {
		t.Errorf("versions told: %v, now %d", told, l.m.Catalog().Version())
	}
	names, version := l.tableNames(), l.m.Catalog().Version()
	if err := errors.Join(l.m.Sync(), l.m.Close()); err != nil {
		t.Fatal(err)
	}

	l = openLedger(t, fs)
	if got := l.tableNames(); !slices.Equal(got, names) || !slices.Equal(got, []string{"app.users"}) {
		t.Errorf("tables after a restart: %v", got)
	}
	if got := l.m.Catalog().Version(); got != version {
		t.Errorf("version %d after a restart, want %d", got, version)
	}
	if d := l.createTable(named("d")); d.ID <= c.ID {
		t.Errorf("id %d was given out again after a restart", d.ID)
	}
	if users, err := l.m.Catalog().Table("app", "users"); err != nil || users.Schema().Columns[2].Name != "n" || users.Created == 0 {
		t.Errorf("definition after a restart: %+v %v", users, err)
	}
}

// TestDropTable: its rows, partitions and ends go with it, within a step too.
func TestDropTable(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(2))
	for i := range int64(10) {
		l.mustWrite(l.row(users, mutation.Insert, big(i), str("x"), big(i)))
	}
	v := l.view()
	s := l.begin()
	late := mutation.EncodeBatch(&mutation.Batch{Mutations: []mutation.Mutation{l.row(users, mutation.Upsert, big(1), str("x"), big(1))}})
	drop := mutation.EncodeBatch(&mutation.Batch{Mutations: l.mutations(ddl.Edit(l.m.Catalog()).DropTable(users, false).Result())})
	_, again, err := ddl.Edit(l.m.Catalog()).CreateTable(named("again"), 1)
	create := mutation.EncodeBatch(&mutation.Batch{Mutations: l.mutations(again, err)})
	results := append(s.entry(late, drop, late), s.entry(create)...)
	s.commit()
	for i, want := range []problem.Code{"", "", problem.UnknownTable, ""} {
		if _, err := outcome.Decode(results[i]); want == "" && err != nil || want != "" && !problem.Is(err, want) {
			t.Errorf("batch %d: %v, want %q", i, err, want)
		}
	}
	names, err := l.m.backend.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	for p := range users.Partitions {
		if slices.Contains(names, statekey.Rows(users.ID, log.PartitionID(p))) {
			t.Errorf("partition %d is still there", p)
		}
		if end, err := l.m.End(log.Partition{Table: users.ID, ID: log.PartitionID(p)}); end != 0 || err != nil {
			t.Errorf("end of partition %d: %d %v", p, end, err)
		}
	}
	if rows := scanAll(t, v, users); rows != 10 {
		t.Errorf("a view from before has %d rows", rows)
	}
	after := l.view()
	for _, err := range after.Scan(users, 0, storage.Range{}) {
		if !problem.Is(err, problem.UnknownTable) {
			t.Errorf("scan of a dropped table: %v", err)
		}
	}
	if got := l.tableNames(); !slices.Equal(got, []string{"app.again"}) {
		t.Errorf("tables %v", got)
	}
}

func scanAll(t *testing.T, v *View, table *catalog.Table) (rows int) {
	t.Helper()
	for p := range table.Partitions {
		for _, err := range v.Scan(table, log.PartitionID(p), storage.Range{}) {
			if err != nil {
				t.Fatal(err)
			}
			rows++
		}
	}
	return rows
}

func TestCatalogRefusals(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	c := l.m.Catalog()
	want := func(what string, code problem.Code, _ []mutation.Mutation, err error) {
		t.Helper()
		if !problem.Is(err, code) {
			t.Errorf("%s: %v, want %s", what, err, code)
		}
	}
	create := func(def *catalog.Table) ([]mutation.Mutation, error) {
		_, ms, err := ddl.Edit(c).CreateTable(def, 1)
		return ms, err
	}
	ms, err := create(usersTable(1))
	want("create twice", problem.DuplicateTable, ms, err)
	elsewhere := usersTable(1)
	elsewhere.Namespace = "ap"
	ms, err = create(elsewhere)
	want("create in no schema", problem.UnknownNamespace, ms, err)
	if p := problem.As(err); p == nil || !strings.Contains(p.Hint, `"app"`) {
		t.Errorf("hint of %v", err)
	}
	elsewhere.Namespace = catalog.SystemNamespace
	ms, err = create(elsewhere)
	want("create in system", problem.Forbidden, ms, err)
	ms, err = ddl.Edit(c).CreateNamespace("app", 1).Result()
	want("create schema twice", problem.DuplicateNamespace, ms, err)
	ms, err = ddl.Edit(c).CreateNamespace("a.b", 1).Result()
	want("bad schema name", problem.InvalidDefinition, ms, err)
	ms, err = ddl.Edit(c).DropNamespace("app", false).Result()
	want("drop full schema", problem.DependentObjects, ms, err)
	ms, err = ddl.Edit(c).DropNamespace("none", false).Result()
	want("drop no schema", problem.UnknownNamespace, ms, err)
	ms, err = ddl.Edit(c).DropNamespace("default", true).Result()
	want("drop default", problem.Forbidden, ms, err)
	ms, err = ddl.Edit(c).DropTable(c.TableByID(catalog.SystemJobs), false).Result()
	want("drop system table", problem.Forbidden, ms, err)
	ms, err = ddl.Edit(c).ReplaceTable(c.TableByID(catalog.SystemJobs), 1).Result()
	want("alter system table", problem.Forbidden, ms, err)
	_, err = c.Table("app", "user")
	want("unknown table", problem.UnknownTable, nil, err)
	if p := problem.As(err); p == nil || !strings.Contains(p.Hint, `"users"`) {
		t.Errorf("hint of %v", err)
	}
	_, err = c.Table("app.users", "x")
	want("unknown schema", problem.UnknownNamespace, nil, err)
	_ = users
}

// TestCatalogRaces proposes statements that were made from a catalog that has changed since.
func TestCatalogRaces(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	old := l.m.Catalog()
	createOf := func(name string) []mutation.Mutation {
		_, ms, err := ddl.Edit(old).CreateTable(named(name), 1)
		return l.mutations(ms, err)
	}
	sameName, otherName := createOf("a"), createOf("b")
	l.mustWrite(createOf("a")...)
	l.refused(problem.DuplicateTable, sameName...)
	if p := l.refused(problem.VersionConflict, otherName...); p.Hint == "" {
		t.Error("no hint to repeat the statement")
	}

	drop := l.mutations(ddl.Edit(old).DropTable(users, false).Result())
	l.mustWrite(drop...)
	l.refused(problem.UnknownTable, drop...)
	l.createTable(usersTable(1))
	l.refused(problem.VersionConflict, drop...) // another table of that name

	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).CreateNamespace("ns", 1).Result())...)
	l.refused(problem.DuplicateNamespace, l.mutations(ddl.Edit(old).CreateNamespace("ns", 1).Result())...)
	now := l.m.Catalog()
	def := named("x")
	def.Namespace = "ns"
	_, inNS, err := ddl.Edit(now).CreateTable(def, 1)
	if err != nil {
		t.Fatal(err)
	}
	dropNS := l.mutations(ddl.Edit(now).DropNamespace("ns", false).Result())
	l.mustWrite(inNS...)
	l.refused(problem.DependentObjects, dropNS...)
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).DropNamespace("ns", true).Result())...)
	l.refused(problem.UnknownNamespace, dropNS...)
	_, lost, err := ddl.Edit(now).CreateTable(&catalog.Table{Namespace: "ns", Name: "y", Versions: def.Versions}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if p := l.refused(problem.UnknownNamespace, lost[0]); !strings.Contains(p.Message, `"ns"`) {
		t.Errorf("message %q", p.Message)
	}
}

// TestCatalogGuard writes nonsense into the catalog's tables: apply refuses what would make a table
// nobody can read.
func TestCatalogGuard(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	tables := l.m.Catalog().TableByID(catalog.SystemTables)
	definition := func(change func(t *catalog.Table)) mutation.Mutation {
		def := *users
		change(&def)
		row, err := catalogstore.EncodeDefinition(&def)
		if err != nil {
			t.Fatal(err)
		}
		return l.row(tables, mutation.Upsert, row...)
	}
	broken, err := catalogstore.EncodeDefinition(users)
	if err != nil {
		t.Fatal(err)
	}
	broken[5] = datum.JSONOf(`{"id": "x"}`)
	l.refused(problem.InvalidDefinition, l.row(tables, mutation.Upsert, broken...))
	l.refused(problem.InvalidDefinition, definition(func(d *catalog.Table) { d.ID = 2000 }))
	// its id is taken
	l.refused(problem.VersionConflict, definition(func(d *catalog.Table) { d.Name = "other" }))
	l.refused(problem.InvalidDefinition, definition(func(d *catalog.Table) { d.Partitions = 7 }))
	l.refused(problem.InvalidDefinition, definition(func(d *catalog.Table) { d.Kind = catalog.Stream }))
	l.refused(problem.InvalidDefinition, definition(func(d *catalog.Table) { d.Versions = nil }))
	l.refused(problem.Forbidden, definition(func(d *catalog.Table) { d.Namespace, d.Name = catalog.SystemNamespace, "jobs2" }))
	l.refused(problem.Forbidden, definition(func(d *catalog.Table) { d.ID, d.Name = 4, "jobs2" }))
	l.mustWrite(definition(func(d *catalog.Table) { d.Options.FlushRows = 10 }))
	if got, err := l.m.Catalog().Table("app", "users"); err != nil || got.Options.FlushRows != 10 {
		t.Errorf("options %+v %v", got.Options, err)
	}
}

func TestAlterTable(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	add := func(to *catalog.Table, name string) *catalog.Table {
		altered := *to
		s := to.Schema()
		columns := append(slices.Clone(s.Columns), row.Column{ID: uint32(len(s.Columns) + 1), Name: name, Type: text})
		altered.Versions = append(slices.Clone(to.Versions), &row.Schema{Version: s.Version + 1, Columns: columns, Key: s.Key})
		return &altered
	}
	first := l.mutations(ddl.Edit(l.m.Catalog()).ReplaceTable(add(users, "one"), l.now).Result())
	second := l.mutations(ddl.Edit(l.m.Catalog()).ReplaceTable(add(users, "two"), l.now).Result())
	l.mustWrite(first...)
	l.refused(problem.VersionConflict, second...)
	now, err := l.m.Catalog().Table("app", "users")
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).ReplaceTable(add(now, "two"), l.now).Result())...)
	if now, err = l.m.Catalog().Table("app", "users"); err != nil || now.Schema().Version != 3 || len(now.Schema().Columns) != 5 {
		t.Errorf("newest schema %+v %v", now.Schema(), err)
	}
	if _, err := ddl.Edit(l.m.Catalog()).ReplaceTable(users, l.now).Result(); !problem.Is(err, problem.VersionConflict) {
		t.Errorf("going back: %v", err)
	}
	history := 0
	for row, err := range l.view().Scan(l.m.Catalog().TableByID(catalog.SystemSchemaHistory), 0, storage.Range{}) {
		if err != nil || row.Row.Column(0).Int() != int64(users.ID) {
			t.Fatalf("schema history: %v %v", row.Row.Values(), err)
		}
		history++
	}
	if history != 3 {
		t.Errorf("%d rows of schema history", history)
	}
	l.verify()
}

func TestManyTables(t *testing.T) {
	l := newLedger(t)
	for i := range 200 {
		l.createTable(named(fmt.Sprintf("t%03d", i)))
	}
	if n := len(l.tableNames()); n != 200 {
		t.Errorf("%d tables", n)
	}
}
