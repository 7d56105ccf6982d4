package pgsource

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"
)

//go:embed catalog.sql
var catalogSQL string

// catalogQuery returns catalogSQL for a release, and for pairs of a name in braces and its replacement.
func catalogQuery(release int, parts ...string) string {
	return strings.NewReplacer(append(parts, "{schemas}", publishedSchemas(release))...).Replace(catalogSQL)
}

// publishedSchemas returns pg_publication_namespace, or an empty substitute.
func publishedSchemas(release int) string {
	if release < 15 {
		return "(SELECT oid, xmin, oid AS pnpubid, oid AS pnnspid FROM pg_publication WHERE false)"
	}
	return "pg_publication_namespace"
}

// sourceCatalog is the result of catalogSQL.
type sourceCatalog struct {
	Snapshot     string
	Locale       locale
	Publications []*publication
	Types        map[uint32]*sourceType
	Relations    []*relation
}

// publication is a publication of the source.
type publication struct {
	OID           uint32
	Name, Version string
	All           bool
	ViaRoot       bool              `json:"via_root"`
	Complete      bool              // it has all kinds of changes
	Generated     bool              // it has the stored generated columns
	Schemas       map[uint32]uint32 // the OID of the entry for each
	Tables        map[uint32]publishedTable
}

// publishedTable is the entry of a table in a publication.
type publishedTable struct {
	OID      uint32
	Columns  []int // nil: all
	Filtered bool
}

// relation is a table or a partition. Its fields that name a transaction have the xmin of a catalog row, which
// reveals a change even if that has been reversed.
type relation struct {
	OID, Namespace, Parent   uint32
	Schema, Name             string
	Partitioned, Publishable bool
	Readable                 bool
	Version                  string // the transaction that has last altered it
	Attached                 string // that has made it a partition
	Placed                   string // that has put it into its schema
	Born                     bool   // it was created as a partition of its parent
	Empty                    bool   // it is known to have no rows
	Bound                    string
	PartitionColumn          int `json:"partition_column"` // 0 unless it is partitioned by one column

	Identity   string
	File       uint32
	LastNumber int `json:"last_number"`
	Estimate   float64
	Key        struct {
		Object    uint32 // its constraint, or else its index
		Version   string
		Columns   []string
		Ascending bool // its index has the order of ORDER BY
	}
	Columns []attribute // for a partition, only with the fields that can differ from those of its root

	line       []*relation // itself and its ancestors
	membership string      // changes when one of these is attached, or enters a published schema
	sending                // unless basis is nil, the source sends changes under its OID
}

// attribute is a column as the catalog has it.
type attribute struct {
	column
	Dimensions    int
	Collation     string
	Stored        bool
	Inputs        []int    // of a generated column
	TextFunctions []string `json:"text_functions"` // the functions that it applies to values with a collation
}

// sending is how the publications send the changes of a relation.
type sending struct {
	basis     []string
	complete  bool     // a publication has all kinds of its changes
	names     []string // of the column list; nil: there is none
	generated bool     // without such a list, the stored generated columns are sent
	conflicts bool     // the publications have different column lists
	filters   []uint32 // the entries with row filters, of which a row satisfies one; nil: all rows
}

// publish keeps only some publications, and determines what they send. It follows pgoutput.
func (c *sourceCatalog) publish(names []string) {
	c.Publications = slices.DeleteFunc(c.Publications, func(p *publication) bool { return !slices.Contains(names, p.Name) })
	byOID, filled := map[uint32]*relation{}, map[*relation]bool{}
	for _, r := range c.Relations {
		byOID[r.OID] = r
	}
	for _, r := range c.Relations {
		for member := r; member != nil; member = byOID[member.Parent] {
			r.line, filled[member] = append(r.line, member), filled[member] || !r.Partitioned
		}
		r.membership = c.membership(r)
	}
	for _, r := range c.Relations {
		for _, p := range c.Publications {
			if p.sends(r, filled[r]) {
				r.addPublication(p)
			}
		}
	}
}

func (c *sourceCatalog) membership(r *relation) string {
	var attached, placed []string
	for _, member := range slices.SortedFunc(slices.Values(r.line), func(a, b *relation) int { return int(a.OID) - int(b.OID) }) {
		if member.Attached != "" {
			attached = append(attached, member.Attached)
		}
		if slices.ContainsFunc(c.Publications, func(p *publication) bool { return p.Schemas[member.Namespace] != 0 }) {
			placed = append(placed, member.Placed)
		}
	}
	return strings.Join(append(attached, placed...), " ")
}

func (p *publication) lists(r *relation) bool {
	return r.Publishable && (p.All || p.Tables[r.OID].OID != 0 || p.Schemas[r.Namespace] != 0)
}

// sends reports whether changes arrive under r. A table without partitions counts, so that it is followed.
func (p *publication) sends(r *relation, hasLeaves bool) bool {
	if p.ViaRoot {
		return p.lists(r) && !slices.ContainsFunc(r.line[1:], p.lists)
	}
	return r.Publishable && slices.ContainsFunc(r.line, p.lists) && (!r.Partitioned || r.Parent == 0 && !hasLeaves)
}

// addPublication adds one that sends r.
func (r *relation) addPublication(p *publication) {
	s, entry := &r.sending, p.Tables[r.OID]
	if p.All || p.Schemas[r.Namespace] != 0 {
		entry = publishedTable{}
	}
	var names []string
	for _, a := range r.Columns {
		if slices.Contains(entry.Columns, a.Number) {
			names = append(names, a.Name)
		}
	}
	first := s.basis == nil
	if first {
		s.names, s.generated = names, p.Generated
	}
	omits := func(list []string) bool { return list != nil && len(list) < len(r.Columns) }
	s.conflicts = s.conflicts || (omits(names) || omits(s.names)) && !slices.Equal(names, s.names)
	if !entry.Filtered {
		s.filters = nil
	} else if first || s.filters != nil {
		s.filters = append(s.filters, entry.OID)
	}
	s.basis, s.complete = append(s.basis, p.basis(r)), s.complete || p.Complete
}

// basis returns a text that changes whenever p may have omitted or added changes of r.
func (p *publication) basis(r *relation) string {
	var tables, schemas []uint32
	for _, member := range r.line {
		tables, schemas = append(tables, p.Tables[member.OID].OID), append(schemas, p.Schemas[member.Namespace])
	}
	slices.Sort(tables)
	slices.Sort(schemas)
	parts := []string{formatOID(p.OID), p.Version}
	for _, oid := range slices.Concat(tables, slices.Compact(schemas)) {
		if oid != 0 {
			parts = append(parts, formatOID(oid))
		}
	}
	return strings.Join(parts, " ")
}

func formatOID(oid uint32) string { return strconv.FormatUint(uint64(oid), 10) }

func (r *relation) root() *relation { return r.line[len(r.line)-1] }

// attributes returns the complete columns of r.
func (r *relation) attributes() []attribute {
	root := r.root()
	if root == r {
		return r.Columns
	}
	all := slices.Clone(r.Columns)
	for i, own := range r.Columns {
		if j := slices.IndexFunc(root.Columns, func(a attribute) bool { return a.Name == own.Name }); j >= 0 {
			all[i] = root.Columns[j]
			all[i].Number, all[i].Version = own.Number, own.Version
		}
	}
	return all
}
