package call

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write/scratch"
)

// Relation is a set of rows that a statement can name like a table, such as a transition table.
type Relation struct {
	Name    string
	Columns []pgvalue.Column
	Rows    *scratch.Rows
}

// Whole is what the parts of a statement share, if it has callbacks or writes in WITH.
type Whole struct {
	// Writes tells that the statement has several writes. Their foreign keys and AFTER triggers wait
	// for its end.
	Writes bool
	// Hold is the constraint.End.Hold of those writes, or 0 if no foreign key is waiting.
	Hold int
	// Repeated tells that a write has searched for its rows again after a conflict.
	Repeated bool
	// InDuckDB tells that its queries with callbacks must not begin in the row executor.
	InDuckDB bool

	after []func() error
}

// Waits reports whether a write is followed by other parts of its statement. w may be nil.
func (w *Whole) Waits() bool { return w != nil && w.Writes }

// After calls f at the end of the statement, which is now unless Waits holds.
func (w *Whole) After(f func() error) error {
	if !w.Waits() {
		return f()
	}
	w.after = append(w.after, f)
	return nil
}

// End calls the functions that After has kept.
func (w *Whole) End() error {
	w.Writes = false
	for _, f := range w.after {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

// Visible returns the part of a transaction's changes that the statement reads.
func (c *Call) Visible(all *access.Pending) *access.Pending { return cmp.Or(c.Frozen, all) }
