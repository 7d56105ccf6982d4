package policy

import (
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Bound is what the policies of a table leave to one caller. It is immutable.
type Bound struct {
	// A row exists for the caller if Using is true for it, and may be written if Check is true for
	// the new row. Both are set if Limited is, and else nil. Neither can fail: where a policy cannot
	// be evaluated, as for a text that is no number, it does not hold. An error would tell what is in
	// the row. They may contain an expr.Probe, which fails if it cannot read its table.
	Using, Check expr.Node
	// Limited reports whether the caller is subject to policies.
	Limited bool
	// Sets are the values that were read from other tables. When one changes, Using and Check may
	// be others: call For again.
	Sets []Set
	// Voided reports that a policy grants nothing because of a marked table, which Sets may lack.
	Voided bool

	table        *catalog.Table
	using, check expr.Filter // compiled for the table's newest schema
	values       int         // in Using and Check, from Sets
	version      uint64      // of the catalog
	paths        *boundPaths
	needsValues  bool // see errNeedsValues

	timing
	moving expr.Node // Using with its calls of the clock, and without its protection from errors; see Lookahead
}

// Set is what the subquery of a policy has read: the values that Columns have in the rows of Table
// which fulfil Where. All of them are over a row of Table.
type Set struct {
	Table   *catalog.Table
	Columns []expr.Node // empty: it was only asked whether there is such a row
	Where   expr.Node   // nil: all rows

	ends []log.Offset // of the table's partitions when it was read
	read *subquery    // with what it has found

	changes int // how many mutations of Table the transaction had made then
}

// Shows reports whether a row of the table exists for the caller. row has the newest schema.
func (b *Bound) Shows(row datum.Row) (bool, error) { return holds(b.using, row) }

// Evaluate is like Shows, but also fails if the policies exceed their budget on the row.
func (b *Bound) Evaluate(row datum.Row) (bool, error) { return b.using.Match(row) }

// Admits reports whether the caller may write a row. row has the newest schema.
func (b *Bound) Admits(row datum.Row) (bool, error) { return holds(b.check, row) }

// CheckNames returns an error if a name in Using means another column in t, an earlier definition of the
// table. That happens if columns exchange their names between the planning of a query and For.
func (b *Bound) CheckNames(t *catalog.Table) error {
	if !b.Limited || t.Schema().Version == b.table.Schema().Version {
		return nil
	}
	differs := func(n expr.Node) bool {
		c, _ := n.(expr.Column)
		was, existed := t.Schema().Column(c.Name)
		now, exists := b.table.Schema().Column(c.Name)
		return existed && exists && t.Schema().Columns[was].ID != b.table.Schema().Columns[now].ID
	}
	if contains(b.Using, differs) {
		return problem.New(problem.Serialization, "columns of %s were renamed while the query began", t.QualifiedName()).WithHint("try again")
	}
	return nil
}

// Filter returns the compiled Using, which tells where the rows can be.
func (b *Bound) Filter() expr.Filter { return b.using }

// holds fails only if a lookup does. Any other error could quote the row, and hides it.
func holds(f expr.Filter, row datum.Row) (bool, error) {
	ok, err := f.Match(row)
	if _, unread := errors.AsType[builtin.ProbeError](err); unread {
		return false, err
	}
	return ok, nil
}
