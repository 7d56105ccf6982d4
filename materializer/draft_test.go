package materializer

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// TestLongKey: what a backend could not store is refused before it is in the log.
func TestLongKey(t *testing.T) {
	l := newLedger(t)
	def := usersTable(1)
	def.Versions[0].Key = []int{1}
	def.Versions[0].Columns[1].NotNull = true
	users := l.createTable(def)
	fits := strings.Repeat("x", storage.MaxKey-2) // a text ends with two bytes
	l.mustWrite(l.row(users, mutation.Insert, big(1), str(fits), big(1)))
	if _, err := users.RowMutation(mutation.Insert, []datum.Value{big(1), str(fits + "x"), big(1)}); !problem.Is(err, problem.OutOfRange) {
		t.Errorf("RowMutation: %v", err)
	}
	if _, err := users.KeyMutation(mutation.Remove, []datum.Value{str(fits + "x")}); !problem.Is(err, problem.OutOfRange) {
		t.Errorf("KeyMutation: %v", err)
	}
}

func TestDraftKeyed(t *testing.T) {
	l := newLedger(t)
	def := rowtest.DraftTable(t, catalog.User)
	table := l.createTable(&catalog.Table{Namespace: "app", Name: "t", Kind: catalog.User, Partitions: 4, Versions: def.Versions})
	d := rowtest.NewDrafter(table)
	draft := func(m mutation.Mutation, err error) mutation.Mutation {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	put := func(by map[string]datum.Value) mutation.Mutation {
		values, set := rowtest.Given(table, by)
		m, _, err := d.Put(mutation.Insert, values, set)
		return draft(m, err)
	}
	l.mustWrite(put(map[string]datum.Value{"id": big(1), "name": str("x")}))
	l.mustWrite(put(map[string]datum.Value{"id": big(1), "name": str("y"), catalog.UserColumn: str("bob")}))
	values, set := rowtest.Given(table, map[string]datum.Value{"id": big(1), "name": str("z"), "n": str("9")})
	l.mustWrite(draft(d.Patch(values, set)))
	l.refused(problem.DuplicateKey, put(map[string]datum.Value{"id": big(1), "name": str("x")}))
	p, key, err := d.Locate(values, set)
	if err != nil {
		t.Fatal(err)
	}
	row, err := l.view().Row(table, p.ID, key)
	if err != nil || row.Row.Column(2).Str() != "z" || row.Row.Column(3).Int() != 9 || row.Row.Column(0).Str() != "ann" {
		t.Errorf("row %v %v", row.Row.Values(), err)
	}
	l.mustWrite(draft(d.Remove(values, set)))
	if got := l.rows(table); len(got) != 1 || !strings.HasPrefix(got[0], "[bob 1 y") {
		t.Errorf("rows %v", got)
	}
}

// TestDraftWidths: a column holds what it was declared with, whichever way it is written. Rows from
// before keep what they have.
func TestDraftWidths(t *testing.T) {
	l := newLedger(t)
	width := func(k datum.Kind, n int) datum.Type {
		typ, err := datum.Type{Kind: k}.WithWidth(n)
		if err != nil {
			t.Fatal(err)
		}
		return typ
	}
	table := l.createTable(&catalog.Table{Namespace: "app", Name: "w", Kind: catalog.Shared, Partitions: 1, Versions: []*row.Schema{{Version: 1, Key: []int{0}, Columns: []row.Column{
		{ID: 1, Name: "id", Type: bigint}, {ID: 2, Name: "s", Type: width(datum.Text, 3)}, {ID: 3, Name: "at", Type: width(datum.Timestamp, 0)},
	}}}})
	d := rowtest.NewDrafter(table)
	values, set := rowtest.Given(table, map[string]datum.Value{"id": big(1), "s": str("abcd")})
	if _, _, err := d.Put(mutation.Insert, values, set); !problem.Is(err, problem.OutOfRange) || !strings.Contains(err.Error(), `"s"`) {
		t.Errorf("a text that is too long: %v", err)
	}
	if _, err := d.Patch(values, set); !problem.Is(err, problem.OutOfRange) {
		t.Errorf("a patch to it: %v", err)
	}
	values, set = rowtest.Given(table, map[string]datum.Value{"id": big(1), "s": str("abc"), "at": str("2024-01-01 10:00:00.789")})
	m, row, err := d.Put(mutation.Insert, values, set)
	if err != nil || row[2].String() != "2024-01-01 10:00:01" {
		t.Fatalf("row %v %v", row, err)
	}
	l.mustWrite(m)
	longer := expr.Binary{Op: "||", L: expr.Column{Name: "s"}, R: expr.Literal{Value: str("d")}}
	patch, err := table.KeyMutation(mutation.Patch, []datum.Value{big(1)})
	if err != nil {
		t.Fatal(err)
	}
	patch.Set = []mutation.Assignment{{Column: 1, Expr: longer}}
	l.refused(problem.OutOfRange, patch)

	a := ddl.Alter(table)
	if err := a.SetType("s", width(datum.Text, 2)); err != nil {
		t.Fatal(err)
	}
	altered := a.Table()
	altered.Prepare()
	old, err := altered.DecodeRow(m.Row)
	if err != nil || old.Column(1).Str() != "abc" {
		t.Errorf("an older row reads %v %v", old.Column(1), err)
	}
}
