package pgsource

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/service/connector"
)

//go:embed survey.sql
var surveySQL string

// relation is a row of surveySQL.
type relation struct {
	OID, Root    uint32
	Schema, Name string
	Partitioned  bool
	Ancestors    []uint32
	Bound        string // the condition of a partition
	Attached     string // the transaction that has made it a partition
	Membership   string // changes when it or an ancestor is attached, or enters a published schema
	Version      string // the transaction that has last altered it
	Readable     bool

	Basis    []string // nil unless it is published
	Complete bool     // a publication has all kinds of its changes
	Names    []string // of the published columns; nil: all
	Filter   string

	Identity   string
	File       uint32
	LastNumber int `json:"last_number"`
	Estimate   float64
	Key        []string
	Columns    []struct {
		column
		Base         uint32
		BaseModifier int32 `json:"base_modifier"`
		IsArray      bool  `json:"is_array"`
		Dimensions   int
	}
}

// survey describes the tables that the publications have now. old has the tables that are being followed.
func (s *source) survey(ctx context.Context, old tables) (tables, error) {
	names := joined(s.publications, sqlquote.String)
	missing, err := s.query(ctx, "SELECT unnest(ARRAY[%s]) EXCEPT SELECT pubname FROM pg_publication", names)
	if err != nil {
		return nil, err
	} else if len(missing) > 0 {
		return nil, connector.Stopf("publication %q does not exist in the source database", missing[0][0]).
			WithHint("run CREATE PUBLICATION %s FOR ALL TABLES there", sqlquote.IfNeeded(missing[0][0]))
	}
	schemas := "pg_publication_namespace"
	if s.release() < 15 {
		schemas = "(SELECT 0::oid AS oid, 0::oid AS pnpubid, 0::oid AS pnnspid)"
	}
	rows, err := s.query(ctx, surveySQL, names, schemas)
	if err != nil {
		return nil, err
	}
	relations := make([]*relation, len(rows))
	for i, row := range rows {
		if err := json.Unmarshal([]byte(row[0]), &relations[i]); err != nil {
			return nil, fmt.Errorf("read the catalog of the source: %w", err)
		}
	}
	all := s.group(relations)
	for oid, t := range all {
		if err := s.findAttachedRows(ctx, old[oid], t); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// group makes one table of each partition tree, unless its partitions have different keys.
func (s *source) group(relations []*relation) tables {
	all, trees := tables{}, map[uint32][]*relation{}
	for _, r := range relations {
		trees[cmp.Or(r.Root, r.OID)] = append(trees[cmp.Or(r.Root, r.OID)], r)
	}
	for oid, tree := range trees {
		root := tree[slices.IndexFunc(tree, func(r *relation) bool { return r.OID == oid })]
		published := slices.DeleteFunc(slices.Clone(tree), func(r *relation) bool { return r.Basis == nil })
		differs := func(r *relation) bool {
			return !slices.Equal(r.Key, root.Key) || len(r.Names) != len(published[0].Names)
		}
		if !slices.ContainsFunc(published, differs) {
			all[oid] = s.newTable(root, published, tree)
			continue
		}
		for _, r := range published {
			all[r.OID] = s.newTable(r, []*relation{r}, tree)
		}
	}
	return all
}

// newTable describes the table that has the definition of root, and the rows of some published relations.
func (s *source) newTable(root *relation, published, tree []*relation) *table {
	t := &table{OID: root.OID, Schema: root.Schema, Name: root.Name, LastNumber: root.LastNumber, root: root, published: published}
	t.Files, t.Memberships = map[uint32]uint32{}, map[uint32]string{}
	for _, p := range published {
		t.Basis, t.Senders = append(t.Basis, p.Basis...), append(t.Senders, p.OID)
		for _, r := range tree {
			if !r.Partitioned && (r == p || slices.Contains(r.Ancestors, p.OID)) {
				t.Files[r.OID], t.Memberships[r.OID], t.leaves = r.File, r.Membership, append(t.leaves, r)
			}
		}
	}
	slices.Sort(t.Basis)
	t.Basis = slices.Compact(t.Basis)
	names := published[0].Names
	for _, c := range root.Columns {
		if names != nil && !slices.Contains(names, c.Name) && !c.Generated {
			continue
		}
		if c.Generated && slices.Contains(names, c.Name) && s.release() >= 18 { // the source sends its values
			c.Generated, c.Default, c.Collated = false, "", false
		}
		c.AsText = s.wantsText(t, c.Name)
		c.Local = localType(c.Base, c.BaseModifier, c.IsArray, c.AsText || c.Dimensions > 1, slices.Contains(root.Key, c.Name))
		c.Missing = t.missingValue(c.Name)
		t.Columns = append(t.Columns, c.column)
	}
	for _, name := range root.Key {
		c := t.columnNamed(name)
		if c == nil || c.Generated {
			t.Key = nil
			break
		}
		t.Key = append(t.Key, c.Number)
	}
	return t
}

// wantsText reports whether the option text_columns names a column.
func (s *settings) wantsText(t *table, column string) bool {
	return slices.ContainsFunc(s.textColumns, func(name []string) bool {
		return slices.Equal(name, []string{t.Schema, t.Name, column}[3-len(name):])
	})
}

// missingValue returns what a column has in the rows that are older than it. Only leaves record that.
func (t *table) missingValue(name string) *string {
	for _, leaf := range t.leaves {
		for _, c := range leaf.Columns {
			if c.Name == name && c.Missing != nil {
				return c.Missing
			}
		}
	}
	return nil
}

// findAttachedRows notes whether a new partition has brought rows with it, which no change announces.
func (s *source) findAttachedRows(ctx context.Context, old, t *table) error {
	for _, leaf := range t.leaves {
		if old == nil || old.Files[leaf.OID] != 0 || t.gainedRows {
			continue
		}
		rows, err := s.query(ctx, "SELECT 1 FROM %s WHERE tableoid = %d AND (%s) AND age(xmin) >= age(%s::xid) LIMIT 1",
			t.sourceName(), leaf.OID, cmp.Or(leaf.Bound, "true"), sqlquote.String(cmp.Or(leaf.Attached, "0")))
		if err != nil {
			return err
		}
		t.gainedRows = len(rows) > 0
	}
	return nil
}

const readHint = "the role needs USAGE on its schema, SELECT on it, and BYPASSRLS if it has row security"

// omitUnreadable removes the new tables that cannot be copied, so that the others continue. It returns an
// error about one of them.
func (all tables) omitUnreadable(old tables) (err error) {
	for _, t := range all.sorted() {
		if old[t.OID] == nil && !t.root.Readable {
			delete(all, t.OID)
			err = connector.WithHint(fmt.Errorf("cannot read the new table %s", t), readHint)
		}
	}
	return err
}

// selection returns the query for the published rows of t.
func (t *table) selection() string {
	var conditions []string
	byFilter := map[string][]string{}
	for _, p := range t.published {
		for _, r := range t.leaves {
			if r == p || slices.Contains(r.Ancestors, p.OID) {
				byFilter[cmp.Or(p.Filter, "true")] = append(byFilter[cmp.Or(p.Filter, "true")], strconv.FormatUint(uint64(r.OID), 10))
			}
		}
	}
	from := "ONLY " + t.sourceName()
	for filter, leaves := range byFilter {
		if filter = "(" + filter + ")"; t.root.Partitioned {
			from, filter = t.sourceName(), filter+" AND tableoid IN ("+strings.Join(leaves, ", ")+")"
		}
		conditions = append(conditions, filter)
	}
	return "SELECT " + joined(t.sentNames(), sqlquote.Ident) + " FROM " + from + " WHERE (" + cmp.Or(strings.Join(conditions, " OR "), "false") + ")"
}
