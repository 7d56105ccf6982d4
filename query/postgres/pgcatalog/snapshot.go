package pgcatalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/session/activity"
)

// Server provides what the catalog does not record.
type Server struct {
	Zone              *time.Location
	Started, Now      int64 // of the node and the transaction, in microseconds
	DefaultPartitions int
	Size              func(*catalog.Table) (bytes int64, _ error)
	Position          func(*catalog.Sequence) (value int64, called bool, _ error)
	// Standalone returns the query of a view with qualified names.
	Standalone func(*catalog.StoredView) (string, error)
	// Restate returns a definition in PostgreSQL's dialect.
	Restate func(Definition) string
	// Grouping analyzes the GROUP BY of a stored query.
	Grouping func(query string) Grouping
	// Locks returns the locks of the sessions that the caller may see.
	Locks func() ([]lock.Listed, error)
	// Activity may be nil.
	Activity *activity.Tracker
}

// snapshot has the objects that the caller may know. Relations and functions read nothing else, so
// the OID of a hidden object behaves like an unused one.
type snapshot struct {
	*View
	Server
	path        []string
	namespaces  []string
	classes     []*class
	constraints []*constraint
	enums       []*datum.Enum
	defined     []*definedType
	cron        *dumpedCron // may be nil
	objects     map[uint32]any
	named       map[[2]string]*class
	grants      map[rights.Object][]*rights.Grant
	roles       map[uint32]string
	// expressions are printed on demand. A pg_node_tree is a position in this list.
	expressions []func(pretty bool) string
	printed     map[string]string // caches Restate
}

// class is a row of pg_class.
type class struct {
	oid                                   uint32
	namespace, name, kind, owner, comment string
	object                                rights.Object

	builtin  *declaration
	table    *catalog.Table
	query    *catalog.StoredView // of a view, materialized view or queue
	sequence *catalog.Sequence
	index    *index
	fields   []pgvalue.Column // of a composite type

	indexed bool
	checks  int
	rowType uint32
}

// The OIDs of tables follow firstUserOID. Other objects have no numbers in Kalam, so their OIDs are
// hashes. Those of enums follow endHashedOIDs.
const (
	firstUserOID   = 1 << 14
	firstHashedOID = 1 << 26
	endHashedOIDs  = 1 << 30
)

func tableOID(t *catalog.Table) uint32 { return firstUserOID + uint32(t.ID) }

func hashedOID(key ...any) uint32 {
	return firstHashedOID + uint32(xxhash.Sum64(fmt.Appendln(nil, key...))%(endHashedOIDs-firstHashedOID))
}

// register gives an object the first free OID from the preferred one.
func (s *snapshot) register(object any, oid uint32) uint32 {
	for s.objects[oid] != nil {
		oid++
	}
	s.objects[oid] = object
	return oid
}

// Open returns the relations and functions for one read.
func (v *View) Open(server Server) duck.Host { return v.open(server) }

func (v *View) open(server Server) *snapshot {
	s := &snapshot{View: v, Server: server, path: v.searched(""), objects: map[uint32]any{}, named: map[[2]string]*class{}}
	s.namespaces = append(slices.DeleteFunc(slices.Clone(v.Catalog.Namespaces()), func(n string) bool {
		return n == catalog.SystemNamespace || isBuiltin(n) || strings.HasPrefix(n, pgTemp+"_") && n != v.Temporary || !v.knows(n)
	}), pgCatalog, informationSchema)
	s.printed = map[string]string{}
	s.loadGrants()
	s.loadTables()
	s.loadViewsAndSequences()
	for _, key := range slices.Sorted(maps.Keys(declarations())) {
		d := declarations()[key]
		name, standard := strings.CutPrefix(key, informationSchema+".")
		s.addClass(&class{
			oid: d.oid, namespace: either(standard, informationSchema, pgCatalog), name: name, kind: either(d.oid < firstViewOID, "r", "v"), builtin: d,
		})
	}
	s.loadEnums()
	s.loadTypes()
	s.cron = loadCron(s)
	return s
}

func (s *snapshot) addClass(c *class) *class {
	c.oid, c.owner = s.register(c, c.oid), cmp.Or(c.owner, s.ownerOf(c.object))
	s.classes = append(s.classes, c)
	if key := [2]string{c.namespace, c.name}; s.named[key] == nil || c.index == nil {
		s.named[key] = c
	}
	return c
}

func (s *snapshot) loadTables() {
	for _, t := range s.Catalog.Tables() {
		if dump.IsInternal(t) || !authorize.For(s.Catalog, s.Caller).Sees(t) || !slices.Contains(s.namespaces, t.Namespace) {
			continue
		}
		c := s.addClass(&class{oid: tableOID(t), namespace: t.Namespace, name: t.Name, kind: "r", comment: t.Comments[0], object: t.Object(), table: t})
		if t.Derived != nil {
			c.kind, c.query = "m", s.Catalog.RefreshedQuery(t, t.Derived.Generations()[0])
		}
		s.loadConstraints(c)
		s.loadIndexes(c)
	}
}

func (s *snapshot) loadViewsAndSequences() {
	add := func(c *class) {
		c.namespace, c.name = c.object.Schema, c.object.View
		if authorize.For(s.Catalog, s.Caller).SeesName(c.namespace, c.name) && slices.Contains(s.namespaces, c.namespace) {
			s.addClass(c)
		}
	}
	for _, v := range s.Catalog.StoredViews() {
		add(&class{oid: hashedOID("view", v.QualifiedName()), kind: "v", owner: v.Owner, comment: v.Comment, object: v.Object(), query: v})
	}
	for _, q := range s.Catalog.Sequences() {
		owner := when(q.Table != 0, s.ownerOf(rights.Object{Table: q.Table}))
		add(&class{oid: hashedOID("sequence", q.ID), kind: "S", owner: owner, comment: q.Comment, object: q.Object(), sequence: q})
	}
}

// loadEnums also adds the enums of hidden schemas that visible columns have.
func (s *snapshot) loadEnums() {
	for _, e := range s.Catalog.Enums() {
		uses := func(c *class) bool { return c.table != nil && slices.ContainsFunc(c.table.Enums(), e.Is) }
		if listed := slices.Contains(s.namespaces, e.Namespace); listed && s.seesEnum(e) || slices.ContainsFunc(s.classes, uses) {
			t := enumType(e)
			s.enums, s.objects[t.OID], s.objects[t.Array().OID] = append(s.enums, e), t, t.Array()
			s.namespaces = append(s.namespaces, when(!listed, []string{e.Namespace})...)
		}
	}
}

// ofKind returns the classes whose relkind is one of the given letters.
func (s *snapshot) ofKind(kinds string) []*class {
	return slices.DeleteFunc(slices.Clone(s.classes), func(c *class) bool { return !strings.Contains(kinds, c.kind) })
}

// tables returns the classes that are tables in Kalam.
func (s *snapshot) tables() []*class {
	return slices.DeleteFunc(slices.Clone(s.classes), func(c *class) bool { return c.table == nil })
}

// find returns a class by name, or nil. schema may be empty.
func (s *snapshot) find(schema, name string) *class {
	for _, n := range either(schema == "", s.path, []string{s.Namespace(schema)}) {
		if c := s.named[[2]string{n, name}]; c != nil {
			return c
		}
	}
	return nil
}

func (s *snapshot) classIn(namespace, name string) *class { return s.named[[2]string{namespace, name}] }

// Qualified returns the SQL name of an object with its schema.
func (v *View) Qualified(namespace, name string) string {
	return Identifier(v.Schema(namespace)) + "." + Identifier(name)
}

// relationName returns an SQL name that has a schema only if search_path requires it.
func (s *snapshot) relationName(namespace, name string) string {
	if c := s.find("", name); c != nil && c.namespace == namespace {
		return Identifier(name)
	}
	return s.Qualified(namespace, name)
}

func (s *snapshot) standard(c *class) standardName {
	return standardName{s.Schema(c.namespace), c.name}
}

// columnsOf returns the columns of c that are not hidden.
func (s *snapshot) columnsOf(c *class) (all []Column) {
	switch {
	case c.builtin != nil:
		all = slices.Clone(c.builtin.columns)
	case c.table != nil:
		all = tableColumns(c.table)
	case c.query != nil:
		all = s.viewColumns(c.query)
	case c.sequence != nil:
		all = sequenceColumns()
	case c.fields != nil:
		for i, f := range c.fields {
			all = append(all, Column{Column: pgvalue.Column{Name: f.Name, Type: f.Type, Number: int16(i + 1)}})
		}
	default:
		all = c.index.columns()
	}
	return slices.DeleteFunc(all, func(a Column) bool { return a.Hidden })
}

// stored returns the definition of a column, which is empty unless c is a table.
func (c *class) stored(a Column) *row.Column {
	if c.table == nil {
		return new(row.Column)
	}
	place, _ := c.table.Schema().Column(a.Name)
	return &c.table.Schema().Columns[place]
}
