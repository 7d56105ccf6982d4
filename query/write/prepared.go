package write

import (
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write/compiled"
	"kalamlog.dev/kalam/query/write/privilege"
	"kalamlog.dev/kalam/query/write/quotient"
	"kalamlog.dev/kalam/query/write/returning"
)

// Prepared is a read.Statement that also keeps what an INSERT, UPDATE, DELETE or MERGE has resolved and compiled.
// Privileges and policies are not part of it. It is safe for concurrent use.
type Prepared struct {
	*read.Statement
	// Typed is set for a write whose parameters have the types of PostgreSQL's dialect. No other keeps anything.
	Typed bool

	last    atomic.Pointer[resolved]
	locking atomic.Pointer[Locking]
}

// Prepare returns a statement that is not Typed.
func Prepare(piece parse.Piece) *Prepared { return &Prepared{Statement: read.NewStatement(piece)} }

// maxKeptValues is the size of the largest VALUES whose programs are kept.
const maxKeptValues = 256

// resolved is what a write knows for one version of the catalog. In the zero value, nothing is kept.
type resolved struct {
	catalog   uint64
	namespace string
	table     *catalog.Table

	sets      []assignment
	setsKey   bool
	where     *compiled.Condition   // of ON CONFLICT in an INSERT
	values    []compiled.Expression // row by row
	returning []compiled.Expression // of the columns, with * expanded

	// The first execution that needs one of these sets it.
	insertion atomic.Pointer[insertion]
	source    atomic.Pointer[composed] // the query of an INSERT
	finding   atomic.Pointer[finding]
	merging   atomic.Pointer[merging]
	search    read.KeptSearch // of where
}

// assignment is an item of SET.
type assignment struct {
	column string
	place  int // of the column, or -1
	compiled.Expression
}

// insertion has the columns and the conflict target of an INSERT.
type insertion struct {
	places   []int // indexes of the columns that the rows have values for
	target   *parse.Key
	arbiter  constraint.Arbiter
	checks   []atomic.Pointer[expr.Program] // see checkProposed
	sets     []parse.Set                    // of DO UPDATE, without those that keep the key
	assigned []assignment                   // of sets; may be nil
}

// finding is the query of a search, with the meaning of its columns.
type finding struct {
	composed  *composed
	assigns   int      // the number of items of SET, of which setsKey may have removed some
	whole     bool     // it returns the columns that a mover needs
	computed  []int    // columns whose values the query computes, in the order of the query
	others    []string // columns of other tables that RETURNING uses
	numbered  bool     // the last column of the query is parse.ReturningOrder
	quotients quotient.Columns
}

// unresolved is the resolved of all statements that keep nothing.
var unresolved resolved

// findTable is call.Call.Writable for the table of st. It also sets s.kept.
func (s *statement) findTable(cat *catalog.Catalog, name parse.TableName, st parse.Statement) (*catalog.Table, *authorize.ColumnRights, error) {
	if s.prepared == nil || !s.prepared.Typed || cat.IsPrivate() {
		return s.Writable(cat, name, privilege.Needs(st))
	}
	if r := s.prepared.last.Load(); r != nil && r.catalog == cat.Version() && r.namespace == s.Namespace && cat.TableByID(r.table.ID) == r.table {
		may, err := s.MayWrite(cat, r.table, name, privilege.Needs(st))
		s.kept = r
		return r.table, may, err
	}
	t, may, err := s.Writable(cat, name, privilege.Needs(st))
	if err == nil {
		s.kept = newResolved(t, st)
		s.kept.catalog, s.kept.namespace = cat.Version(), s.Namespace
		s.prepared.last.Store(s.kept)
	}
	return t, may, err
}

func newResolved(t *catalog.Table, st parse.Statement) *resolved {
	r := &resolved{table: t}
	var items []parse.SelectItem
	switch st := st.(type) {
	case parse.Insert:
		r.where, items = compiled.NewCondition(st.UpdateWhere), st.Returning
		if len(st.Rows) > 0 && len(st.Rows)*len(st.Rows[0]) <= maxKeptValues {
			r.values = make([]compiled.Expression, len(st.Rows)*len(st.Rows[0]))
		}
	case parse.Update:
		r.where, items, r.sets = compiled.NewCondition(st.Where), st.Returning, assignments(t, st.Set)
		for i := range r.sets {
			r.setsKey = r.setsKey || t.Schema().IsKey(r.sets[i].place)
		}
	case parse.Delete:
		r.where, items = compiled.NewCondition(st.Where), st.Returning
	}
	r.returning = make([]compiled.Expression, returning.Width(t, items))
	return r
}

// keeps reports whether later executions will use what is stored in r.
func (r *resolved) keeps() bool { return r.table != nil }

func assignments(t *catalog.Table, sets []parse.Set) []assignment {
	all := make([]assignment, len(sets))
	for i, set := range sets {
		place, ok := t.Schema().Column(set.Column)
		if all[i].column, all[i].place = set.Column, place; !ok {
			all[i].place = -1
		}
	}
	return all
}

// assignmentOf returns the assignment for the item of SET with an index, or nil. setsKey may have removed
// earlier items.
func assignmentOf(all []assignment, index int, set parse.Set) *assignment {
	for i := index; i < len(all); i++ {
		if all[i].column == set.Column {
			return &all[i]
		}
	}
	return nil
}

// element returns nil if all is too short.
func element[T any](all []T, i int) *T {
	if i >= len(all) {
		return nil
	}
	return &all[i]
}
