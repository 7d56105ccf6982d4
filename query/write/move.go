package write

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// mover makes the mutations of an UPDATE that sets columns of the key. A row whose key changes is
// removed and inserted again, in the same entry of the log. That needs the values of all columns,
// so the query returns them.
type mover struct {
	*statement
	drafter *drafting.Drafter
	table   *catalog.Table
	schema  *row.Schema
	given   map[int]func() (datum.Value, error) // values that use no columns; nil for the default
	row     []datum.Value
	set     []bool
	left    []mutation.Mutation // remove the rows from their old keys

	targets map[mutation.Address]mutation.Address // the new address of each row in left
}

func newMover(s *statement, t *catalog.Table) *mover {
	n := len(t.Schema().Columns)
	drafter := s.newDrafter(t)
	drafter.KeepPadding() // so that an update can remove it
	return &mover{
		statement: s, drafter: drafter, table: t, schema: t.Schema(),
		given: map[int]func() (datum.Value, error){}, row: make([]datum.Value, n), set: make([]bool, n),
		targets: map[mutation.Address]mutation.Address{},
	}
}

// gives reports whether m evaluates the assignment to the column at place.
func (m *mover) gives(place int) bool {
	if m == nil {
		return false
	}
	_, ok := m.given[place]
	return ok
}

// assign decides whether m or the query evaluates an assignment to the column at place. It returns
// computed, with place added if the query does.
func (m *mover) assign(computed []int, place int, set parse.Set, kept *assignment) []int {
	if !set.Beyond && set.Place == 0 && len(expr.ColumnsIn(set.Value)) == 0 {
		if set.Value == nil {
			m.given[place] = nil
			return computed
		}
		value := m.constantFor(m.table, place, set.Value, kept)
		if _, err := value(); !needsQuery(err) {
			m.given[place] = value
			return computed
		}
	}
	return append(computed, place)
}

// unchanged returns the columns that the UPDATE does not change and that are not part of the key. The
// query returns their values too, if rows may get other keys.
func (s *searcher) unchanged() []int {
	if s.mover == nil {
		return nil
	}
	var kept []int
	for place := range s.mover.schema.Columns {
		if !s.mover.gives(place) && !slices.Contains(s.computed, place) && !slices.Contains(s.mover.schema.Key, place) {
			kept = append(kept, place)
		}
	}
	return kept
}

// moved returns the mutation that writes the changed row. old is the mutation that removes the row
// from its old key, if the row still has the version that was read.
func (s *searcher) moved(old mutation.Mutation, key, values []datum.Value) (mutation.Mutation, error) {
	m := s.mover
	for i := range m.set {
		m.set[i] = true
	}
	for i, place := range m.schema.Key {
		m.row[place] = key[i]
	}
	for i, place := range s.unchanged() {
		m.row[place] = values[len(s.computed)+i]
	}
	var err error
	for i, place := range s.computed {
		if m.row[place], err = s.computedValue(m.schema.Columns[place], values[i]); err != nil {
			return old, err
		}
	}
	for place, value := range m.given {
		if m.set[place] = value != nil; value == nil {
			continue
		}
		if m.row[place], err = value(); err != nil {
			return old, s.Locate(err)
		}
	}
	if err := s.checkOwner(s.table, m.row[m.schema.Key[0]]); err != nil {
		return old, err
	}
	next, err := m.draft(old)
	if err != nil {
		err = rejection.RedactDraft(s.Catalog(s.Materializer), s.Caller, s.table, err)
	}
	return next, err
}

// draft returns the mutation that writes the row. If the row gets another key it adds old to left.
func (m *mover) draft(old mutation.Mutation) (mutation.Mutation, error) {
	next, _, err := m.drafter.Put(mutation.Insert, m.row, m.set)
	if err != nil {
		return next, err
	}
	old.Moved, next.Moved = true, true
	if next.Partition == old.Partition && slices.Equal(next.Key, old.Key) {
		next.Op, next.Version, next.Miss = mutation.Upsert, old.Version, old.Miss
		return next, nil
	}
	m.left, m.targets[old.Address()] = append(m.left, old), next.Address()
	return next, nil
}

// leaving returns the removals, sorted by partition and key like the state.
func (m *mover) leaving() []mutation.Mutation {
	slices.SortFunc(m.left, compareKeys)
	return m.left
}

// compareKeys orders mutations by partition and key, as the state orders rows.
func compareKeys(a, b mutation.Mutation) int {
	return cmp.Or(cmp.Compare(a.Partition.ID, b.Partition.ID), slices.Compare(a.Key, b.Key))
}

// setsKey reports whether an UPDATE may change the keys of rows of t. Many clients set every column
// that they have read, including those of the key, to the values that the condition requires. Such
// assignments change nothing, and setsKey removes them from st.
func (s *statement) setsKey(t *catalog.Table, st *parse.Update) bool {
	schema := t.Schema()
	isKey := func(set parse.Set) bool {
		place, ok := schema.Column(set.Column)
		return ok && slices.Contains(schema.Key, place)
	}
	if !slices.ContainsFunc(st.Set, isKey) {
		return false
	}
	if st.Search.Beyond {
		return true
	}
	var fixed *predicate.Rows
	if f, ok := s.keptFilter(t, s.kept.where, false); ok {
		fixed = predicate.Limited(t, f.Limits, "")
	} else if where, err := s.Fix(st.Where); err == nil {
		s.Compilations.Add(1)
		fixed = predicate.Of(t, where, "")
	} else {
		return true
	}
	sets := slices.DeleteFunc(slices.Clone(st.Set), func(set parse.Set) bool {
		if !isKey(set) || set.Value == nil || len(expr.ColumnsIn(set.Value)) > 0 {
			return false
		}
		place, _ := schema.Column(set.Column)
		left := fixed.Column(place)
		if schema.Columns[place].Identity() == row.Always || left == nil || !left.Listed || len(left.Values) != 1 {
			return false
		}
		v, err := s.constantFor(t, place, set.Value, assignmentOf(s.kept.sets, 0, set))()
		if err == nil {
			v, err = datum.CastForColumn(v, schema.Columns[place].Type)
		}
		return err == nil && datum.Compare(v, left.Values[0]) == 0
	})
	if len(sets) == 0 || slices.ContainsFunc(sets, isKey) {
		return true
	}
	st.Set = sets
	return false
}
