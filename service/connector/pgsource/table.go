package pgsource

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/define/connectordef"
)

// table describes a table of the source. A stored one has the columns of its table in Kalam and, while it is
// followed, is the source's table at the position of the subscription. It is immutable once it is shared.
type table struct {
	OID        uint32   `json:"oid"`
	Schema     string   `json:"schema"`
	Name       string   `json:"name"`
	Columns    []column `json:"columns"`     // the published and the generated ones
	LastNumber int      `json:"last_number"` // of all columns that it has had
	Key        []int    `json:"key"`         // numbers of columns; nil if the table in Kalam has a hidden key
	// Basis changes when the publications may have omitted or added changes.
	Basis   []string `json:"basis"`
	Senders []uint32 `json:"senders"` // the relations under which changes arrive

	Whole        bool   `json:"whole,omitempty"`        // an old row has all columns, whatever its message says
	Unidentified string `json:"unidentified,omitempty"` // the remedy if an old row may lack the key

	partitions
	state

	// Only a description from the catalog has these.
	root              *relation
	published, leaves []*relation
	locale            locale
	seen              moment // becomes state.Seen if it is stored

	unseen bool // it stands for itself in a look that is older, and takes the place of no other table
}

// partitions describes the relations that have the rows of a table, by their OIDs. That may be the table itself.
type partitions struct {
	Files       map[uint32]uint32 `json:"files"`                 // which a rewrite replaces
	Memberships map[uint32]string `json:"memberships"`           // see relation
	KeyObjects  map[uint32]uint32 `json:"key_objects,omitempty"` // the key may have been absent if this changes

	// Bounds has the text that follows the name in ATTACH PARTITION, if that concerns only PartitionColumn.
	Bounds          map[uint32]string `json:"bounds,omitempty"`
	PartitionColumn int               `json:"partition_column,omitempty"`
}

// state is the part of a table that the source does not provide.
type state struct {
	connectordef.Standing
	Origin    string        `json:"origin"`              // the name in the source for which Local was provided
	Truncated string        `json:"truncated,omitempty"` // the transaction of the last TRUNCATE
	Left      string        `json:"left,omitempty"`      // see fingerprints; only for a table that is no longer followed
	Dropped   bool          `json:"dropped,omitempty"`   // the source has dropped it since it has left
	Provided  uint64        `json:"provided,omitempty"`  // the epoch in which it got Local
	Seen      moment        `json:"seen,omitzero"`       // what its description is known to show
	Verified  *verification `json:"verified,omitempty"`
}

// column describes a column of a table.
type column struct {
	Name     string `json:"name"`
	Number   int    `json:"number"`
	Version  string `json:"version"` // changes with any ALTER COLUMN
	Type     uint32 `json:"type"`
	Modifier int32  `json:"modifier"`
	Local    string `json:"local"` // see localType and enumPrefix
	AsText   bool   `json:"as_text,omitempty"`

	Enum   *enum             `json:"enum,omitempty"`   // of its values or their elements
	Labels map[string]string `json:"labels,omitempty"` // of that enum, by OID
	Fields string            `json:"fields,omitempty"` // the numbers of those of a composite type
	Inner  map[string]string `json:"inner,omitempty"`  // the labels and Fields of more deeply nested types, by OID

	LabelVersions map[string]string `json:"label_versions,omitempty"` // the transactions that have last named Labels

	Formula   uint32    `json:"formula,omitempty"`  // changes with the expression of a generated column
	Collated  bool      `json:"collated,omitempty"` // that expression uses a collation
	NotNull   bool      `json:"not_null,omitempty"`
	Generated bool      `json:"generated,omitempty"` // by Default; the source does not send it
	Default   string    `json:"default,omitempty"`
	Missing   *string   `json:"missing,omitempty"`
	Sequence  *sequence `json:"sequence,omitempty"`

	// Only a description from the catalog has these.
	attribute  *attribute
	typeName   string // of its values or their elements, without domains
	comparable bool   // pg_catalog has the operators of its order, and they accept a literal
}

// sequence is the sequence that the default of a column uses.
type sequence struct {
	Schema    string `json:"schema"`
	Name      string `json:"name"`
	Increment int64  `json:"increment"`
	Owned     bool   `json:"owned"`
}

// localName returns the name in Kalam of a column of the source.
func localName(name string) string {
	if validate.Name("column", name) == nil {
		return name
	}
	return "source_" + strings.TrimPrefix(strings.Map(func(r rune) rune {
		if r == '.' || unicode.IsControl(r) {
			return '_'
		}
		return r
	}, name), "_")
}

func localIdent(name string) string { return sqlquote.Ident(localName(name)) }

func (t *table) String() string     { return t.Schema + "." + t.Name }
func (t *table) sourceName() string { return sqlquote.Qualified(t.Schema, t.Name) }

// isFollowed reports whether the table in Kalam has the rows of t, and gets its changes.
func (t *table) isFollowed() bool { return t.Copied != 0 }

// with returns t with another state.
func (t *table) with(s state) *table {
	next := *t
	next.state = s
	return &next
}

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

// shape returns a hash of all that determines the rows of t, as the source prints them.
func (t *table) shape() string {
	bare := *t
	bare.state, bare.Columns = state{}, slices.DeleteFunc(slices.Clone(t.Columns), func(c column) bool { return c.Generated })
	for i := range bare.Columns {
		bare.Columns[i].Default, bare.Columns[i].Sequence = "", nil
	}
	text, _ := json.Marshal(&bare) // it has only plain values
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

func (t *table) estimate() (rows int) {
	for _, leaf := range t.leaves {
		rows += int(leaf.Estimate)
	}
	return rows
}
