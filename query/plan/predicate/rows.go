package predicate

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// MaxKeys is the maximum number of keys that a write or a policy handles one by one.
const MaxKeys = 1000

// MaxLookups is the maximum number of keys or key prefixes that a reader looks up. If a condition lists
// more, the rows are scanned.
const MaxLookups = 10_000

// Rows describes the candidate rows of a table for a condition. No other row satisfies the
// condition. A candidate does not necessarily satisfy it, so the condition must still be evaluated.
type Rows struct {
	Table   *catalog.Table
	schema  *row.Schema
	columns []Column // the columns that the condition constrains
	recheck bool
	user    string

	extension Extension
}

// User returns the user to whom the rows of a user table are restricted, or "" for all users.
func (r *Rows) User() string { return r.user }

// Of returns the candidate rows of t for where, whose parameters must be bound. A nil where selects
// all rows. A conjunct that expr cannot compile excludes no rows. Neither does one such as day =
// '1/2/24', which DuckDB rejects when it evaluates a row. If user is not empty, a user table is
// restricted to that user's rows.
func Of(t *catalog.Table, where expr.Node, user string) *Rows {
	var known expr.Filter
	conjuncts, fields, budget := expr.Conjuncts(where), t.Schema().Fields(), meter.DefaultBudget()
	for _, n := range conjuncts {
		if p, err := expr.CompileFilterWithin(budget, n, fields); err == nil && p.Misread() == nil {
			known = append(known, p)
		}
	}
	r := Filtered(t, known, user)
	r.recheck = r.recheck || len(known) < len(conjuncts)
	return r
}

// Filtered is like Of, for a WHERE clause that was compiled with the columns of t.
func Filtered(t *catalog.Table, where expr.Filter, user string) *Rows {
	return Limited(t, Limits(where), user)
}

// Limits returns the limit of each conjunct of a WHERE clause, or nil for one that has none.
func Limits(where expr.Filter) []*operand.Limit {
	limits := make([]*operand.Limit, len(where))
	for i, p := range where {
		limits[i] = p.Limit()
	}
	return limits
}

// Limited is like Filtered, for the Limits of the clause.
func Limited(t *catalog.Table, limits []*operand.Limit, user string) *Rows {
	r := &Rows{Table: t, schema: t.Schema()}
	if t.Kind == catalog.User && user != "" {
		r.user = user
		r.column(r.schema.Key[0]).keep([]datum.Value{datum.TextOf(user)})
	}
	for _, l := range limits {
		whole := l != nil && r.column(l.Column).take(l)
		r.recheck = r.recheck || !whole || !slices.Contains(r.schema.Key, l.Column)
	}
	return r
}

// Narrow applies the limit of a further condition to a column.
func (r *Rows) Narrow(place int, l *operand.Limit) {
	r.column(place).take(l)
	r.recheck = true
}

// NarrowToNull applies IS NULL to a column. Its list of values may then be NULL alone, which only
// package access understands.
func (r *Rows) NarrowToNull(place int) {
	switch {
	case r.Field(place).NotNull:
		r.column(place).keep(nil)
	case !slices.Contains(r.schema.Key, place):
		r.column(place).keep([]datum.Value{{}})
	}
	r.recheck = true
}

// AssumeValues restricts a column to one or two unknown values, and AssumeRange to an unknown range.
// The rows then serve only to choose a path, and cannot be narrowed further.
func (r *Rows) AssumeValues(place, n int) {
	if c := r.column(place); c.canList() && (!c.Listed || len(c.Values) > n) {
		c.Listed, c.Values = true, []datum.Value{datum.BoolOf(false), datum.BoolOf(true)}[:n]
	}
}

// AssumeRange is like AssumeValues.
func (r *Rows) AssumeRange(place int) { r.column(place).Ranged = true }

// Column returns the constraints on the column at an index in the schema, or nil if the condition
// does not constrain it.
func (r *Rows) Column(place int) *Column {
	for i := range r.columns {
		if r.columns[i].Place == place {
			return &r.columns[i]
		}
	}
	return nil
}

// Columns returns the columns that the condition constrains.
func (r *Rows) Columns() []Column { return r.columns }

// Keys returns the keys that the rows can have, each with one value per key column. ok is false if
// the condition does not fix every key column, or if there are more than MaxKeys keys.
func (r *Rows) Keys() (keys [][]datum.Value, ok bool) { return r.KeysUpTo(MaxKeys) }

// KeysUpTo is like Keys, with another maximum.
func (r *Rows) KeysUpTo(most int) (keys [][]datum.Value, ok bool) {
	if r.Table.Kind == catalog.Stream || len(r.schema.Key) == 0 {
		return nil, false
	}
	keys = [][]datum.Value{nil}
	for _, place := range r.schema.Key {
		c := r.Column(place)
		if c == nil || !c.Listed || len(keys)*len(c.Values) > most || r.isFloat(place) {
			return nil, false
		}
		var next [][]datum.Value
		for _, k := range keys {
			for _, v := range c.Values {
				next = append(next, append(slices.Clip(k), v))
			}
		}
		keys = next
	}
	return keys, true
}

// NeedsRecheck reports whether a row that has one of the keys may still fail the condition.
func (r *Rows) NeedsRecheck() bool { return r.recheck }

// Partitions returns the partitions that can contain the rows.
func (r *Rows) Partitions() []log.PartitionID {
	columns := make([][]datum.Value, len(r.schema.Key))
	for i, place := range r.schema.Key {
		if c := r.Column(place); c != nil && c.Listed {
			columns[i] = c.Values
		}
	}
	return r.Table.PartitionsOf(columns, MaxKeys)
}

// isFloat reports whether several values of a column may compare equal.
func (r *Rows) isFloat(place int) bool {
	k := r.schema.Columns[place].Type.Kind
	return k == datum.Real || k == datum.Double
}

// column returns the entry of a column, creating it if necessary. The next call may invalidate the
// pointer.
func (r *Rows) column(place int) *Column {
	if c := r.Column(place); c != nil {
		return c
	}
	r.columns = append(r.columns, Column{Place: place, Type: r.Field(place).Type})
	return &r.columns[len(r.columns)-1]
}
