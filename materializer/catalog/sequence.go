package catalog

import (
	"crypto/rand"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// Sequence is the definition of a sequence. It is immutable, and is stored as JSON in
// system.sequences. Its position is not part of the catalog; see package sequence.
type Sequence struct {
	ID        string     `json:"id"` // random; column defaults refer to it
	Namespace string     `json:"namespace"`
	Name      string     `json:"name"`
	Type      datum.Type `json:"type"`
	Start     int64      `json:"start"`
	Counter   Counter    `json:"counter"`
	Revision  uint64     `json:"revision"`
	Comment   string     `json:"comment,omitempty"`

	// Table and Column identify the column that owns the sequence, if any.
	Table    log.TableID `json:"table,omitempty"`
	Column   uint32      `json:"column,omitempty"`
	Identity bool        `json:"identity,omitempty"`
}

// Counter has what is needed to generate the values of a sequence.
type Counter struct {
	ID        string `json:"id"` // random, with the suffix of its Raft group; RESTART replaces it
	First     int64  `json:"first"`
	Increment int64  `json:"increment"`
	Min       int64  `json:"min"`
	Max       int64  `json:"max"`
	Cycle     bool   `json:"cycle,omitempty"`
}

// Group returns the Raft group that stores the position, and whose leader assigns the values.
func (c *Counter) Group() log.GroupID {
	if g, ok := GroupSuffix(c.ID); ok {
		return g
	}
	return 1
}

// WithGroupSuffix appends "/" and the number of a Raft group to an ID, unless it is the first group.
func WithGroupSuffix(id string, g log.GroupID) string {
	if g <= 1 {
		return id
	}
	return id + "/" + strconv.Itoa(int(g))
}

// GroupSuffix returns the Raft group with which an ID ends, if it has one.
func GroupSuffix(id string) (log.GroupID, bool) {
	_, suffix, found := strings.Cut(id, "/")
	if !found {
		return 0, false
	}
	n, err := strconv.ParseUint(suffix, 10, 8)
	return log.GroupID(n), err == nil && n > 0
}

// Restart gives a copy of a definition a new counter in a Raft group. Any but the first requires
// feature.Conversions.
func (q *Sequence) Restart(first int64, in log.GroupID) {
	q.Counter.ID, q.Counter.First = WithGroupSuffix(rand.Text(), in), first
}

// QualifiedName returns "namespace.name".
func (q *Sequence) QualifiedName() string { return q.Namespace + "." + q.Name }

// Object returns the object that grants on q refer to. Like a view, it is identified by name.
func (q *Sequence) Object() rights.Object { return rights.Object{Schema: q.Namespace, View: q.Name} }

// sequences holds the sequences of a catalog.
type sequences struct{ byName, byID cow.Map[string, *Sequence] }

// Sequence returns a sequence by name, or nil.
func (c *Catalog) Sequence(namespace, name string) *Sequence {
	q, _ := c.sequences.byName.Get(nameKey(namespace, name))
	return q
}

// SequenceByID returns a sequence by ID, or nil.
func (c *Catalog) SequenceByID(id string) *Sequence {
	q, _ := c.sequences.byID.Get(id)
	return q
}

// Sequences returns all sequences, sorted by qualified name.
func (c *Catalog) Sequences() []*Sequence { return c.sequences.byName.Values() }

// SequencesIn returns the sequences of a schema.
func (c *Catalog) SequencesIn(namespace string) []*Sequence {
	return slices.DeleteFunc(c.Sequences(), func(q *Sequence) bool { return q.Namespace != namespace })
}

// SequencesOf returns the sequences that the columns of t own.
func (c *Catalog) SequencesOf(t *Table) []*Sequence {
	return slices.DeleteFunc(c.Sequences(), func(q *Sequence) bool { return q.Table != t.ID })
}

// TablesUsing returns the tables with a default that uses q.
func (c *Catalog) TablesUsing(q *Sequence) []*Table {
	return slices.DeleteFunc(c.AllTables(), func(t *Table) bool {
		return !slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Sequence() == q.ID })
	})
}

// SequenceKeyColumns returns the positions of the primary key columns whose default is a sequence.
func (t *Table) SequenceKeyColumns() []int {
	s := t.Schema()
	places := slices.Clone(s.Key)
	if k := t.AddedPrimaryKey(); k != nil {
		for _, p := range k.Parts {
			places = append(places, s.ColumnByID(p.Column))
		}
	}
	return slices.DeleteFunc(places, func(i int) bool { return s.Columns[i].Sequence() == "" })
}

// Outdates reports whether t, a table of the catalog before, or the sequence of one of its defaults
// has changed in c. An index that has become ready does not concern writers.
func (c *Catalog) Outdates(before *Catalog, t *Table) bool {
	if now := c.TableByID(t.ID); now == nil || !now.OnlyIndexesBuiltSince(t) {
		return true
	}
	return c != before && slices.ContainsFunc(t.Schema().Columns, func(column row.Column) bool {
		if column.Default == nil {
			return false
		}
		old, q := before.SequenceByID(column.Default.Sequence), c.SequenceByID(column.Default.Sequence)
		return old != nil && q != nil && old.Counter.ID != q.Counter.ID
	})
}
