package plpgsql

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonb"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// maxElements bounds the subscript of an assignment that extends an array.
const maxElements = 1 << 20

// Lookup implements Variables.
func (a *Activation) Lookup(scope *syntax.Scope, path []string) (none call.Typed, found bool, err error) {
	v, fields := scope.Find(path)
	if v == nil || len(fields) > 1 {
		return none, false, nil
	}
	s := &a.slots[v.Slot].Value
	if len(fields) == 0 {
		return s.Packed(), true, nil
	}
	if a.isRowOwner(v, fields[0]) {
		if s.IsNull() {
			return call.Typed{Type: a.RowOwner.Type}, true, nil
		}
		return a.RowOwner, true, nil
	}
	i, err := fieldIndex(v, s, fields[0])
	if err != nil {
		return none, false, err
	}
	if s.IsNull() {
		return call.Typed{Type: s.Type.Fields[i].Type}, true, nil
	}
	if s.Fields, err = s.Unpacked(); err != nil {
		return none, false, err
	}
	return call.Typed{Type: s.Type.Fields[i].Type, Value: s.Fields[i]}, true, nil
}

// isRowOwner reports whether a field is NEW._user or OLD._user. As in a table, it is no part of the row.
func (a *Activation) isRowOwner(v *syntax.Variable, field string) bool {
	return field == catalog.UserColumn && a.RowOwner.Type.OID != 0 && (v.Name == "new" || v.Name == "old")
}

func fieldIndex(v *syntax.Variable, row *Value, name string) (int, error) {
	switch i := syntax.FieldIndex(row.Type, name); {
	case !row.Type.IsRow():
		return 0, refusal("42804", "cannot assign to field %q of %q because its type %s is not a composite type", name, v.Name, row.Type)
	case i >= 0:
		return i, nil
	case row.Type.Fields != nil:
		return 0, refusal("42703", "record %q has no field %q", v.Name, name)
	case !row.IsNull():
		return 0, problem.New(problem.Unsupported, "the fields of record %q are unknown", v.Name).WithHint("call its function in FROM, with a column definition list")
	}
	return 0, refusal("55000", "record %q is not assigned yet", v.Name)
}

// Positional is the Variables of a statement that has only the parameters $1, $2 and so on.
type Positional []call.Typed

// Lookup implements Variables.
func (p Positional) Lookup(_ *syntax.Scope, path []string) (none call.Typed, found bool, _ error) {
	digits, isParam := strings.CutPrefix(path[0], "$")
	if n, _ := strconv.Atoi(digits); isParam && len(path) == 1 && n >= 1 && n <= len(p) {
		return p[n-1], true, nil
	}
	return none, false, nil
}

// store sets a variable to a value that has its type.
func (a *Activation) store(v *syntax.Variable, value Value) {
	if v.NotNull && value.IsNull() {
		fail("22004", "null value cannot be assigned to variable %q declared NOT NULL", v.Name)
	}
	s, bytes := &a.slots[v.Slot], value.size()
	check(a.Host.Reserve(bytes - s.bytes))
	*s = slot{Value: value, bytes: bytes}
}

func (a *Activation) setFound(found bool) {
	if v := a.Function.Found; v != nil {
		a.slots[v.Slot].Datum = datum.BoolOf(found)
	}
}

func (a *Activation) assign(t syntax.Target, value Value) {
	if t.Constant {
		fail("22005", "variable %q is declared CONSTANT", t.Name)
	}
	if s := &a.slots[t.Slot]; len(t.Steps) == 1 && t.Steps[0].Index != nil && a.canPush(t.Variable) {
		index := a.subscript(t.Steps[0])
		if index == len(s.elements())+1 {
			a.push(t.Variable, value)
			return
		}
		value = a.replacedElement(t.Variable, s.Value, index, t.Steps, value)
	} else if len(t.Steps) > 0 {
		value = a.replaced(t.Variable, s.Value, t.Steps, value)
	}
	a.store(t.Variable, a.convert(value, t.Type))
}

// assignRow assigns a row, whose Fields are set, to a row variable or to a list of targets.
func (a *Activation) assignRow(into []syntax.Target, row Value) {
	if len(into) == 1 && len(into[0].Steps) == 0 && into[0].Type.IsRow() {
		a.assign(into[0], row)
		return
	}
	for i, t := range into {
		a.assign(t, fieldOf(&row, i))
	}
}

// replaced returns whole, which belongs to v, with a new value for the part that some steps select.
func (a *Activation) replaced(v *syntax.Variable, whole Value, steps []syntax.Step, value Value) Value {
	if len(steps) == 0 {
		return value
	}
	if steps[0].Bounds != nil {
		return a.replacedSlice(whole, steps, value)
	}
	if steps[0].Index != nil {
		if whole.Type.Held.Kind == datum.JSONB {
			return a.replacedMember(whole, steps, value)
		}
		if !whole.Type.IsArray() {
			fail("42804", "cannot subscript type %s because it does not support subscripting", whole.Type)
		}
		return a.replacedElement(v, whole, a.subscript(steps[0]), steps, value)
	}
	if a.isRowOwner(v, steps[0].Field) {
		fail("0A000", "a trigger cannot give its row to another user")
	}
	i := must(fieldIndex(v, &whole, steps[0].Field))
	row := Value{Type: whole.Type, Fields: slices.Clone(must(whole.Unpacked()))}
	row.Fields[i] = a.part(a.replaced(v, fieldOf(&row, i), steps[1:], value), row.Type.Fields[i].Type)
	return row
}

func (a *Activation) subscript(s syntax.Step) int {
	return int(a.integer(s.Index, "array subscript in assignment"))
}

// replacedElement is replaced for an array. index is the value of the first step.
func (a *Activation) replacedElement(v *syntax.Variable, array Value, index int, steps []syntax.Step, value Value) Value {
	old, element := array.elements(), array.Type.Fitting(array.Datum).Element()
	if array.Type.FromZero {
		index++
	}
	switch nested := len(steps) > 1 && steps[1].Index != nil; {
	case len(old) == 0 && nested:
		check(problem.New(problem.Unsupported, "an assignment cannot create an array with several dimensions"))
	case nested != element.IsArray():
		fail("2202E", "wrong number of array subscripts")
	case nested && (index < 1 || index > len(old)):
		fail("2202E", "array subscript out of range")
	case index < 1 || len(old) == 0 && index > 1:
		check(problem.New(problem.Unsupported, "an array must begin at the subscript 1"))
	case index > max(maxElements, len(old)):
		check(problem.New(problem.TooExpensive, "an assignment can extend an array to at most %d elements", maxElements))
	}
	all := make([]datum.Value, max(len(old), index))
	copy(all, old)
	all[index-1] = a.part(a.replaced(v, Value{Type: element, Datum: all[index-1]}, steps[1:], value), element)
	if element.IsArray() && len(all[index-1].List()) != len(old[index-1].List()) {
		fail("2202E", "array subscript out of range")
	}
	return Value{Type: array.Type, Datum: datum.ListOf(all)}
}

func (a *Activation) replacedSlice(array Value, steps []syntax.Step, value Value) Value {
	if !array.Type.IsArray() {
		fail("42804", "cannot subscript type %s because it does not support subscripting", array.Type)
	}
	if len(steps) > 1 || array.Type.Fitting(array.Datum).Element().IsArray() {
		fail("0A000", "an assignment to a slice of a multidimensional array is not supported")
	}
	args, given := []datum.Value{datum.ListOf(array.elements()), a.part(value, array.Type)}, ""
	for i, bound := range steps[0].Bounds {
		index := 1
		if bound != nil {
			index, given = a.subscript(syntax.Step{Index: bound}), given+"lh"[i:i+1]
		}
		args = append(args, datum.IntOf(datum.Integer, int64(index)))
	}
	return Value{Type: array.Type, Datum: must(pgeval.AssignSlice(meter.DefaultBudget(), append(args, datum.TextOf(given))))}
}

func (a *Activation) replacedMember(doc Value, steps []syntax.Step, value Value) Value {
	old, path := doc.Datum.RawString(), make([]datum.Value, len(steps))
	for i, step := range steps {
		if step.Index == nil {
			fail("42804", "type jsonb is not a composite type")
		}
		path[i] = a.evaluate(step.Index).Datum
	}
	if old == "" && path[0].Kind() == datum.Text {
		old = "{}"
	}
	member := a.part(value, pgvalue.Builtin(pgvalue.JSONB))
	return Value{Type: doc.Type, Datum: must(jsonb.Assign(meter.DefaultBudget(), old, path, member.RawString()))}
}
