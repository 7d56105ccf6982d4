package pgsource

import (
	"slices"
	"strings"
)

// tablesOf makes one table of each partition tree, unless its partitions have different keys.
func (s *settings) tablesOf(c *sourceCatalog, release int) tables {
	c.publish(s.publications)
	all, trees := tables{}, map[*relation][]*relation{}
	for _, r := range c.Relations {
		trees[r.root()] = append(trees[r.root()], r)
	}
	d := describer{settings: s, catalog: c, sendsGenerated: release >= 18}
	for root, tree := range trees {
		published := slices.DeleteFunc(slices.Clone(tree), func(r *relation) bool { return r.basis == nil })
		differs := func(r *relation) bool {
			return !slices.Equal(r.Key.Columns, root.Key.Columns) || len(r.names) != len(published[0].names)
		}
		if slices.ContainsFunc(published, differs) {
			for _, r := range published {
				all[r.OID] = d.table(r, []*relation{r}, tree)
			}
		} else if len(published) > 0 {
			all[root.OID] = d.table(root, published, tree)
		}
	}
	return all
}

// describer makes the descriptions of the tables in a catalog.
type describer struct {
	*settings
	catalog        *sourceCatalog
	sendsGenerated bool // the release can publish generated columns
}

// table describes the table that has the definition of root, and the rows of some published relations.
func (d *describer) table(root *relation, published, tree []*relation) *table {
	t := &table{OID: root.OID, Schema: root.Schema, Name: root.Name, LastNumber: root.LastNumber, root: root, published: published, locale: d.catalog.Locale}
	t.seen.Snapshot = parseSnapshot(d.catalog.Snapshot)
	for _, p := range published {
		t.Basis, t.Senders = append(t.Basis, p.basis...), append(t.Senders, p.OID)
	}
	slices.Sort(t.Basis)
	t.Basis = slices.Compact(t.Basis)
	for _, r := range tree {
		if !r.Partitioned && r.Publishable && slices.ContainsFunc(r.line, func(member *relation) bool { return member.basis != nil && slices.Contains(t.Senders, member.OID) }) {
			t.addLeaf(r)
		}
	}
	for _, a := range root.attributes() {
		d.addColumn(t, &a)
	}
	for _, name := range root.Key.Columns {
		c := t.columnNamed(name)
		if c == nil || c.Generated {
			t.Key = nil
			break
		}
		t.Key = append(t.Key, c.Number)
	}
	t.describeIdentity()
	return t
}

func (t *table) addLeaf(r *relation) {
	if t.Files == nil {
		t.partitions = partitions{Files: map[uint32]uint32{}, Memberships: map[uint32]string{}, KeyObjects: map[uint32]uint32{}, Bounds: map[uint32]string{}}
	}
	t.leaves, t.Files[r.OID], t.Memberships[r.OID], t.KeyObjects[r.OID] = append(t.leaves, r), r.File, r.membership, r.Key.Object
	if r.Parent == t.OID && t.root.PartitionColumn != 0 {
		t.Bounds[r.OID], t.PartitionColumn = r.Bound, t.root.PartitionColumn
	}
}

// addColumn omits a column that is not published, and a generated one whose expression is not known yet.
func (d *describer) addColumn(t *table, a *attribute) {
	sending, c := t.published[0].sending, a.column
	listed := slices.Contains(sending.names, c.Name)
	if c.Generated && a.Stored && d.sendsGenerated && (listed || sending.names == nil && sending.generated) {
		c.Generated, c.Default, c.Collated = false, "", false
	}
	if c.Generated && c.Default == "" || !c.Generated && sending.names != nil && !listed {
		return
	}
	c.AsText, c.Missing, c.attribute = d.wantsText(t, c.Name), t.missingValue(c.Name), a
	d.catalog.describeType(&c, a, slices.Contains(t.root.Key.Columns, c.Name), d.keepsEnums)
	t.Columns = append(t.Columns, c)
}

// wantsText reports whether the option text_columns names a column.
func (s *settings) wantsText(t *table, column string) bool {
	return slices.ContainsFunc(s.textColumns, func(name []string) bool {
		return slices.Equal(name, []string{t.Schema, t.Name, column}[3-len(name):])
	})
}

// missingValue returns what a column has in the rows that are older than it. Only leaves record that, as an
// array of one element, whose delimiter depends on the type.
func (t *table) missingValue(name string) *string {
	for _, leaf := range t.leaves {
		for _, a := range leaf.Columns {
			if a.Name != name || a.Missing == nil {
				continue
			}
			text := strings.TrimSuffix(strings.TrimPrefix(*a.Missing, "{"), "}")
			if strings.HasPrefix(text, `"`) {
				text = strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(text[1 : len(text)-1])
			}
			return &text
		}
	}
	return nil
}

// describeIdentity sets Whole and Unidentified. The identity of a partition decides what an old row has, even
// if its changes are sent under its root.
func (t *table) describeIdentity() {
	partial := slices.DeleteFunc(slices.Clone(t.leaves), func(r *relation) bool { return r.Identity == "f" })
	t.Whole = len(partial) == 0 && t.root.Partitioned
	differs := func(r *relation) bool { return r.Key.Columns != nil && !slices.Equal(r.Key.Columns, t.keyNames()) }
	switch {
	case !slices.ContainsFunc(partial, differs):
	case t.Key == nil && t.root.Key.Columns != nil:
		t.Unidentified = "publish the columns of its key, which must not be generated, or give it REPLICA IDENTITY FULL"
	default:
		t.Unidentified = "give its partitions the table's key or REPLICA IDENTITY FULL, or turn off publish_via_partition_root"
	}
}
