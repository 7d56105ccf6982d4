package invoke

import (
	"cmp"
	"encoding/json"
	"slices"
	"weak"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// function is a routine with the types of one call.
type function struct {
	*routinedef.Routine
	args    []pgvalue.Type
	columns []pgvalue.Column
	rows    bool // see callback.Routine
}

// functionCache has the functions that a session has resolved with one catalog and role.
type functionCache struct {
	catalog   weak.Pointer[catalog.Catalog]
	caller    identity.Caller
	bySubject map[string]*function
}

// IsFor implements call.FunctionCache.
func (c *functionCache) IsFor(cat *catalog.Catalog) bool { return c.catalog.Value() == cat }

// knownFunctions returns the functions of earlier statements, to which s adds its own.
func (s *Statement) knownFunctions() map[string]*function {
	const most = 64
	current, caller := s.Call.Catalog(s.Writes.Materializer), s.Call.Caller
	caller.Login.Settings, caller.Behalf = nil, identity.Behalf{}
	c, _ := s.Call.Local.Functions.(*functionCache)
	if c == nil || !c.IsFor(current) || c.caller != caller || len(c.bySubject) > most {
		c = &functionCache{weak.Make(current), caller, map[string]*function{}}
		s.Call.Local.Functions = c
	}
	return c.bySubject
}

// function resolves the subject of a callback, and checks the caller's privilege.
func (e *execution) function(subject string) (f *function, err error) {
	if f = e.functions[subject]; f != nil {
		return f, nil
	}
	var r callback.Routine
	if json.Unmarshal([]byte(subject), &r) != nil {
		return nil, errInvalid
	}
	view := e.View()
	all, caller := view.Catalog.Objects().Named(catalog.RoutineObject, r.Namespace, r.Name), e.Call.Caller
	i := slices.IndexFunc(all, r.Names)
	// A call in a view or a default needs no USAGE. A user can write the same callback, though, so a
	// routine that acts as its owner always does.
	caller.Resolved = i >= 0 && !all[i].ActsAsOwner
	rights := authorize.For(view.Catalog, caller)
	if i < 0 || !rights.SeesObject(all[i]) {
		return nil, problem.New(problem.UnknownFunction, "function %s.%s does not exist", r.Namespace, r.Name)
	}
	f = &function{rows: r.Rows}
	f.Routine, err = pgcatalog.Routine(view.Catalog, all[i])
	if err := cmp.Or(rights.RequireExecute(all[i]), err); err != nil {
		return nil, err
	}
	if err := f.resolveTypes(r, view); err != nil {
		return nil, err
	}
	if c := e.Call.Local.Functions; c != nil && !c.IsFor(view.Catalog) { // a rollback may restore the earlier one
		e.Call.Local.Functions = nil
	}
	e.functions[subject] = f
	return f, nil
}

func (f *function) resolveTypes(r callback.Routine, view *pgcatalog.View) error {
	actual, err := callback.ColumnsOf(r.Args, view.TypeByOID)
	if err != nil {
		return err
	}
	var params []routinedef.Type
	var args []pgfunc.Expr
	for i, p := range f.Inputs() {
		t := p.Type.Type
		if open := pgfunc.IsOpen(p.Type); open && i >= len(actual) {
			return errInvalid
		} else if open {
			t = actual[i].Type
		}
		f.args, params, args = append(f.args, t), append(params, p.Type), append(args, pgfunc.Expr{Type: t})
	}
	b, ok := pgfunc.Bind(params, args)
	switch t := b.Result(f.Routine); {
	case !ok || t.OID == 0 || f.Procedure || f.Result.Builtin == "trigger":
		return errInvalid
	case len(r.Columns) > 0 && t.OID == pgvalue.Record:
		f.columns, err = callback.ColumnsOf(r.Columns, view.TypeByOID)
	case f.rows && t.IsComposite():
		f.columns = t.Fields
	default:
		f.columns = []pgvalue.Column{{Name: f.Name, Type: t}}
	}
	return err
}

// arguments gives values their types.
func (f *function) arguments(values []datum.Value) (args []call.Typed, _ error) {
	if len(values) != len(f.args) {
		return nil, errInvalid
	}
	for i, v := range values {
		t := f.args[i]
		if t.IsArray() {
			t = t.Fitting(v)
		}
		if t.OID == pgvalue.Numeric && !v.IsNull() {
			var err error
			t = t.WithOwnScale()
			if v, err = t.Hold(v); err != nil {
				return nil, err
			}
		} else if !v.IsNull() && (v.Kind() != t.Held.Kind || t.IsArray() && t.Held.Base().Kind != datum.Decimal) {
			var err error
			if v, err = datum.Convert(v, t.Held.Plain()); err != nil {
				return nil, err
			}
		}
		args = append(args, call.Typed{Type: t, Value: v})
	}
	return args, nil
}

// checkDigits fails if the calling query would round an array in a row of the result.
func (f *function) checkDigits(row []datum.Value) error {
	for i := range min(len(row), len(f.columns)) {
		if t := &f.columns[i].Type; row[i].Kind() == datum.List && t.Held.Base().Kind == datum.Decimal {
			if scale := int(t.Held.Base().Scale); digits.Places(row[i], scale) > scale {
				return problem.New(problem.OutOfRange, "an array that function %s returns can have at most %d decimal places", f.Name, scale).
					WithHint("round its elements")
			}
		}
	}
	return nil
}

// invoke runs a function.
func (h *handler) invoke(f *function, values []datum.Value) (none datum.Value, _ error) {
	c := &h.shared
	args, err := f.arguments(values)
	if err != nil || c.Routines == nil {
		return none, cmp.Or[error](err, callback.ErrNoHandler)
	}
	var all []datum.Value
	room, reserved := c.RowLimit(), 0
	caller, nested := c.Frame, c.Frame != nil
	if nested {
		defer func() { _ = caller.Reserve(-reserved) }() // a release cannot fail
	}
	err = c.Routines.Invoke(h.ctx, c, f.Object, args, f.columns, func(row []datum.Value) (err error) {
		if err := f.checkDigits(row); err != nil {
			return err
		}
		var v datum.Value
		if f.rows {
			v, err = h.keep(row, len(all)+1)
		} else {
			v = row[0].Clone()
		}
		if all, room = append(all, v), room-v.Size(); room < 0 {
			return problem.New(problem.TooExpensive, "the result of function %s takes more than %s", f.Name, size.Bytes(c.RowLimit()))
		}
		if err == nil && nested && f.Set { // each level of a recursion may hold a partial result
			if err = caller.Reserve(v.Size()); err == nil {
				reserved += v.Size()
			}
		}
		return err
	})
	if err != nil || f.rows || f.Set {
		return datum.ListOf(all), err
	}
	return all[0], nil
}

// keep adds a row to callback.Returned, and returns its number.
func (h *handler) keep(row []datum.Value, ordinal int) (datum.Value, error) {
	if h.returned == nil {
		h.returned = h.Writes.Disk.NewRows()
	}
	err := h.returned.Add(append(slices.Clip(row), datum.IntOf(datum.BigInt, int64(ordinal))))
	return datum.IntOf(datum.BigInt, int64(h.returned.Len())), err
}
