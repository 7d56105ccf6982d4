package materializer

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// leastAllocated returns the fewest bytes that f allocates in a number of runs: what else the
// process does then makes some of them larger, but not all.
func leastAllocated(f func(run int)) uint64 {
	least := uint64(math.MaxUint64)
	var before, after runtime.MemStats
	for run := range 20 {
		runtime.ReadMemStats(&before)
		f(run)
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// Changing one table must not copy or list the others. Memory shows it where time would depend on
// what else the machine does.
func TestCostOfCatalogChange(t *testing.T) {
	suite.Long(t)
	l := newLedger(t)
	table := func(kind string, run int) *catalog.Table {
		found, err := l.m.Catalog().Table("app", fmt.Sprintf("%s%d", kind, run))
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	measure := func(kind string) map[string]uint64 {
		return map[string]uint64{
			"create": leastAllocated(func(run int) { l.createTable(named(fmt.Sprintf("%s%d", kind, run))) }),
			"index": leastAllocated(func(run int) {
				l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).CreateIndex(table(kind, run), fmt.Sprintf("%s_index%d", kind, run), []string{"name"}, 1).Result())...)
			}),
			"alter": leastAllocated(func(run int) {
				next := ddl.Alter(table(kind, run)).Table()
				next.Options.FlushRows = 7
				l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).ReplaceTable(next, 1).Result())...)
			}),
			"drop": leastAllocated(func(run int) {
				l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).DropTable(table(kind, run), false).Result())...)
			}),
		}
	}
	few := measure("few")
	for i := range 3000 {
		l.createTable(named(fmt.Sprintf("other%d", i)))
	}
	for change, bytes := range measure("many") {
		t.Logf("%s: %d bytes, %d with 3000 tables more", change, few[change], bytes)
		// an array of pointers to the tables has 24 KiB, and the trees' own paths a few
		if bytes > few[change]+32<<10 {
			t.Errorf("%s allocates %d bytes, and %d with 3000 tables more", change, few[change], bytes)
		}
	}
}

// A catalog that somebody holds is as it was, whatever is changed in copies of it.
func TestCatalogsShareNothingThatChanges(t *testing.T) {
	l := newLedger(t)
	for i := range 300 {
		l.createTable(named(fmt.Sprintf("t%03d", i)))
	}
	held := l.m.Catalog()
	before := held.AllTables()
	for i := range 300 {
		old, err := l.m.Catalog().Table("app", fmt.Sprintf("t%03d", i))
		if err != nil {
			t.Fatal(err)
		}
		l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).DropTable(old, false).Result())...)
		l.createTable(named(fmt.Sprintf("u%03d", i)))
	}
	if !slices.Equal(held.AllTables(), before) {
		t.Error("a catalog has changed after it was shared")
	}
	for _, table := range before {
		if held.TableByID(table.ID) != table || table.IsVisible() && !held.HasTable(table.Namespace, table.Name) {
			t.Errorf("%s is not found any more", table.QualifiedName())
		}
	}
}

// A drop that a group was not told of shows when both catalogs are read, in whatever order.
func TestLostTableAfterStart(t *testing.T) {
	for _, firstLast := range []bool{false, true} {
		m, err := New(Options{Backend: memoryBackend(vfs.NewMem()), Others: []Opener{memoryBackend(vfs.NewMem())}})
		if err != nil {
			t.Fatal(err)
		}
		lost := named("lost")
		lost.ID = catalog.FirstUserTable
		for m.groupOf(log.Partition{Table: lost.ID}).id == 1 {
			lost.ID++
		}
		first, copies := m.groups()[0].emptyCatalog(), m.groups()[1].emptyCatalog()
		history, err := first.TableByID(catalog.SystemSchemaHistory).KeyMutation(mutation.Check, []datum.Value{big(int64(lost.ID)), big(1)})
		if err != nil {
			t.Fatal(err)
		}
		definition, err := catalogstore.CopyMutation(copies, lost.ID, 0, lost)
		if err != nil {
			t.Fatal(err)
		}
		load := func(empty *catalog.Catalog, from mutation.Mutation) *catalog.Catalog {
			loader := catalogstore.NewLoader(empty, 0)
			if err := loader.Add(from.Partition.Table, from.Key, row.Stored{Exists: true, Raw: from.Row}); err != nil {
				t.Fatal(err)
			}
			return loader.Catalog()
		}
		first, copies = load(first, history), load(copies, definition) // the first has only given out the ID
		if firstLast {
			m.replace(m.groups()[1], copies)
			m.replace(m.groups()[0], first)
		} else {
			m.replace(m.groups()[0], first)
			m.replace(m.groups()[1], copies)
		}
		if got := m.uncopied(2); !slices.Equal(got, []log.TableID{lost.ID}) {
			t.Errorf("the first group's catalog read last: %t: the second is to be told of %d", firstLast, got)
		}
		if m.Catalog().TableByID(lost.ID) != nil {
			t.Error("readers see the table")
		}
	}
}
