package authorize_test

import (
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Every request creates a Checker, which must stay on the stack.
func TestCheckerDoesNotAllocate(t *testing.T) {
	c, admin := catalog.New(1), identity.Caller{Name: "root", Admin: true, AllRows: true}
	table := &catalog.Table{ID: catalog.FirstUserTable, Namespace: catalog.DefaultNamespace, Name: "t"}
	allocations := testing.AllocsPerRun(10, func() {
		k := authorize.For(c, admin)
		if _, err := k.RequireProduce(identity.Insert, table); err != nil || !k.ShowsAllRows(table) || k.StreamedColumns(table) != nil {
			t.Fatalf("the administrator is restricted: %v", err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
