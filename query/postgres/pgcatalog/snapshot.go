package pgcatalog

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/session/activity"
)

// Server provides what the catalog does not record.
type Server struct {
	Zone              *time.Location
	Notation          pgvalue.Notation
	Started, Now      int64 // of the node and the transaction, in microseconds
	DefaultPartitions int
	Size              func(*catalog.Table) (bytes int64, _ error)
	Position          func(*catalog.Sequence) (value int64, called bool, _ error)
	// Standalone returns the query of a view with qualified names.
	Standalone func(*catalog.StoredView) (string, error)
	// Restate returns a definition in PostgreSQL's dialect.
	Restate func(Definition) string
	// ViewZone returns the time zone that a dump must state for a view, or "".
	ViewZone func(*catalog.StoredView) string
	// Grouping analyzes the GROUP BY of a stored query.
	Grouping func(query string) Grouping
	// Locks returns the locks of the sessions that the caller may see.
	Locks func() ([]lock.Listed, error)
	// Activity may be nil.
	Activity *activity.Tracker
}

// snapshot is the catalog of one read. Relations and functions find objects only in its inventory, so
// the OID of a hidden object behaves like an unused one.
type snapshot struct {
	*View
	Server
	*inventory
	opened       map[*hosted.Projection]*contents
	sessionRoles map[string]bool // see assumable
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

	indexes     []*class
	constraints []*constraint
	checks      int
	rowType     *definedType // may be nil, or have lost its OID to another type
	reusable    bool         // of a table: its objects depend on no others, apart from referenced tables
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

// find returns a class by name, or nil. schema may be empty.
func (s *snapshot) find(schema, name string) *class {
	for _, n := range either(schema == "", s.path, []string{s.Namespace(schema)}) {
		if c := s.byName[[2]string{n, name}]; c != nil {
			return c
		}
	}
	return nil
}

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
