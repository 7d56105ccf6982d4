package pgcatalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/describe/dump"
)

// inventory has the objects of one catalog that can be known from one viewpoint, and remembers what
// was derived from them. The objects are immutable, and it is safe for concurrent use.
type inventory struct {
	source      *catalog.Catalog
	path        []string
	namespaces  []string
	classes     []*class
	constraints []*constraint
	enums       []*datum.Enum
	defined     []*definedType
	cron        *dumpedCron // may be nil
	hasCitext   bool
	objects     map[uint32]any
	byName      map[[2]string]*class
	grants      map[rights.Object][]*rights.Grant

	projections memo[*contents]
	nodeTrees   memo[printer]
	printed     memo[string] // the results of Restate
	roles       atomic.Pointer[map[uint32]string]
	triggered   func() map[uint32]bool // see withTriggers
	owned       func() map[ownerColumn]*catalog.Sequence
	bytes       atomic.Int64 // an estimate
}

// loader builds an inventory.
type loader struct {
	*View
	*inventory
	may      *authorize.Checker
	previous *inventory
}

var declarationNames = sync.OnceValue(func() []string { return slices.Sorted(maps.Keys(declarations())) })

// load lists the objects. It takes those of unchanged tables from an earlier inventory, which may be nil.
func (v *View) load(previous *inventory) *inventory {
	previous = cmp.Or(previous, new(inventory))
	l := loader{View: v, may: authorize.For(v.Catalog, v.Caller), previous: previous, inventory: &inventory{
		source: v.Catalog, path: v.searched(""), objects: make(map[uint32]any, len(previous.objects)), byName: make(map[[2]string]*class, len(previous.byName)),
	}}
	l.namespaces = append(slices.DeleteFunc(v.Catalog.Namespaces(), func(n string) bool {
		return n == catalog.SystemNamespace || isBuiltin(n) || strings.HasPrefix(n, pgTemp+"_") && n != v.Temporary || !v.knows(n)
	}), pgCatalog, informationSchema)
	l.hasCitext = v.Installed(CitextExtension) != nil
	l.loadGrants()
	l.loadTables()
	l.loadViewsAndSequences()
	for _, key := range declarationNames() {
		d := declarations()[key]
		name, standard := strings.CutPrefix(key, informationSchema+".")
		l.addClass(&class{
			oid: d.oid, namespace: either(standard, informationSchema, pgCatalog), name: name, kind: either(d.oid < firstViewOID, "r", "v"), builtin: d,
		})
	}
	l.loadEnums()
	l.loadTypes()
	l.cron, l.triggered, l.owned = l.loadCron(), sync.OnceValue(l.withTriggers), sync.OnceValue(l.ownedSequences)
	l.bytes.Store(int64(3 * bytesPerEntry * len(l.objects)))
	return l.inventory
}

// register gives an object the first free OID from the preferred one.
func (l loader) register(object any, oid uint32) uint32 {
	for l.objects[oid] != nil {
		oid++
	}
	l.objects[oid] = object
	return oid
}

func (l loader) addClass(c *class) *class {
	c.oid, c.owner = l.register(c, c.oid), cmp.Or(c.owner, l.ownerOf(c.object))
	if c.builtin == nil && strings.Contains("rvm", c.kind) {
		c.rowType = rowTypeOf(c)
	}
	l.list(c)
	return c
}

func (l loader) list(c *class) {
	l.classes = append(l.classes, c)
	if key := [2]string{c.namespace, c.name}; c.index == nil || l.byName[key] == nil {
		l.byName[key] = c
	}
}

func (l loader) loadTables() {
	for _, t := range l.Catalog.Tables() {
		if dump.IsInternal(t) || !l.may.Sees(t) || !slices.Contains(l.namespaces, t.Namespace) || l.reuse(t) {
			continue
		}
		c := l.addClass(&class{oid: tableOID(t), namespace: t.Namespace, name: t.Name, kind: "r", comment: t.Comments[0], object: t.Object(), table: t})
		if t.Derived != nil {
			c.kind, c.query = "m", l.Catalog.RefreshedQuery(t, t.Derived.Generations()[0])
		}
		c.reusable = t.Derived == nil
		l.loadConstraints(c)
		l.loadIndexes(c)
	}
}

// reuse adds a table with its indexes and constraints from the previous inventory. It returns false
// if loading them again could give another result.
func (l loader) reuse(t *catalog.Table) bool {
	c, _ := l.previous.objects[tableOID(t)].(*class)
	if c == nil || c.table != t || !c.reusable || c.owner != l.ownerOf(c.object) || l.objects[c.oid] != nil ||
		slices.ContainsFunc(c.indexes, func(ix *class) bool { return l.objects[ix.oid] != nil }) ||
		slices.ContainsFunc(c.constraints, func(k *constraint) bool {
			return l.objects[k.oid] != nil || k.kind == "f" && l.Catalog.TableByID(k.target.Table.ID) != k.target.Table
		}) {
		return false
	}
	l.objects[c.oid] = c
	l.list(c)
	for _, ix := range c.indexes {
		l.objects[ix.oid] = ix
		l.list(ix)
	}
	for _, k := range c.constraints {
		l.objects[k.oid] = k
	}
	l.constraints = append(l.constraints, c.constraints...)
	return true
}

func (l loader) loadViewsAndSequences() {
	add := func(c *class) {
		c.namespace, c.name = c.object.Schema, c.object.View
		if l.may.SeesName(c.namespace, c.name) && slices.Contains(l.namespaces, c.namespace) {
			l.addClass(c)
		}
	}
	for _, v := range l.Catalog.StoredViews() {
		add(&class{oid: hashedOID("view", v.QualifiedName()), kind: "v", owner: v.Owner, comment: v.Comment, object: v.Object(), query: v})
	}
	for _, q := range l.Catalog.Sequences() {
		owner := when(q.Table != 0, l.ownerOf(rights.Object{Table: q.Table}))
		add(&class{oid: hashedOID("sequence", q.ID), kind: "S", owner: owner, comment: q.Comment, object: q.Object(), sequence: q})
	}
}

// loadEnums also adds the enums of hidden schemas that visible columns have.
func (l loader) loadEnums() {
	for _, e := range l.Catalog.Enums() {
		uses := func(c *class) bool { return c.table != nil && slices.ContainsFunc(c.table.Enums(), e.Is) }
		if listed := slices.Contains(l.namespaces, e.Namespace); listed && l.seesEnum(e) || slices.ContainsFunc(l.classes, uses) {
			t := enumType(e)
			l.enums, l.objects[t.OID], l.objects[t.Array().OID] = append(l.enums, e), t, t.Array()
			l.namespaces = append(l.namespaces, when(!listed, []string{e.Namespace})...)
		}
	}
}

// tables returns the classes that are tables in Kalam.
func (in *inventory) tables() []*class {
	return filtered(in.classes, func(c *class) bool { return c.table != nil })
}

func (in *inventory) classIn(namespace, name string) *class {
	return in.byName[[2]string{namespace, name}]
}
