package catalog

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Key is a unique constraint, a unique index or a foreign key. Package constraint enforces it. It is
// immutable once it belongs to a table.
type Key struct {
	ID      uint32    `json:"id"` // from the same counter as Index.ID
	Name    string    `json:"name"`
	Parts   []KeyPart `json:"parts"`   // of a foreign key: in the order of the referenced key
	Created int64     `json:"created"` // microseconds

	Comment string `json:"comment,omitempty"`

	Primary    bool   `json:"primary,omitempty"`     // created by ADD PRIMARY KEY
	IsIndex    bool   `json:"index,omitempty"`       // created by CREATE UNIQUE INDEX
	Where      []byte `json:"where,omitempty"`       // encoded like Constraint.Expr
	NullsEqual bool   `json:"nulls_equal,omitempty"` // NULLS NOT DISTINCT

	Sources []*expr.Source `json:"sources,omitempty"` // of the translated expressions

	// These fields only describe the index.
	Method  string   `json:"method,omitempty"`  // empty: btree
	Include []uint32 `json:"include,omitempty"` // column IDs
	Options []string `json:"options,omitempty"` // PostgreSQL's storage parameters as name=value; they require feature.Routines

	References *Reference `json:"references,omitempty"` // nil unless it is a foreign key
	Unproven   bool       `json:"unproven,omitempty"`   // older rows may lack a parent

	Deferrable bool `json:"deferrable,omitempty"`
	Deferred   bool `json:"deferred,omitempty"` // INITIALLY DEFERRED

	Guard *Guard `json:"guard,omitempty"` // not nil while a statement adds the existing rows
}

// KeyPart is a column or an expression. That of a citext column has both, and Expr is its lower case.
type KeyPart struct {
	Column uint32 `json:"column,omitempty"` // ID
	Expr   []byte `json:"expr,omitempty"`

	// These fields only describe the index.
	Class      string `json:"class,omitempty"` // operator class
	Desc       bool   `json:"desc,omitempty"`
	NullsFirst bool   `json:"nulls_first,omitempty"`
}

// Modifiers returns the SQL that follows the column or expression in CREATE INDEX.
func (p KeyPart) Modifiers() (sql string) {
	if p.Class != "" {
		sql = " " + p.Class
	}
	switch {
	case p.Desc && p.NullsFirst:
		sql += " DESC"
	case p.Desc:
		sql += " DESC NULLS LAST"
	case p.NullsFirst:
		sql += " NULLS FIRST"
	}
	return sql
}

// Reference is the target of a foreign key.
type Reference struct {
	Table log.TableID `json:"table,omitempty"` // 0: the key's own table
	Key   uint32      `json:"key,omitempty"`   // 0: the primary key
	Order []int       `json:"order"`           // positions in Key.Parts, as they were declared

	MatchFull bool     `json:"match_full,omitempty"`
	OnDelete  Action   `json:"on_delete,omitempty"`
	OnUpdate  Action   `json:"on_update,omitempty"`
	Sets      []uint32 `json:"sets,omitempty"` // the columns that OnDelete sets; nil: all

	// Trims has the positions in Key.Parts whose trailing spaces are ignored, because only the
	// referenced column is row.Column.Trimmed.
	Trims []int `json:"trims,omitempty"`
}

// Action determines what happens to the rows that reference a deleted or updated value.
type Action string

// The referential actions.
const (
	NoAction   Action = ""
	Restrict   Action = "RESTRICT"
	Cascade    Action = "CASCADE"
	SetNull    Action = "SET NULL"
	SetDefault Action = "SET DEFAULT"
)

// Writes reports whether the action changes rows.
func (a Action) Writes() bool { return a != NoAction && a != Restrict }

// IsUnique reports whether k is not a foreign key.
func (k *Key) IsUnique() bool { return k.References == nil }

// IsStrict reports whether two rows can never share a value of k, even within a statement.
func (k *Key) IsStrict() bool { return k.IsUnique() && !k.Deferrable }

// IsPlain reports whether k has neither expressions nor a condition.
func (k *Key) IsPlain() bool { return len(k.Expressions()) == 0 }

// HasOnlyColumns is like IsPlain, but also true for the columns of type citext.
func (k *Key) HasOnlyColumns() bool {
	return k.Where == nil && !slices.ContainsFunc(k.Parts, func(p KeyPart) bool { return p.Column == 0 })
}

// Expressions returns the expressions of k, including its condition.
func (k *Key) Expressions() (all []Constraint) {
	for _, p := range append(slices.Clip(k.Parts), KeyPart{Expr: k.Where}) {
		if p.Expr != nil {
			all = append(all, Constraint{Name: k.Name, Expr: p.Expr})
		}
	}
	return all
}

// Label returns the name by which users know k.
func (k *Key) Label() string {
	if k.Guard != nil {
		return k.Guard.Name
	}
	return k.Name
}

// Uses reports whether k depends on the column of s at a position.
func (k *Key) Uses(s *row.Schema, place int) bool {
	c := &s.Columns[place]
	return slices.ContainsFunc(k.Parts, func(p KeyPart) bool { return p.Column == c.ID }) || k.ComputesWith(s, c.Name)
}

// Mentions is like Uses, but also counts the columns of INCLUDE.
func (k *Key) Mentions(s *row.Schema, place int) bool {
	return k.Uses(s, place) || slices.Contains(k.Include, s.Columns[place].ID)
}

// ComputesWith reports whether an expression of k uses a column.
func (k *Key) ComputesWith(s *row.Schema, column string) bool {
	return slices.ContainsFunc(k.Expressions(), func(e Constraint) bool {
		n, err := e.Node()
		if err != nil {
			return false
		}
		p, err := expr.CompileStoredWithin(unlimited, n, s.Fields())
		return err == nil && slices.ContainsFunc(p.Columns(), func(i int) bool { return s.Columns[i].Name == column })
	})
}

// KeyByID returns a key of t, or nil. t may be nil. The ID 0 stands for the primary key.
func (t *Table) KeyByID(id uint32) *Key {
	if t == nil {
		return nil
	}
	if id == 0 {
		k := &Key{Name: t.PrimaryKeyName(), Comment: t.KeyComment}
		for _, place := range t.Schema().Key {
			k.Parts = append(k.Parts, KeyPart{Column: t.Schema().Columns[place].ID})
		}
		return k
	}
	return t.findKey(func(k *Key) bool { return k.ID == id })
}

// KeyNamed returns the element of Keys with a name, or nil. t may be nil.
func (t *Table) KeyNamed(name string) *Key {
	if t == nil {
		return nil
	}
	return t.findKey(func(k *Key) bool { return k.Name == name && k.Guard == nil })
}

func (t *Table) findKey(wanted func(*Key) bool) *Key {
	if i := slices.IndexFunc(t.Keys, wanted); i >= 0 {
		return t.Keys[i]
	}
	return nil
}

// DeclaredKeys returns the primary key, if users have declared one, and the Keys that are complete.
func (t *Table) DeclaredKeys() (all []*Key) {
	if t.HasStoredPrimaryKey() {
		all = append(all, t.KeyByID(0))
	}
	return slices.DeleteFunc(append(all, t.Keys...), func(k *Key) bool { return k.Guard != nil })
}

// HasStoredPrimaryKey reports whether the rows are stored by a key that users have declared.
func (t *Table) HasStoredPrimaryKey() bool {
	s := t.Schema()
	return slices.ContainsFunc(s.Key, func(i int) bool { return !s.Columns[i].Hidden })
}

// PrimaryKeyName returns the constraint name of the primary key.
func (t *Table) PrimaryKeyName() string { return cmp.Or(t.KeyName, DefaultName(t.Name, nil, "pkey")) }

// ShownParts returns the positions of the parts of k that users have declared, in their order.
func (t *Table) ShownParts(k *Key) (places []int) {
	if !k.IsUnique() {
		return k.References.Order
	}
	for i, p := range k.Parts {
		if p.Expr != nil || !t.ColumnOf(p).Hidden {
			places = append(places, i)
		}
	}
	return places
}

// ColumnOf returns the column of a part that is not an expression.
func (t *Table) ColumnOf(p KeyPart) *row.Column {
	return &t.Schema().Columns[t.Schema().ColumnByID(p.Column)]
}

// PartNode returns a part as an expression.
func (t *Table) PartNode(p KeyPart) expr.Node {
	if p.Expr == nil {
		return expr.Column{Name: t.ColumnOf(p).Name}
	}
	n, _ := expr.Decode(p.Expr) // validate.Table has decoded it
	return n
}

// PartNames returns the column name or the expression of the parts of k at some positions.
func (t *Table) PartNames(k *Key, places []int) (names []string) {
	for _, i := range places {
		if p := k.Parts[i]; p.Column != 0 {
			names = append(names, t.ColumnOf(p).Name)
		} else {
			names = append(names, expr.SQL(t.PartNode(p)))
		}
	}
	return names
}

// TableKey is a key with its table.
type TableKey struct {
	Table *Table
	Key   *Key
}

// Target returns what the foreign key k of t references. Its Key is nil if c does not have it.
func (c *Catalog) Target(t *Table, k *Key) TableKey {
	if id := k.References.Table; id != 0 {
		t = c.TableByID(id)
	}
	return TableKey{t, t.KeyByID(k.References.Key)}
}

// parents returns the table that each foreign key of t references.
func (t *Table) parents() (ids []log.TableID) {
	for _, k := range t.Keys {
		if !k.IsUnique() {
			ids = append(ids, cmp.Or(k.References.Table, t.ID))
		}
	}
	return ids
}

// Referrers returns the foreign keys that reference a table, including its own, ordered by table.
func (c *Catalog) Referrers(id log.TableID) (all []TableKey) {
	c.tables.children.Ascend(readerKey(id, 0), func(at uint64, t *Table) bool {
		if at != readerKey(id, t.ID) {
			return false
		}
		for _, k := range t.Keys {
			if !k.IsUnique() && cmp.Or(k.References.Table, t.ID) == id {
				all = append(all, TableKey{t, k})
			}
		}
		return true
	})
	return all
}

// CascadesTo returns the tables that a change of a table may change through referential actions.
func (c *Catalog) CascadesTo(id log.TableID) (all []log.TableID) {
	for i := 0; ; i++ {
		for _, r := range c.Referrers(id) {
			if to := r.Key.References; (to.OnDelete.Writes() || to.OnUpdate.Writes()) && !slices.Contains(all, r.Table.ID) {
				all = append(all, r.Table.ID)
			}
		}
		if i == len(all) {
			return all
		}
		id = all[i]
	}
}

// HasForeignKeys reports whether a table is on either side of a foreign key.
func (c *Catalog) HasForeignKeys(id log.TableID) (has bool) {
	if c.tables.children.Len() == 0 {
		return false
	}
	c.tables.children.Ascend(readerKey(id, 0), func(at uint64, t *Table) bool {
		has = at == readerKey(id, t.ID)
		return false
	})
	t := c.TableByID(id)
	return has || t != nil && t.findKey(func(k *Key) bool { return !k.IsUnique() }) != nil
}

// HasKeyConstraints reports whether a table has a unique constraint, or HasForeignKeys holds.
func (c *Catalog) HasKeyConstraints(id log.TableID) bool {
	t := c.TableByID(id)
	return t != nil && len(t.Keys) > 0 || c.HasForeignKeys(id)
}

// DefaultName returns the name that PostgreSQL gives a constraint or an index.
func DefaultName(table string, columns []string, suffix string) string {
	columns = slices.Clone(columns)
	for i, name := range columns {
		columns[i] = UnescapedName(name)
	}
	middle := strings.ReplaceAll(strings.Join(columns, "_"), ".", "_")
	for len(table)+len(middle)+min(len(middle), 1)+1+len(suffix) > MaxNameBytes {
		if len(table) > len(middle) {
			table = table[:len(table)-1]
		} else {
			middle = middle[:len(middle)-1]
		}
	}
	if middle != "" {
		table += "_" + middle
	}
	return strings.ToValidUTF8(table, "") + "_" + suffix
}

// OtherReferrers is Referrers without the table's own keys.
func (c *Catalog) OtherReferrers(id log.TableID) []TableKey {
	return slices.DeleteFunc(c.Referrers(id), func(r TableKey) bool { return r.Table.ID == id })
}

// IsPrimary reports whether SQL shows k as the primary key.
func (k *Key) IsPrimary() bool { return k.ID == 0 || k.Primary }

// AddedPrimaryKey returns the primary key of a table whose rows are stored by a hidden key, or nil.
func (t *Table) AddedPrimaryKey() *Key {
	return t.findKey(func(k *Key) bool { return k.Primary && k.Guard == nil })
}

// SourceOf returns the source of the condition or of an expression of k, or nil. Sources has those of
// Where and Parts in this order, so they are known only if none is missing.
func (k *Key) SourceOf(encoded []byte) *expr.Source {
	all := slices.DeleteFunc(append([]KeyPart{{Expr: k.Where}}, k.Parts...), func(p KeyPart) bool { return p.Expr == nil || p.Column != 0 })
	i := slices.IndexFunc(all, func(p KeyPart) bool { return slices.Equal(p.Expr, encoded) })
	if i < 0 || len(all) != len(k.Sources) {
		return nil
	}
	return k.Sources[i]
}
