package materializer

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// migrationHistory adds batches that mix definitions and rows. The first one is refused at its end.
func migrationHistory(l *ledger, add func(key string, ms ...mutation.Mutation)) {
	p := l.m.NewPreview(1)
	var all []mutation.Mutation
	define := func(ms []mutation.Mutation, err error) {
		ms = append(ms, catalog.UseDefinitions())
		if err := cmp.Or(err, p.Add(&mutation.Batch{Mutations: ms})); err != nil {
			l.t.Fatal(err)
		}
		all = append(all, ms...)
	}
	insert := func(t *catalog.Table, id int64) mutation.Mutation {
		return l.row(t, mutation.Insert, big(id), str("name"), big(id))
	}
	create := func(name string) *catalog.Table {
		def := usersTable(1)
		def.Name = name
		t, ms, err := ddl.Edit(p.Catalog()).CreateTable(def, 1)
		define(ms, err)
		all = append(all, insert(t, 1))
		return p.Catalog().TableByID(t.ID)
	}
	kept, interim := create("kept"), create("interim")
	define(ddl.Edit(p.Catalog()).CreateIndex(kept, "kept_n", []string{"n"}, 1).Result())
	define(ddl.Edit(p.Catalog()).DropTable(interim, false).Result())
	add("", append(slices.Clip(all), insert(kept, 1))...)
	if l.m.Catalog().TableByID(kept.ID) != nil {
		l.t.Fatal("a refused batch has created a table")
	}
	add("migration", all...)
	add("", insert(kept, 1)) // a duplicate
	add("", insert(kept, 2))
	if rows := l.rows(l.m.Catalog().TableByID(kept.ID)); len(rows) != 2 || !strings.HasSuffix(rows[0], "@0") {
		l.t.Fatalf("rows after the migration: %v", rows)
	}
}
