package trigger

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/write/scratch"
)

// changes are those of one operation on one table. A statement and its cascades share them, and so fire
// each statement trigger once, until a trigger has seen them as a transition table.
type changes struct {
	*target
	op    triggerdef.Events
	place int // in Statement.changes

	old, next *scratch.Rows    // nil unless a trigger reads them
	ofUser    map[string][]int // the indexes of each user's rows in old and next
	users     []string         // the keys of ofUser, in the order of their first rows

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
	if slices.ContainsFunc(t.actions, func(a *action) bool { return a.Events == op && a.splitsByUser() }) {
		c.ofUser = map[string][]int{}
	}
	s.changes = append(s.changes, c)
	return c
}

func (c *changes) add(o *occasion) (err error) {
	if c.ofUser != nil {
		user := strings.Clone(c.ownerOf(o).Str())
		if c.ofUser[user] == nil {
			c.users = append(c.users, user)
		}
		c.ofUser[user] = append(c.ofUser[user], cmp.Or(c.old, c.next).Len())
	}
	if c.old != nil {
		err = c.old.Add(c.transitionRow(o.old))
	}
	if c.next != nil && err == nil {
		err = c.next.Add(c.transitionRow(o.next))
	}
	return err
}

// transitionRow returns the values of a row in a transition table. The last one of a user table is _user.
func (t *target) transitionRow(values []datum.Value) []datum.Value {
	if t.table.Kind == catalog.User {
		return append(t.fields(values), values[0])
	}
	return t.fields(values)
}

// splitsByUser reports whether a has transition tables, and these have the rows of one user at a time.
func (a *action) splitsByUser() bool {
	return a.callerRows && a.table.Kind == catalog.User && (a.OldTable != "" || a.NewTable != "")
}

// fire calls an AFTER trigger with its transition tables. A statement trigger that splits them by user
// fires once for each user.
func (c *changes) fire(ctx context.Context, writer *call.Call, a *action, e *event) error {
	o, err := a.occasionOf(e)
	if err != nil {
		return err
	}
	if a.EachRow || !a.splitsByUser() || c.users == nil {
		_, err = a.fire(ctx, writer, &o, c.relations(a, &o))
		return err
	}
	for i := 0; err == nil && i < len(c.users); i++ {
		o.user = datum.TextOf(c.users[i])
		_, err = a.fire(ctx, writer, &o, c.relations(a, &o))
	}
	return err
}

// relations returns the transition tables of a trigger that is about to fire.
func (c *changes) relations(a *action, o *occasion) (all []call.Relation) {
	add := func(name string, rows *scratch.Rows) {
		r := call.Relation{Name: name, Columns: c.rowType.Fields, Rows: rows}
		if a.splitsByUser() {
			r.Columns = append(slices.Clip(r.Columns), ownerColumn)
			if user := c.ownerOf(o); !user.IsNull() {
				r.Rows = rows.Subset(c.ofUser[user.Str()])
			}
		}
		all, c.seen = append(all, r), true
	}
	if a.OldTable != "" {
		add(a.OldTable, c.old)
	}
	if a.NewTable != "" {
		add(a.NewTable, c.next)
	}
	return all
}

func (c *changes) close() {
	for _, rows := range [...]*scratch.Rows{c.old, c.next} {
		if rows != nil {
			rows.Close()
		}
	}
}
