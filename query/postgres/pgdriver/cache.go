package pgdriver

import (
	"sync"
	"weak"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/session/setting"
)

// scope has the privileges and settings on which a translation depends. It is comparable.
type scope struct {
	user, token, role       string
	admin, foreign, limited bool
	temporary               string // empty until the session has temporary objects

	zone, path, conflict string
	search               setting.Search
	notation             pgvalue.Notation
	dumping, options     bool

	long *extent.Set // the extents of the columns with long values
}

func (p *processor) scope(visible *catalog.Catalog) scope {
	c := p.Call
	login, v := &c.Caller.Login, &c.Local.Settings
	s := scope{
		user: c.Caller.Name, token: login.Token, role: login.Role, admin: c.Caller.Admin, foreign: login.Foreign, limited: login.Scope != nil,
		zone: v.Zone().String(), path: v.PathText(c.Namespace), conflict: v.VariableConflict(), search: v.Search(), notation: v.Style().Notation,
		dumping: !v.RowSecurity(), options: v.ShowsTableOptions(), long: p.longExtents(),
	}
	if visible.HasNamespace(login.Temporary) {
		s.temporary = login.Temporary
	}
	return s
}

// longExtents returns the extents of the columns with long values, including those of the transaction.
func (p *processor) longExtents() *extent.Set {
	if changes := p.terms.Changes(); changes != nil {
		return changes.Extents(p.driver.Materializer.Extents()).Long()
	}
	return p.Extents(p.driver.Materializer).Long()
}

// Basis is what two calls must have in common to share their translations. It is comparable.
type Basis struct {
	catalog weak.Pointer[catalog.Catalog]
	scope
}

// BasisOf returns the Basis of a call.
func (d *Driver) BasisOf(c *call.Call) Basis {
	visible := c.Catalog(d.Materializer)
	return Basis{weak.Make(visible), (&processor{driver: d, Call: c}).scope(visible)}
}

// These limits count the bytes of texts. Trees and plans take many times as much.
const (
	maxTranslationBytes = 64 << 10
	maxScopeBytes       = 512 << 10
	// All scopes together have baseBytes, and sessionBytes for each open session.
	baseBytes    = 1 << 20
	sessionBytes = 256 << 10
	// emptyBytes stands for a scope itself.
	emptyBytes = 64
)

// translationCache holds the translations of a node. A part that is full is emptied. It is safe for
// concurrent use.
type translationCache struct {
	mu sync.Mutex
	// committed is for the newest catalog, and other for that of a snapshot or of uncommitted definitions.
	committed, other generation
}

// generation has the translations for one catalog.
type generation struct {
	catalog      weak.Pointer[catalog.Catalog]
	byScope      map[scope]*translations
	bytes, limit int
}

// translations has those of one Basis.
type translations struct {
	byText   map[cacheKey]*translation
	defaults map[*row.Default]expr.Node // see pgsql.LocalDefault
	views    map[viewKey]*digits.Result
	bytes    int
}

type cacheKey struct {
	text     string
	declared string // the OIDs of the parameters
}

// withTranslations calls f under the lock of the cache, with the translations for a catalog and the scope
// of p. f returns the number of bytes that it has added.
func (p *processor) withTranslations(visible *catalog.Catalog, f func(*translations) int) {
	c, s := &p.driver.translations, p.scope(visible)
	c.mu.Lock()
	defer c.mu.Unlock()
	g := &c.other
	if visible == p.driver.Materializer.Catalog() {
		g = &c.committed
	}
	if g.bytes > g.limit {
		g.limit = baseBytes + sessionBytes*p.driver.Sessions.Count()
	}
	if g.catalog.Value() != visible || g.bytes > g.limit {
		*g = generation{catalog: weak.Make(visible), byScope: map[scope]*translations{}, limit: baseBytes}
	}
	own := g.byScope[s]
	if own == nil || own.bytes > maxScopeBytes {
		if own != nil {
			g.bytes -= own.bytes
		}
		own = &translations{byText: map[cacheKey]*translation{}, defaults: map[*row.Default]expr.Node{}, views: map[viewKey]*digits.Result{}, bytes: emptyBytes}
		g.byScope[s], g.bytes = own, g.bytes+emptyBytes
	}
	added := f(own)
	own.bytes, g.bytes = own.bytes+added, g.bytes+added
}

// ClearCache discards all translations.
func (d *Driver) ClearCache() {
	d.translations.mu.Lock()
	defer d.translations.mu.Unlock()
	d.translations.committed, d.translations.other = generation{}, generation{}
}
