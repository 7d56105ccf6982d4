package predicate

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// MaxKeys bounds how many keys, or beginnings of keys, a condition may name for the rows to be
// addressed rather than searched.
const MaxKeys = 1000

// Rows describes the rows of a table that a condition leaves. A row outside of them does not fulfil
// the condition. A row among them may fulfil it, so the condition is still evaluated.
type Rows struct {
	Table   *materializer.Table
	schema  *materializer.Schema
	columns []Column // those that the condition says something about
	beyond  bool
	user    string
}

// User returns the user whose rows of a user table are left, "" if those of all are.
func (r *Rows) User() string { return r.user }

// Of returns the rows that where leaves of t. A nil where leaves all rows; its parameters are
// bound. A conjunct that expr does not know leaves all rows too, and so does day = '1/2/24', which
// DuckDB refuses when it looks at a row. If user is not empty, only that user's rows of a user table
// are left.
func Of(t *materializer.Table, where expr.Node, user string) *Rows {
	var known expr.Filter
	conjuncts, fields, budget := expr.Conjuncts(where), t.Schema().Fields(), expr.DefaultBudget()
	for _, n := range conjuncts {
		if p, err := budget.CompileFilter(n, fields); err == nil && p.Misread() == nil {
			known = append(known, p)
		}
	}
	r := Filtered(t, known, user)
	r.beyond = r.beyond || len(known) < len(conjuncts)
	return r
}

// Filtered is Of for a WHERE clause that was compiled with the columns of t.
func Filtered(t *materializer.Table, where expr.Filter, user string) *Rows {
	r := &Rows{Table: t, schema: t.Schema()}
	if t.Kind == materializer.User && user != "" {
		r.user = user
		r.column(r.schema.Key[0]).keep([]expr.Value{expr.TextOf(user)})
	}
	for _, p := range where {
		l := p.Limit()
		whole := l != nil && r.column(l.Column).take(l)
		r.beyond = r.beyond || !whole || !slices.Contains(r.schema.Key, l.Column)
	}
	return r
}

// Column returns what the condition leaves of the column at a place in the schema. It returns nil
// if the condition says nothing about the column.
func (r *Rows) Column(place int) *Column {
	for i := range r.columns {
		if r.columns[i].Place == place {
			return &r.columns[i]
		}
	}
	return nil
}

// Columns returns the columns that the condition says something about.
func (r *Rows) Columns() []Column { return r.columns }

// Keys returns the keys that the rows can have, each with one value for each column of the key. ok
// is false if the condition does not fix every column of the key, or if there are more than
// MaxKeys.
func (r *Rows) Keys() (keys [][]expr.Value, ok bool) {
	if r.Table.Kind == materializer.Stream || len(r.schema.Key) == 0 {
		return nil, false
	}
	keys = [][]expr.Value{nil}
	for _, place := range r.schema.Key {
		c := r.Column(place)
		if c == nil || !c.Listed || len(keys)*len(c.Values) > MaxKeys || r.isFloat(place) {
			return nil, false
		}
		var next [][]expr.Value
		for _, k := range keys {
			for _, v := range c.Values {
				next = append(next, append(slices.Clip(k), v))
			}
		}
		keys = next
	}
	return keys, true
}

// SaysMore reports whether a row that has one of the keys may still fail the condition.
func (r *Rows) SaysMore() bool { return r.beyond }

// Partitions returns the partitions that can hold the rows.
func (r *Rows) Partitions() []log.PartitionID {
	columns := make([][]expr.Value, len(r.schema.Key))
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
	return k == expr.Real || k == expr.Double
}

// column returns the entry of a column, which it makes if there is none. The next call may move it.
func (r *Rows) column(place int) *Column {
	if c := r.Column(place); c != nil {
		return c
	}
	r.columns = append(r.columns, Column{Place: place, Type: r.schema.Columns[place].Type})
	return &r.columns[len(r.columns)-1]
}
