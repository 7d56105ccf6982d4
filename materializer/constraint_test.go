package materializer

import (
	"bytes"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// positive is the constraint n > 0.
func positive(name string) catalog.Constraint {
	return catalog.Constraint{Name: name, Expr: expr.Encode(op(">", column("n"), lit(big(0))))}
}

// breaksNothing expects that n > 0 holds for every way of writing, and that what is refused leaves
// no trace.
func (l *ledger) breaksNothing() {
	l.t.Helper()
	t, err := l.m.Catalog().Table("app", "users")
	if err != nil {
		l.t.Fatal(err)
	}
	before := l.rows(t)
	l.refused(problem.CheckViolation, l.row(t, mutation.Insert, big(2), str("b"), big(0)))
	l.refused(problem.CheckViolation, l.row(t, mutation.Upsert, big(1), str("b"), big(-1)))
	l.refused(problem.CheckViolation, l.patch(t, 1, "n", op("-", column("n"), lit(big(5)))))
	l.refused(problem.CheckViolation, l.row(t, mutation.Insert, big(3), str("c"), big(1)), l.row(t, mutation.Insert, big(4), str("d"), big(0)))
	if after := l.rows(t); !slices.Equal(before, after) {
		l.t.Errorf("a refused batch changed %v to %v", before, after)
	}
}

// TestConstraints holds a constraint against all mutations: on the node that wrote it, after a
// restart, and on one that got it in a snapshot.
func TestConstraints(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	def := usersTable(2)
	def.Checks = []catalog.Constraint{positive("positive")}
	users := l.createTable(def)
	l.mustWrite(l.row(users, mutation.Insert, big(1), str("a"), big(5)))
	l.breaksNothing()

	other := newLedger(t)
	if _, err := other.m.Restore(bytes.NewReader(l.snapshot()), nil); err != nil {
		t.Fatal(err)
	}
	other.index, other.now = l.index, l.now
	other.breaksNothing()

	if err := l.m.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := l.m.Close(); err != nil {
		t.Fatal(err)
	}
	openLedger(t, fs).breaksNothing()
}

// TestAlterationsDoNotOverwriteEachOther proposes two that were made from the same definition: the
// second must be refused, though neither adds a version.
func TestAlterationsDoNotOverwriteEachOther(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	var proposals [][]mutation.Mutation
	for _, name := range []string{"one", "two"} {
		a := ddl.Alter(users)
		if err := a.AddCheck(positive(name)); err != nil {
			t.Fatal(err)
		}
		ms, err := ddl.Edit(l.m.Catalog()).ReplaceTable(a.Table(), l.now).Result()
		if err != nil {
			t.Fatal(err)
		}
		proposals = append(proposals, ms)
	}
	l.mustWrite(proposals[0]...)
	l.refused(problem.VersionConflict, proposals[1]...)
	if users, _ = l.m.Catalog().Table("app", "users"); len(users.Checks) != 1 || users.Checks[0].Name != "one" {
		t.Errorf("constraints are %+v", users.Checks)
	}
}

// TestRenamedTableKeepsItsRows renames a table, whose id and state stay, and opens the state again.
func TestRenamedTableKeepsItsRows(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	users := l.createTable(usersTable(2))
	l.mustWrite(l.row(users, mutation.Insert, big(1), str("a"), big(5)))
	ms, err := ddl.Edit(l.m.Catalog()).RenameTable(users, "people", l.now).Result()
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(ms...)
	if err := l.m.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := l.m.Close(); err != nil {
		t.Fatal(err)
	}
	again := openLedger(t, fs)
	people, err := again.m.Catalog().Table("app", "people")
	if err != nil {
		t.Fatal(err)
	}
	if people.ID != users.ID || len(again.rows(people)) != 1 {
		t.Errorf("id %d, rows %v", people.ID, again.rows(people))
	}
	if _, err := again.m.Catalog().Table("app", "users"); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("the old name gives %v", err)
	}
}
