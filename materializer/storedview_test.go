package materializer

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
)

// TestStoredViewsHoldWhatTheyUse writes what a client with an old catalog would send: apply must
// refuse it, for nobody could read the view.
func TestStoredViewsHoldWhatTheyUse(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	users := l.createTable(usersTable(2))
	c := l.m.Catalog()
	view := catalog.StoredView{
		Namespace: "app", Name: "names", Query: "SELECT name FROM users", Home: "app", Owner: "root",
		Columns: []catalog.ViewColumn{{Name: "name", Source: "name", Type: "TEXT"}},
		Uses:    []catalog.ViewUse{{Namespace: "app", Name: "users", Columns: []string{"name"}}},
	}
	over := view
	over.Name, over.Uses = "over", []catalog.ViewUse{{Namespace: "app", Name: "names", Columns: []string{"name"}}}
	without := *users
	without.Versions = append(without.Versions[:1:1], &row.Schema{Version: 2, Key: []int{0}, Columns: users.Schema().Columns[:1]})
	drop, alter := l.mutations(ddl.Edit(c).DropTable(users, false).Result()), l.mutations(ddl.Edit(c).ReplaceTable(&without, 3).Result())
	l.mustWrite(l.mutations(ddl.Edit(c).CreateView(&view, false, 1).Result())...)
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).CreateView(&over, false, 2).Result())...)

	l.refused(problem.DependentObjects, drop...)
	l.refused(problem.DependentObjects, alter...)
	if _, err := ddl.Edit(l.m.Catalog()).ReplaceTable(&without, 3).Result(); !problem.Is(err, problem.DependentObjects) {
		t.Errorf("the column of a view goes: %v", err)
	}
	loop := view
	loop.Uses = []catalog.ViewUse{{Namespace: "app", Name: "over"}}
	if _, err := ddl.Edit(l.m.Catalog()).CreateView(&loop, true, 4).Result(); !problem.Is(err, problem.InvalidDefinition) {
		t.Errorf("a view that reads itself: %v", err)
	}
	version := l.m.Catalog().Version()
	if err := errors.Join(l.m.Sync(), l.m.Close()); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, fs)
	if c = l.m.Catalog(); len(c.StoredViews()) != 2 || c.Version() != version {
		t.Fatalf("%d views at version %d after a restart, want 2 at %d", len(c.StoredViews()), c.Version(), version)
	}
	l.mustWrite(l.mutations(ddl.Edit(c).DropTable(c.TableByID(users.ID), true).Result())...)
	if left := len(l.m.Catalog().StoredViews()); left != 0 {
		t.Errorf("%d views are left without their table", left)
	}
}
