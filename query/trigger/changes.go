package trigger

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/spool"
)

// changes are those of one operation on one table. A statement and its cascades share them, and so fire
// each statement trigger once, until a trigger has seen them as a transition table.
type changes struct {
	*target
	op    triggerdef.Events
	place int // in Statement.changes

	old, next *spool.Rows // nil unless a trigger reads them

	begun bool // the BEFORE STATEMENT triggers have fired
	ends  int  // how often the AFTER STATEMENT triggers were queued
	seen  bool
}

func (s *Statement) changesOf(t *target, op triggerdef.Events) *changes {
	for _, c := range slices.Backward(s.changes) {
		if c.target == t && c.op == op {
			if c.seen {
				break
			}
			return c
		}
	}
	c := &changes{target: t, op: op, place: len(s.changes)}
	for _, a := range t.actions {
		if a.Events == op && a.OldTable != "" && c.old == nil {
			c.old = s.state.Disk.NewRows()
		}
		if a.Events == op && a.NewTable != "" && c.next == nil {
			c.next = s.state.Disk.NewRows()
		}
	}
	s.changes = append(s.changes, c)
	return c
}

func (c *changes) add(o *occasion) (err error) {
	if c.old != nil {
		err = c.old.Add(c.transitionRow(o.old))
	}
	if c.next != nil && err == nil {
		err = c.next.Add(c.transitionRow(o.next))
	}
	return err
}

// transitionColumns returns the columns of a transition table. The last one of a user table is hidden.
func (t *target) transitionColumns() []pgvalue.Column {
	if t.table.Kind == catalog.User {
		return append(slices.Clip(t.rowType.Fields), ownerColumn)
	}
	return t.rowType.Fields
}

// transitionRow returns the values of a row for transitionColumns.
func (t *target) transitionRow(values []datum.Value) []datum.Value {
	if t.table.Kind == catalog.User {
		return append(t.fields(values), values[0])
	}
	return t.fields(values)
}

// relations returns the transition tables of a trigger that is about to fire.
func (c *changes) relations(a *action) (all []call.Relation) {
	if a.OldTable != "" {
		all = append(all, call.Relation{Name: a.OldTable, Columns: c.transitionColumns(), Rows: c.old})
	}
	if a.NewTable != "" {
		all = append(all, call.Relation{Name: a.NewTable, Columns: c.transitionColumns(), Rows: c.next})
	}
	c.seen = c.seen || all != nil
	return all
}

func (c *changes) close() {
	for _, rows := range [...]*spool.Rows{c.old, c.next} {
		if rows != nil {
			rows.Close()
		}
	}
}
