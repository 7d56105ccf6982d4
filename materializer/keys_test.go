package materializer

import (
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// withKeys returns a definition of usersTable whose second column is unique, and whose third
// references the first.
func withKeys(t *catalog.Table) *catalog.Table {
	a, columns := ddl.Alter(t), t.Schema().Columns
	a.PutKey(catalog.Key{Name: "one", Parts: []catalog.KeyPart{{Column: columns[1].ID}}})
	a.PutKey(catalog.Key{Name: "up", Parts: []catalog.KeyPart{{Column: columns[2].ID}}, References: &catalog.Reference{Order: []int{0}, OnDelete: catalog.Cascade}})
	return a.Table()
}

// The keys are defined without being built, as a faulty writer might do.
func TestVerifyFindsViolatedKeys(t *testing.T) {
	l, table := verifyRig(t)
	l.mustWrite(l.row(table, mutation.Upsert, big(1000), str("twin"), big(-1)))
	ms, err := ddl.Edit(l.m.Catalog()).ReplaceTable(withKeys(table), 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(ms...)
	l.mustWrite(l.row(table, mutation.Upsert, big(1001), str("twin"), big(1000)))
	diffs := l.differences(l)
	for _, want := range []string{"violates constraint one", "violates constraint up", "constraint one does not match"} {
		if !slices.ContainsFunc(diffs, func(d Difference) bool { return strings.Contains(d.Why, want) }) {
			t.Errorf("no %q in %v", want, diffs)
		}
	}
}
