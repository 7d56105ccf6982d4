package pgsource

import (
	"encoding/json"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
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
	Basis       []string          `json:"basis"`
	Senders     []uint32          `json:"senders"`     // the relations under which changes arrive
	Files       map[uint32]uint32 `json:"files"`       // the file of each partition, which a rewrite replaces
	Memberships map[uint32]string `json:"memberships"` // of each partition; see relation

	state

	// Only a survey has these.
	root              *relation
	published, leaves []*relation
	gainedRows        bool
}

// state is the part of a table that no survey provides.
type state struct {
	Local     log.TableID `json:"local"`
	Origin    string      `json:"origin"`              // the name in the source for which Local was provided
	Copied    uint64      `json:"copied"`              // the epoch of the subscription at the last copy, or 0 before the first
	Truncated string      `json:"truncated,omitempty"` // the transaction of the last TRUNCATE
	Left      string      `json:"left,omitempty"`      // see fingerprint; only for a table that is no longer followed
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

	Labels    map[string]string `json:"labels,omitempty"`   // of an enum, by OID
	Fields    string            `json:"fields,omitempty"`   // the numbers of those of a composite type
	Formula   uint32            `json:"formula,omitempty"`  // changes with the expression of a generated column
	Collated  bool              `json:"collated,omitempty"` // that expression uses a collation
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
	kept, rewritten, explained := 0, false, true
	for _, leaf := range next.leaves {
		if t.Files[leaf.OID] != 0 && t.Memberships[leaf.OID] == leaf.Membership {
			kept++
		}
		if file := t.Files[leaf.OID]; file != 0 && file != leaf.File {
			rewritten, explained = true, explained && leaf.Version == t.Truncated
		}
	}
	switch {
	case t.Copied == 0:
		return "it is new"
	case kept < len(t.Files):
		return "it or a partition has left its publication"
	case !explained: // it may have been unlogged in between
		return "it was rewritten"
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
	case old.Generated, old.AsText != c.AsText, old.Fields != c.Fields, rewritten && old.Version != c.Version:
		return true
	case old.Local != c.Local && old.Type == c.Type && old.Modifier == c.Modifier:
		return true
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(old.Labels)), func(oid string) bool { return old.Labels[oid] != c.Labels[oid] })
}
