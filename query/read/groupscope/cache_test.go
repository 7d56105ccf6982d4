package groupscope

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestCacheKeepsScopesForOneCatalogAndPath(t *testing.T) {
	var c Cache
	first, second, marked := new(catalog.Catalog), new(catalog.Catalog), reach{groups: log.AllGroups}
	isKnown := func(cat *catalog.Catalog, sql string, schemas ...string) bool {
		w := walk{catalog: cat, seen: map[any]bool{}}
		c.walk(&w, sql, schemas)
		if _, kept := c.byText[sql]; kept {
			c.byText[sql] = marked
		}
		return w.reach == marked
	}
	long := "SELECT 1" + strings.Repeat(" ", maxCachedBytes)
	for i, step := range []struct {
		catalog     *catalog.Catalog
		sql, schema string
		known       bool
	}{
		{first, "SELECT 1", "a", false},
		{first, "SELECT 2", "a", false},
		{first, "SELECT 1", "a", true},
		{first, "SELECT 1", "b", false},
		{second, "SELECT 1", "b", false},
		{second, long, "b", false},
		{second, long, "b", false},
		{second, "SELECT 1", "b", true},
		{second, long[:maxCachedBytes], "b", false},
		{second, "SELECT 1", "b", false},
	} {
		if known := isKnown(step.catalog, step.sql, step.schema); known != step.known {
			t.Errorf("step %d: the scope was known: %v", i, known)
		}
	}
}
