package groupscope

import (
	"slices"
	"strings"
	"sync"
	"weak"

	"kalamlog.dev/kalam/materializer/catalog"
)

// maxCachedBytes bounds the texts in a Cache, which is emptied when it is full.
const maxCachedBytes = 64 << 10

// Cache holds the scopes of a session's statements for one catalog and search path. The zero value is
// empty. It is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	catalog weak.Pointer[catalog.Catalog]
	schemas []string
	byText  map[string]reach
	bytes   int
}

// walk is walk.text for a walk that has just begun. c may be nil.
func (c *Cache) walk(w *walk, sql string, schemas []string) {
	if c == nil || len(sql) > maxCachedBytes {
		w.text(sql, schemas...)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.catalog.Value() != w.catalog || !slices.Equal(c.schemas, schemas) || c.bytes > maxCachedBytes {
		c.catalog, c.schemas, c.byText, c.bytes = weak.Make(w.catalog), schemas, map[string]reach{}, 0
	}
	if r, ok := c.byText[sql]; ok {
		w.reach = r
		return
	}
	w.text(sql, schemas...)
	c.byText[strings.Clone(sql)] = w.reach
	c.bytes += len(sql)
}
