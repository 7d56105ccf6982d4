package catalog

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
)

// Drop has what DROP TABLE has removed together with a table that can still be restored. Such a table
// keeps its partitions, segments and data files, but only the lookups in this file find it.
type Drop struct {
	At int64 `json:"at"` // microseconds

	// Defined is the DefinedAt of the dropped definition. It lies between those of the table before
	// the drop and after a restore, which orders their copies.
	Defined log.Offset `json:"defined"`

	// Successor is the table whose Predecessor this is. Such a table cannot be restored.
	Successor log.TableID `json:"successor,omitempty"`

	WithSchema bool `json:"with_schema,omitempty"` // the statement has also dropped the schema
	Unchecked  bool `json:"unchecked,omitempty"`   // checks of deferred constraints may have been pending

	SchemaGroup log.GroupID `json:"schema_group,omitempty"` // the GroupOfSchema of a dropped schema

	Objects   []*Object       `json:"objects,omitempty"` // that were attached to it
	Sequences []*Sequence     `json:"sequences,omitempty"`
	Referrers []Referrer      `json:"referrers,omitempty"`
	Grants    []*rights.Grant `json:"grants,omitempty"` // on the table, its sequences and its schema

	Policies     []*rights.Policy `json:"policies,omitempty"`
	PolicyInputs []PolicyInput    `json:"policy_inputs,omitempty"`

	// These need feature.Conversions. Emptied is like WithSchema for a schema that cannot be dropped.
	Dependents *Dependents `json:"dependents,omitempty"`
	Emptied    bool        `json:"emptied,omitempty"`

	// Roles has the creation time of each role that the record names, because names can be reused.
	Roles map[string]int64 `json:"roles,omitempty"`
	// Restricted is a digest of the roles that are limited to some columns, including all members.
	Restricted []byte `json:"restricted,omitempty"`
}

// Dependents has what CASCADE has dropped because it depended on a table. The first table of a dropped schema
// also has the rest of that schema.
type Dependents struct {
	Views    []DroppedView   `json:"views,omitempty"` // each after those that it reads
	Objects  []*Object       `json:"objects,omitempty"`
	Policies []DroppedPolicy `json:"policies,omitempty"` // of other tables, and its own that an earlier CASCADE has dropped
	Enums    []*datum.Enum   `json:"enums,omitempty"`
	// Inputs has what the names in the bodies of Objects have meant, by their IDs.
	Inputs map[uint32][]PolicyInput `json:"inputs,omitempty"`
}

// AllViews returns d.Views. d may be nil.
func (d *Dependents) AllViews() []DroppedView { return cmp.Or(d, new(Dependents)).Views }

// AllObjects returns d.Objects. d may be nil.
func (d *Dependents) AllObjects() []*Object { return cmp.Or(d, new(Dependents)).Objects }

// DroppedView is a plain view, or else a materialized view or a queue among Catalog.DroppedTables.
type DroppedView struct {
	View   *StoredView   `json:"view,omitempty"`
	Table  log.TableID   `json:"table,omitempty"`
	Inputs []PolicyInput `json:"inputs,omitempty"`
}

// DroppedPolicy is a policy that read a dropped table.
type DroppedPolicy struct {
	*rights.Policy
	Inputs []PolicyInput `json:"inputs,omitempty"`
}

// Referrer is a foreign key of another table that referenced a dropped table.
type Referrer struct {
	Table log.TableID `json:"table"`
	Key   *Key        `json:"key"`
}

// PolicyInput is the table or column to which a name in a policy or a view resolves.
type PolicyInput struct {
	Table  log.TableID `json:"table"`
	Column uint32      `json:"column,omitempty"` // ID
	Type   string      `json:"type,omitempty"`
}

// DroppedTable returns a table that can be restored, or nil.
func (c *Catalog) DroppedTable(id log.TableID) *Table {
	t, _ := c.tables.restorable.Get(id)
	return t
}

// DroppedTables returns the tables that can be restored, ordered by ID.
func (c *Catalog) DroppedTables() []*Table { return c.tables.restorable.Values() }

// StoredTable is like TableByID, but also finds a dropped table that still has its data.
func (c *Catalog) StoredTable(id log.TableID) *Table {
	if t := c.TableByID(id); t != nil {
		return t
	}
	return c.DroppedTable(id)
}

// StoredTables returns AllTables and DroppedTables.
func (c *Catalog) StoredTables() []*Table { return append(c.AllTables(), c.DroppedTables()...) }
