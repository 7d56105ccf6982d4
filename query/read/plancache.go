package read

import (
	"fmt"
	"slices"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/parse"
)

// maxCachedText is the largest size of a statement that is cached, in bytes. Longer ones are mostly
// bulk inserts full of literals.
const maxCachedText = 16 << 10

// planKey identifies a plan in the cache. Statements with the same key can use the same plan as
// long as the definitions of its tables do not change.
type planKey struct {
	text      string // normal form of a query; other statements as they were sent
	namespace string
	zone      string // in which views are read
	// who sent a text with literals that has no normal form: replies say whether a plan was known,
	// and would tell others what was sent
	user     string
	watches  bool   // the caller does over the server, and reads its tables whole
	private  bool   // the plan is for uncommitted definitions, and is not cached under this key
	composed string // not empty for the query of a write; see PlanSearch
	reader   *reader
}

// Prepared is a statement that is ready to run. It is immutable.
type Prepared struct {
	parse.Parsed
	Query    *Plan  // plan of a query, nil for other statements
	spots    []spot // of the plan's edits, nil if the plan is only for this text
	literals []int  // indexes of the plan's literals in the bounds of the text's tokens

	reusable bool // it would be cached if its text were short enough

	adapted atomic.Pointer[Prepared] // caches the last result of adapt
}

// spot is the range of an edit, as indexes in the bounds of a text's tokens.
type spot struct{ at, end int }

func keyOf(r *reader, c *call.Call, piece parse.Piece) (planKey, parse.NormalForm) {
	k := planKey{text: piece.Text(), namespace: c.Namespace, zone: c.ViewZone, watches: authorize.Watches(c.Caller), reader: r}
	n, ok := piece.Normalize()
	if ok {
		k.text = n.Key
	} else if piece.HasLiterals() {
		k.user = c.Caller.Name
	}
	return k, n
}

// PlanCache holds the plans that were used most recently. It finds a plan by the normal form of its
// text. A plan is valid as long as the catalog has the same definitions of tables and views that
// the plan was made with. Definitions are replaced when they change, so comparing pointers is
// enough. PlanCache is safe for concurrent use.
type PlanCache struct {
	Counts cache.Counts
	plans  simplelru.LRUCache[planKey, *Prepared]
	clears atomic.Int64
}

func newPlanCache(size int) (*PlanCache, error) {
	plans, err := lru.New[planKey, *Prepared](size)
	if err != nil {
		return nil, fmt.Errorf("create plan cache: %w", err)
	}
	return &PlanCache{plans: plans}, nil
}

// find returns the plan for a key. It removes the plan instead if the catalog has other definitions
// than the plan was made with.
func (c *PlanCache) find(k planKey, of *call.Call, catalog *catalog.Catalog) (*Prepared, bool) {
	p, ok := c.plans.Get(k)
	if ok && (!p.current(of.Tables(catalog)) || !p.hasSameEnums(of, catalog)) {
		ok = false
		c.plans.Remove(k)
		c.Counts.Schema.Add(1)
	}
	if ok {
		c.Counts.Hits.Add(1)
	} else {
		c.Counts.Misses.Add(1)
	}
	return p, ok
}

// current reports whether the definitions of all tables and views that the plan uses are unchanged.
func (p *Prepared) current(tables cache.Tables) bool {
	if p.Query == nil {
		return true
	}
	return !slices.ContainsFunc(p.Query.Tables, func(t *catalog.Table) bool {
		now, err := tables.Table(t.Namespace, t.Name)
		return err != nil || now != t
	}) && !slices.ContainsFunc(p.Query.Views, func(v *catalog.StoredView) bool { return tables.StoredView(v.Namespace, v.Name) != v })
}

// hasSameEnums reports whether the types in casts are those that the caller would get now.
func (p *Prepared) hasSameEnums(c *call.Call, catalog *catalog.Catalog) bool {
	return p.Query == nil || !slices.ContainsFunc(p.Query.enums, func(e *datum.Enum) bool {
		return catalog.Version() != p.Query.catalog || authorize.For(catalog, c.Caller).ResolveEnum("", e) != e
	})
}

// Len returns the number of plans in the cache.
func (c *PlanCache) Len() int { return c.plans.Len() }

// Clear removes all plans at a user's request, and counts them as cleared.
func (c *PlanCache) Clear() {
	c.Counts.Cleared.Add(int64(c.plans.Len()))
	c.plans.Purge()
	c.clears.Add(1)
}

// Knows reports whether the plan cache has a plan for a statement. The call does not count as a hit
// or a miss.
func (e *Engine) Knows(c *call.Call, piece parse.Piece) bool {
	key, _ := keyOf(e.current.Load(), c, piece)
	return e.Plans.plans.Contains(key)
}

func (c *PlanCache) keep(k planKey, p *Prepared) {
	p.reusable = !k.private
	if k.private || len(k.text) > maxCachedText {
		return
	}
	if c.plans.Add(k, p) {
		c.Counts.Full.Add(1)
	}
}

// fits reports whether the plan can be cached. It also records where the edits and literals are
// among the tokens, so that the plan can be used for other texts with the same normal form.
func (p *Prepared) fits(n parse.NormalForm) bool {
	var ok bool
	if p.spots, ok = spotsOf(p.Query.edits, n.Bounds); ok {
		p.literals, ok = literalsOf(p.Query.literals, n.Bounds)
	}
	return (ok || n.Key == "") && !p.Query.unknownType && len(p.Query.past)+len(p.Query.pivots) == 0
}

// spotsOf returns the spots of edits in the bounds of a text's tokens. ok is false if an edit
// begins or ends within a token.
func spotsOf(edits []edit, bounds []int) (spots []spot, ok bool) {
	spots = make([]spot, len(edits))
	for i, e := range edits {
		at, okAt := boundOf(bounds, e.at, 0)
		end, okEnd := at, true
		if e.end != e.at {
			end, okEnd = boundOf(bounds, e.end, 1)
		}
		if !okAt || !okEnd {
			return nil, false
		}
		spots[i] = spot{at, end}
	}
	return spots, true
}

// literalsOf returns the indexes of literals in the bounds of a text's tokens. ok is false if one
// begins within a token.
func literalsOf(literals, bounds []int) (places []int, ok bool) {
	places = make([]int, len(literals))
	for i, at := range literals {
		if places[i], ok = boundOf(bounds, at, 0); !ok {
			return nil, false
		}
	}
	return places, true
}

// boundOf returns the index of an offset in bounds. If a token ends where the next one begins, the
// offset is there twice. parity then says which one to return: 0 the beginning, 1 the end.
func boundOf(bounds []int, offset, parity int) (int, bool) {
	i, ok := slices.BinarySearch(bounds, offset)
	if ok && i%2 != parity && i+1 < len(bounds) && bounds[i+1] == offset {
		i++
	}
	return i, ok
}

// at returns the plan for another text with the same normal form.
func (p *Prepared) at(piece parse.Piece, n parse.NormalForm, catalog uint64) (*Prepared, error) {
	if p.Query == nil || p.isFor(piece, catalog) {
		return p, nil
	}
	if last := p.adapted.Load(); last != nil && last.isFor(piece, catalog) {
		return last, nil
	}
	out, err := p.adapt(piece, n, catalog)
	if err == nil && len(piece.Text()) <= maxCachedText {
		p.adapted.Store(out)
	}
	return out, err
}

func (p *Prepared) isFor(piece parse.Piece, catalog uint64) bool {
	return p.Query.catalog == catalog && piece.Text() == p.Text
}

func (p *Prepared) adapt(piece parse.Piece, n parse.NormalForm, catalog uint64) (*Prepared, error) {
	read := *p.Query
	read.catalog = catalog
	if piece.Text() == p.Text {
		return &Prepared{Parsed: p.Parsed, Query: &read}, nil
	}
	out := &Prepared{Parsed: piece.Query(), Query: &read}
	read.Text, read.source = piece.Text(), piece.Text()
	read.edits = make([]edit, len(p.spots))
	for i, s := range p.spots {
		read.edits[i] = p.Query.edits[i]
		read.edits[i].at, read.edits[i].end = n.Bounds[s.at], n.Bounds[s.end]
	}
	read.literals = make([]int, len(p.literals))
	for i, l := range p.literals {
		read.literals[i] = n.Bounds[l]
	}
	read.short = new(shortText)
	return out, read.apply()
}
