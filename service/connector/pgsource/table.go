package pgsource

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

// table describes a table of the source. A stored one is its state at the position of the subscription.
type table struct {
	OID        uint32   `json:"oid"`
	Schema     string   `json:"schema"`
	Name       string   `json:"name"`
	Columns    []column `json:"columns"`     // the published and the generated ones
	LastNumber int      `json:"last_number"` // of all columns that it has had
	Key        []int    `json:"key"`         // numbers of columns; nil if the table in Kalam has a hidden key
	// Basis changes when the publications may have omitted or added changes.
	Basis   []string          `json:"basis"`
	Senders []uint32          `json:"senders"` // the relations under which changes arrive
	Files   map[uint32]uint32 `json:"files"`   // the file of each partition, which a rewrite replaces

	Local  log.TableID `json:"local"`
	Copied uint64      `json:"copied"` // the epoch of the subscription at the last copy, or 0 before the first

	// Only a survey has these.
	root              *relation
	published, leaves []*relation
	gainedRows        bool
}

// column describes a column of a table.
type column struct {
	Name     string `json:"name"`
	Number   int    `json:"number"`
	Version  string `json:"version"` // changes with any ALTER COLUMN
	Type     uint32 `json:"type"`
	Modifier int32  `json:"modifier"`
	Local    string `json:"local"` // see localType
	AsText   bool   `json:"as_text,omitempty"`

	Labels    map[string]string `json:"labels,omitempty"` // of an enum, by OID
	NotNull   bool              `json:"not_null,omitempty"`
	Generated bool              `json:"generated,omitempty"` // by Default; the source does not send it
	Default   string            `json:"default,omitempty"`
	Missing   *string           `json:"missing,omitempty"`
	Sequence  *sequence         `json:"sequence,omitempty"`
}

// sequence is the sequence that the default of a column uses.
type sequence struct {
	Schema    string `json:"schema"`
	Name      string `json:"name"`
	Increment int64  `json:"increment"`
	Owned     bool   `json:"owned"`
}

func (t *table) String() string     { return t.Schema + "." + t.Name }
func (t *table) sourceName() string { return sqlquote.Qualified(t.Schema, t.Name) }

func (t *table) column(matches func(column) bool) *column {
	if t != nil {
		if i := slices.IndexFunc(t.Columns, matches); i >= 0 {
			return &t.Columns[i]
		}
	}
	return nil
}

// columnNamed and columnNumbered return nil if there is no such column, or if t is nil.
func (t *table) columnNamed(name string) *column {
	return t.column(func(c column) bool { return c.Name == name })
}

func (t *table) columnNumbered(number int) *column {
	return t.column(func(c column) bool { return c.Number == number })
}

func (t *table) keyNames() (names []string) {
	for _, number := range t.Key {
		names = append(names, t.columnNumbered(number).Name)
	}
	return names
}

// sentNames returns the names of the columns whose values come from the source.
func (t *table) sentNames() (names []string) {
	for _, c := range t.Columns {
		if !c.Generated {
			names = append(names, c.Name)
		}
	}
	return names
}

func (t *table) equals(other *table) bool {
	a, _ := json.Marshal(t) // it has only plain values
	b, _ := json.Marshal(other)
	return slices.Equal(a, b)
}

// whyCopy returns why a table that has the rows of t needs a copy to get those of next, or "" if the
// changes that the source sends and ALTER TABLE suffice.
func (t *table) whyCopy(next *table) string {
	rewritten := false
	for oid, file := range t.Files {
		if next.Files[oid] == 0 {
			return "a partition was removed"
		}
		rewritten = rewritten || next.Files[oid] != file
	}
	switch {
	case t.Copied == 0:
		return "it is new"
	case next.gainedRows:
		return "a partition with rows was attached"
	case !slices.Equal(t.Basis, next.Basis):
		return "its publication has changed"
	case !slices.Equal(t.Key, next.Key):
		return "its key has changed"
	}
	for i := range next.Columns {
		if c := &next.Columns[i]; t.lacksValuesOf(c, rewritten) {
			return "the values of column " + c.Name + " may have changed"
		}
	}
	return ""
}

func (t *table) lacksValuesOf(c *column, rewritten bool) bool {
	old := t.columnNumbered(c.Number)
	switch {
	case c.Generated:
		return false
	case old == nil: // a column that replaces one of the same name may have received the values of that
		return rewritten || c.Number <= t.LastNumber || t.columnNamed(c.Name) != nil
	case old.Generated, old.AsText != c.AsText, rewritten && old.Version != c.Version:
		return true
	case old.Local != c.Local && old.Type == c.Type && old.Modifier == c.Modifier:
		return true
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(old.Labels)), func(oid string) bool { return old.Labels[oid] != c.Labels[oid] })
}

// tables has the tables of a subscription by OID.
type tables map[uint32]*table

// sorted returns the tables in the order of their creation.
func (all tables) sorted() (list []*table) {
	for _, oid := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[oid])
	}
	return list
}

// add adds a table, unless another one is followed by the same table in Kalam.
func (all tables) add(t *table) error {
	for _, other := range all {
		if other.Local == t.Local {
			return connector.Stopf("cannot follow table %s, because %s is followed under its name", t, other).
				WithHint("rename the table in Kalam, and run ALTER SUBSCRIPTION ... ENABLE")
		}
	}
	all[t.OID] = t
	return nil
}

// receiving returns the table that gets the changes of a relation, or nil.
func (all tables) receiving(oid uint32) *table {
	if t := all[oid]; t != nil {
		return t
	}
	for _, t := range all {
		if slices.Contains(t.Senders, oid) {
			return t
		}
	}
	return nil
}

const tablePrefix = "table/"

func itemOf(c *connector.Connector, oid uint32) connectordef.Item {
	return connectordef.Item{Connector: c.ID, Name: tablePrefix + strconv.FormatUint(uint64(oid), 10)}
}

// loadTables returns the stored tables of a subscription.
func loadTables(m *materializer.Materializer, c *connector.Connector) (tables, error) {
	v, err := m.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	all := tables{}
	for item, err := range connectordef.Items(v) {
		if err == nil && item.Connector == c.ID && strings.HasPrefix(item.Name, tablePrefix) {
			t := new(table)
			err = item.Read(v, t)
			all[t.OID] = t
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
