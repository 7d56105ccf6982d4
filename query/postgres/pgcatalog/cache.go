package pgcatalog

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/session/setting"
)

// The limits of a Cache. It drops the inventories that were used least recently.
const (
	maxInventories = 32
	maxCacheBytes  = 32 << 20
)

// Cache keeps the latest inventory for each viewpoint. Its zero value is empty, and it is safe for
// concurrent use.
type Cache struct {
	mu      sync.Mutex
	entries []cacheEntry // the most recently used comes first
}

type cacheEntry struct {
	viewpoint
	*inventory
}

// viewpoint has all that an inventory and its rows depend on, apart from the catalog.
type viewpoint struct {
	caller                identity.Caller
	path, zone            string
	notation              pgvalue.Notation
	search                setting.Search
	hidesOptions, dumping bool
	private               bool // a migration does not displace the inventory of other sessions
}

// viewpoint omits what differs between connections without changing their privileges.
func (v *View) viewpoint(server Server) viewpoint {
	caller := v.Caller
	login := &caller.Login
	login.Address, login.Signed, login.Expires, login.Epoch, login.Key, login.Settings = "", 0, 0, 0, nil, nil
	if !v.Catalog.HasNamespace(v.Temporary) && !slices.Contains(v.Path, pgTemp) {
		login.Temporary = ""
	}
	return viewpoint{
		caller: caller, path: strings.Join(v.Path, "\x00"), zone: server.Zone.String(), notation: server.Notation, search: v.Search,
		hidesOptions: v.HidesOptions, dumping: v.Dumping, private: v.Catalog.IsPrivate(),
	}
}

// Open returns the relations and functions for one read.
func (c *Cache) Open(v *View, server Server) duck.Host {
	from := v.viewpoint(server)
	known := c.find(from, v.Catalog)
	if known == nil || known.source != v.Catalog {
		known = v.load(known)
	}
	c.keep(cacheEntry{from, known})
	return &snapshot{View: v, Server: server, inventory: known}
}

// find returns the inventory of a viewpoint, whichever catalog it has, or nil.
func (c *Cache) find(from viewpoint, of *catalog.Catalog) *inventory {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, private := range []bool{of.IsPrivate(), false} {
		from.private = private
		if i := slices.IndexFunc(c.entries, func(e cacheEntry) bool { return e.viewpoint == from }); i >= 0 {
			return c.entries[i].inventory
		}
	}
	return nil
}

func (c *Cache) keep(entry cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) == 0 || c.entries[0] != entry {
		c.entries = slices.DeleteFunc(c.entries, func(e cacheEntry) bool { return e.viewpoint == entry.viewpoint })
		c.entries = slices.Insert(c.entries, 0, entry)
	}
	var bytes int64
	for i, e := range c.entries {
		bytes += e.bytes.Load()
		if i == maxInventories || bytes > maxCacheBytes {
			c.entries = slices.Delete(c.entries, i, len(c.entries))
			return
		}
	}
}
