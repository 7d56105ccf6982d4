// Package instead runs the writes to views that have INSTEAD OF triggers. A query supplies the rows, and
// only the statements of the triggers change tables.
package instead

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write/scratch"
	"kalamlog.dev/kalam/query/write/trigger"
)

// Write is one execution of a write to a view, in an interactive transaction.
type Write struct {
	*pgsql.ViewWrite
	Call    *call.Call
	Catalog *pgcatalog.View // as of now
	Disk    scratch.Disk
	// Query sends the rows that ViewWrite describes.
	Query func(result.Sink) error

	triggers []*triggerdef.Trigger // the enabled ones for Op
	event    call.Trigger          // what their calls have in common
}

var privileges = map[triggerdef.Events]identity.Access{
	triggerdef.Insert: identity.Insert, triggerdef.Update: identity.Update, triggerdef.Delete: identity.Delete,
}

// Run checks the privileges and fires the triggers. It counts the rows that no trigger has skipped, and
// passes their inputs of RETURNING to returned. The query ends first, so it finds no row that a trigger writes.
func (w *Write) Run(ctx context.Context, returned func([]datum.Value) error) (count int64, _ error) {
	if err := cmp.Or(w.check(), w.load()); err != nil {
		return 0, err
	}
	rows := w.Disk.NewRows()
	defer rows.Close()
	if err := w.Query(result.Rows(rows.Add)); err != nil {
		return 0, err
	}
	if err := w.fireStatement(ctx, true); err != nil {
		return 0, err
	}
	for i := range rows.Len() {
		input, err := rows.At(i)
		if err != nil {
			return 0, err
		}
		row, err := w.fireRow(ctx, input)
		if row != nil && err == nil {
			count++
			err = w.send(row, returned)
		}
		if err != nil {
			return 0, err
		}
	}
	return count, w.Call.Whole.After(func() error { return w.fireStatement(ctx, false) })
}

// check verifies that the caller may write, and that the translation is current.
func (w *Write) check() error {
	c := w.Catalog.Catalog
	v := c.StoredView(w.View.Namespace, w.View.Name)
	switch {
	case w.Call.Local.ReadOnly():
		return problem.New(problem.ReadOnlyTransaction, "cannot execute %s in a read-only transaction", triggerdef.Names(w.Op)[0])
	case v == nil || v.Query != w.View.Query || !slices.Equal(v.ColumnNames(), w.View.ColumnNames()):
		return restart.ErrCatalogChanged
	}
	rights := authorize.For(c, w.Call.Caller)
	if err := rights.RequireOnView(privileges[w.Op], v); err != nil || w.Returned == nil {
		return err // the query of an UPDATE or a DELETE needs SELECT too
	}
	return rights.RequireOnView(identity.Select, v)
}

func (w *Write) load() error {
	all, err := triggerdef.OnView(w.Catalog.Catalog, w.View)
	if err != nil || triggerdef.Replaced(all)&w.Op == 0 {
		return cmp.Or(err, restart.ErrCatalogChanged)
	}
	replica := w.Call.Local.Settings.IsReplica()
	w.triggers = slices.DeleteFunc(all, func(g *triggerdef.Trigger) bool { return g.Events&w.Op == 0 || !g.Fires(replica) })
	w.event = call.Trigger{Op: triggerdef.Names(w.Op)[0], Schema: w.Catalog.Schema(w.View.Namespace), Table: w.View.Name}
	w.event.Row, w.event.RelID = w.Catalog.ViewRowType(w.View)
	return nil
}

func (w *Write) fireStatement(ctx context.Context, before bool) error {
	for _, g := range w.triggers {
		if g.Instead || g.Before != before {
			continue
		}
		if _, err := w.fire(ctx, g, nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// fireRow returns the row that RETURNING shows, followed by its other inputs, or nil if it is skipped.
func (w *Write) fireRow(ctx context.Context, input []datum.Value) (_ []datum.Value, err error) {
	fields := w.event.Row.Fields
	var old, next []datum.Value
	if w.Op != triggerdef.Insert {
		old, input = slices.Clone(input[:len(fields)]), input[len(fields):]
		for i := 0; err == nil && i < len(old); i++ {
			old[i], err = held(old[i], fields[i].Type)
		}
	}
	if w.Op != triggerdef.Delete {
		next = make([]datum.Value, len(fields))
		copy(next, old)
		for i := 0; err == nil && i < len(w.Assigned); i++ {
			next[w.Assigned[i]], err = held(input[i], fields[w.Assigned[i]].Type)
		}
	}
	if err != nil {
		return nil, err
	}
	for _, g := range w.triggers {
		if !g.Instead {
			continue
		}
		row, err := w.fire(ctx, g, old, next)
		if row == nil || err != nil {
			return nil, err
		}
		if next != nil {
			next = row
		}
	}
	if next == nil {
		next = old
	}
	return slices.Concat(next, input[len(w.Assigned):]), nil
}

// held gives a value of the query the form that a field of type t has. A number that t cannot hold keeps
// its own scale.
func held(v datum.Value, t pgvalue.Type) (datum.Value, error) {
	switch {
	case v.IsNull():
		return v, nil
	case t.OID == pgvalue.Numeric && v.Kind() == datum.Text:
		exact, err := t.WithOwnScale().Hold(v)
		if _, places := exact.Digits(); err != nil || places > int(t.Held.Scale) {
			return exact, err
		}
		return t.Hold(exact)
	case t.OID == pgvalue.Numeric && v.Kind() == datum.JSONB:
		long, err := t.Hold(v)
		if err != nil {
			return long, err
		}
		return digits.ForRoutine(long)
	case t.IsArray() && t.Held.Base().Kind != datum.Decimal:
		return datum.Convert(v, t.Fitting(v).Held.Plain())
	case v.Kind() != t.Held.Kind:
		return t.Hold(v)
	}
	return v, nil
}

func (w *Write) send(row []datum.Value, returned func([]datum.Value) error) error {
	if returned == nil {
		return nil
	}
	values := make([]datum.Value, len(w.Returned))
	for i, place := range w.Returned {
		values[i] = row[place]
	}
	return returned(values)
}

// fire calls the function of g if its condition holds, and returns the fields of its result or nil.
func (w *Write) fire(ctx context.Context, g *triggerdef.Trigger, old, next []datum.Value) ([]datum.Value, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c, event := new(*w.Call), w.event
	c.Relations, c.Whole = nil, nil
	event.Name, event.When, event.Level, event.Args = g.Object.Name, g.Timing(), g.Level(), g.Args
	event.Old, event.New = slices.Clone(old), slices.Clone(next)
	if g.When != nil { // it has no columns
		if holds, err := c.Routines.Holds(ctx, c, g.Condition(nil, nil), &event); !holds || err != nil {
			return nil, err
		}
	}
	f := g.Function(c.Definitions.Catalog())
	if f == nil {
		return nil, problem.New(problem.UnknownFunction, "the function of trigger %q was dropped", event.Name)
	}
	if user := w.userOf(old, next); user != "" && c.Caller.SeesAllUsers() && trigger.KeepsCallerRows(c.Definitions.Catalog(), g) {
		c.Caller.Behalf = identity.Behalf{ID: c.Caller.Behalf.ID, Owner: user}
	}
	c.Local.TriggerDepth++
	defer func() { c.Local.TriggerDepth-- }()
	return c.Routines.Fire(ctx, c, f, &event)
}

// userOf returns the column _user of a row, or "" if it has none. The writer or the view can choose any
// value, so it must only ever narrow the rows that a trigger reaches.
func (w *Write) userOf(old, next []datum.Value) string {
	row, i := old, slices.IndexFunc(w.event.Row.Fields, func(c pgvalue.Column) bool { return c.Name == catalog.UserColumn })
	if row == nil {
		row = next
	}
	if row == nil || i < 0 || row[i].Kind() != datum.Text {
		return ""
	}
	return row[i].Str()
}
