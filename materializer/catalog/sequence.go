package catalog

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// Sequence is the definition of a sequence. It is immutable, and is stored as JSON in
// system.sequences. Its position is not part of the catalog; see package sequence.
type Sequence struct {
	ID        string    `json:"id"` // random; column defaults refer to it
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	Type      expr.Type `json:"type"`
	Start     int64     `json:"start"`
	Counter   Counter   `json:"counter"`
	Revision  uint64    `json:"revision"`
	Comment   string    `json:"comment,omitempty"`

	// Table and Column identify the column that owns the sequence, if any.
	Table    log.TableID `json:"table,omitempty"`
	Column   uint32      `json:"column,omitempty"`
	Identity bool        `json:"identity,omitempty"`
}

// Counter has what is needed to generate the values of a sequence.
type Counter struct {
	ID        string `json:"id"` // random; RESTART replaces it
	First     int64  `json:"first"`
	Increment int64  `json:"increment"`
	Min       int64  `json:"min"`
	Max       int64  `json:"max"`
	Cycle     bool   `json:"cycle,omitempty"`
}

// Restart gives a copy of a definition a new counter.
func (q *Sequence) Restart(first int64) { q.Counter.ID, q.Counter.First = rand.Text(), first }

// QualifiedName returns "namespace.name".
func (q *Sequence) QualifiedName() string { return q.Namespace + "." + q.Name }

// Object returns the object that grants on q refer to. Like a view, it is identified by name.
func (q *Sequence) Object() rights.Object { return rights.Object{Schema: q.Namespace, View: q.Name} }

// sequences holds the sequences of a catalog.
type sequences struct{ byName, byID cow.Map[string, *Sequence] }

func (s *sequences) put(q *Sequence) {
	s.byName.Set(nameKey(q.Namespace, q.Name), q)
	s.byID.Set(q.ID, q)
}

func sequenceTables() []*Table {
	text := expr.Type{Kind: expr.Text}
	return []*Table{
		systemTable(SystemSequences, "sequences", 2, col("namespace", text), col("name", text), col("definition", expr.Type{Kind: expr.JSON})),
		systemTable(SystemSequenceCounters, "sequence_counters", 1, col("id", text), col("reserved", expr.Type{Kind: expr.BigInt}),
			col("is_called", expr.Type{Kind: expr.Bool}), col("updated", expr.Type{Kind: expr.TimestampTZ})),
	}
}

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

// HasName reports whether a table, view or sequence has a name.
func (c *Catalog) HasName(namespace, name string) bool {
	return c.tables.named(namespace, name) != nil || c.StoredView(namespace, name) != nil || c.Sequence(namespace, name) != nil
}

// Privileges names the privileges of a grant as GRANT does.
func (c *Catalog) Privileges(g *rights.Grant) string {
	if g.Table == rights.FutureSequences || g.Table == 0 && c.Sequence(g.Schema, g.View) != nil {
		return sequencePrivileges(g.Access)
	}
	return g.Access.String()
}

// sequencePrivileges names privileges on a sequence, whose USAGE is stored as Insert.
func sequencePrivileges(a identity.Access) string {
	return strings.Replace(a.String(), "INSERT", "USAGE", 1)
}

// SequenceFor returns a sequence on which the caller has one of the privileges in a.
func (c *Catalog) SequenceFor(caller identity.Caller, a identity.Access, namespace, name string) (*Sequence, error) {
	q := c.Sequence(namespace, name)
	switch {
	case q != nil && c.allowsSequence(&caller, a, q):
		return q, nil
	case q == nil && c.SeesSchema(caller, namespace):
		return nil, problem.New(problem.UnknownTable, "sequence %s.%s does not exist", namespace, name)
	}
	return nil, problem.New(problem.Forbidden, "permission denied for sequence %s.%s", namespace, name).
		WithHint("it does not exist, or %s needs one of these privileges on it: %s", caller.Describe(), sequencePrivileges(a)).Because(ErrDenied)
}

// allowsSequence reports whether a caller has one of the privileges in a. UPDATE on a whole schema
// does not count, because every writer of rows could then make a sequence repeat.
func (c *Catalog) allowsSequence(caller *identity.Caller, a identity.Access, q *Sequence) bool {
	has := c.rights.OnObject(caller, q.Object())
	if q.Table != 0 {
		onTable := c.rights.On(caller, q.Namespace, q.Table)
		if has |= onTable & identity.Insert; onTable&identity.Own != 0 {
			has |= onTable
		}
	}
	if has&a != identity.Update || has&identity.Own != 0 {
		return has&a != 0
	}
	return slices.ContainsFunc(c.rights.GrantsOn(q.Object()), func(g *rights.Grant) bool {
		return g.Access&(identity.Update|identity.Own) != 0 && c.rights.IsMember(caller, g.Role)
	})
}

// applySequence stores the sequence in a change of system.sequences, or drops it.
func (c *Catalog) applySequence(change *row.Change) error {
	key, err := row.DecodeKey(c.TableByID(SystemSequences).Schema(), change.Key)
	if err != nil {
		return err
	}
	named := c.Sequence(key[0].Str(), key[1].Str())
	if change.New == nil {
		return c.removeSequence(named)
	}
	q, err := c.decodeSequence(change.New)
	if err != nil || q.Namespace != key[0].Str() || q.Name != key[1].Str() || q.Counter.Increment == 0 {
		return invalid("a definition that does not decode").Because(err)
	}
	if old := c.SequenceByID(q.ID); old == nil && q.Revision != 1 || old != nil && q.Revision != old.Revision+1 {
		return concurrentChange("sequence %s was changed at the same time", q.QualifiedName())
	}
	if c.HasName(q.Namespace, q.Name) && (named == nil || named.ID != q.ID) {
		return problem.New(problem.DuplicateTable, "%s already exists", q.QualifiedName())
	}
	if q.Namespace == SystemNamespace || q.Namespace == TopicNamespace {
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", q.Namespace)
	}
	c.sequences.put(q)
	return cmp.Or(c.CheckNamespace(q.Namespace), checkName("sequence", q.Name))
}

// removeSequence removes the name of q, and q itself unless it has been renamed.
func (c *Catalog) removeSequence(q *Sequence) error {
	if q == nil {
		return nil
	}
	c.sequences.byName.Delete(nameKey(q.Namespace, q.Name))
	if c.SequenceByID(q.ID) == q {
		c.sequences.byID.Delete(q.ID)
		if users := c.usersOf(q); len(users) > 0 {
			return problem.New(problem.DependentObjects, "a default of %s uses sequence %s", users[0].QualifiedName(), q.QualifiedName()).
				WithHint("drop the default first, or use CASCADE")
		}
	}
	return c.checkNoGrants(q.Object())
}

// usersOf returns the tables with a default that uses q.
func (c *Catalog) usersOf(q *Sequence) []*Table {
	return slices.DeleteFunc(c.AllTables(), func(t *Table) bool {
		return !slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Sequence() == q.ID })
	})
}

// SequenceChangedBy returns the sequence of c that m alters or drops, or nil. If m restarts it, it
// also returns the tables with a default that uses it.
func (c *Catalog) SequenceChangedBy(m *mutation.Mutation) (*Sequence, []*Table) {
	if m.Partition.Table != SystemSequences || !ChangesDefinition(m) {
		return nil, nil
	}
	name, err := row.DecodeKey(c.TableByID(SystemSequences).Schema(), m.Key)
	if err != nil {
		return nil, nil
	}
	q := c.Sequence(name[0].Str(), name[1].Str())
	if q != nil && m.Op == mutation.Upsert {
		if next, err := c.decodeSequence(m.Row); err == nil && next.Counter.ID != q.Counter.ID {
			return q, c.usersOf(q)
		}
	}
	return q, nil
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

func (c *Catalog) decodeSequence(raw []byte) (*Sequence, error) {
	r, err := c.TableByID(SystemSequences).DecodeRow(raw)
	if err != nil {
		return nil, err
	}
	q := new(Sequence)
	return q, json.Unmarshal([]byte(r.Column(2).Str()), q)
}

// checkNoSequence rejects the name of a table or view if a sequence has it.
func (c *Catalog) checkNoSequence(namespace, name string) error {
	if c.Sequence(namespace, name) != nil {
		return problem.New(problem.DuplicateTable, "%s.%s is a sequence", namespace, name)
	}
	return nil
}

// checkSequencesOf verifies that the sequences of t's defaults exist, and that none has t's name.
func (c *Catalog) checkSequencesOf(t *Table) error {
	for _, column := range t.Schema().Columns {
		if id := column.Sequence(); id != "" && c.SequenceByID(id) == nil {
			return concurrentChange("the sequence of column %q was dropped at the same time", column.Name)
		}
	}
	return c.checkNoSequence(t.Namespace, t.Name)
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
