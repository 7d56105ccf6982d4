package plpgsql

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/routine/cursor"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

func (a *Activation) open(x *syntax.Open) {
	if x.Args != nil {
		r := must(a.Host.Query(a.ctx, a.static(x.Args, 1)))
		for i, t := range x.Cursor.Cursor.Args {
			a.assign(t, fieldOf(new(rowOf(r.Columns, r.First)), i))
		}
	}
	name := &a.slots[x.Cursor.Slot]
	if name.IsNull() {
		a.assign(syntax.Target{Variable: x.Cursor}, Value{Type: x.Cursor.Type, Datum: datum.TextOf(a.Host.Cursors().NewName())})
	}
	r := a.rows(x.Source)
	check(a.Host.Cursors().Add(name.Datum.Str(), &cursor.Cursor{Columns: r.Columns, Rows: r.All, NoScroll: x.NoScroll}))
}

// cursor returns the open cursor that a variable names.
func (a *Activation) cursor(v *syntax.Variable) (name string, c *cursor.Cursor) {
	if a.slots[v.Slot].IsNull() {
		fail("22004", "cursor variable %q is null", v.Name)
	}
	name = a.slots[v.Slot].Datum.Str()
	if c = a.Host.Cursors().Find(name); c == nil {
		fail("34000", "cursor %q does not exist", name)
	}
	return name, c
}

func (a *Activation) closeCursor(v *syntax.Variable) {
	name, c := a.cursor(v)
	if c.Pinned {
		fail("24000", "cannot drop pinned portal %q", name)
	}
	a.Host.Cursors().Close(name)
}

func (a *Activation) fetch(x *syntax.Fetch) {
	count := x.Count
	if x.CountBy != nil {
		count = a.integer(x.CountBy, "relative or absolute cursor position")
	}
	_, c := a.cursor(x.Cursor)
	a.rowCount = must(c.Move(x.Direction, count))
	a.assignRow(x.Into, rowOf(c.Columns, must(c.Row())))
	a.setFound(a.rowCount > 0)
}

func (a *Activation) forRows(x *syntax.ForRows) jump {
	if x.Cursor == nil {
		r := a.rows(x.Source)
		defer r.All.Close()
		return a.forCursor(x, &cursor.Cursor{Columns: r.Columns, Rows: r.All})
	}
	if s := &a.slots[x.Cursor.Cursor.Slot]; s.IsNull() {
		defer func() { s.Datum = datum.Value{} }()
	}
	a.open(x.Cursor)
	name, c := a.cursor(x.Cursor.Cursor)
	c.Pinned = true
	defer a.Host.Cursors().Close(name)
	return a.forCursor(x, c)
}

func (a *Activation) forCursor(x *syntax.ForRows, c *cursor.Cursor) jump {
	return a.iterate(&x.Loop, func() bool {
		found := must(c.Move(cursor.Forward, 1)) > 0
		if found || c.Rows.Len() == 0 {
			a.assignRow(x.Into, rowOf(c.Columns, must(c.Row())))
		}
		return found
	})
}
