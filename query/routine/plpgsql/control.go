package plpgsql

import (
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// jump is how a statement has ended. The zero value continues with the next one.
type jump struct {
	kind  int
	label string
}

const (
	exiting = iota + 1
	continuing
	returning
)

func (a *Activation) run(body []syntax.Statement) (j jump) {
	check(admission.Yield(a.ctx))
	outer := a.statement
	for i := 0; i < len(body) && j.kind == 0; i++ {
		a.statement = &body[i]
		j = a.control(body[i].Action)
	}
	a.statement = outer
	return j
}

// control runs the statements that can jump, and passes the others to command.
func (a *Activation) control(action any) jump {
	switch x := action.(type) {
	case *syntax.Block:
		return a.block(x)
	case *syntax.Choice:
		return a.choose(x)
	case *syntax.Loop:
		j, _ := a.repeat(x, func() bool { return x.While == nil || a.holds(x.While) })
		return j
	case *syntax.ForRange:
		return a.forRange(x)
	case *syntax.ForRows:
		return a.forRows(x)
	case *syntax.ForEach:
		return a.forEach(x)
	case *syntax.Exit:
		return a.exit(x)
	case *syntax.Return:
		return a.doReturn(x)
	case *syntax.Result:
		a.sqlResult(x)
		return jump{kind: returning}
	}
	a.command(action)
	return jump{}
}

func (a *Activation) command(action any) {
	switch x := action.(type) {
	case *syntax.Assign:
		a.assign(x.Target, a.evaluate(x.Value))
	case *syntax.Append:
		a.extend(x)
	case *syntax.Execute:
		a.execute(x)
	case *syntax.Call:
		a.call(x)
	case *syntax.ReturnQuery:
		a.returnQuery(x)
	case *syntax.Raise:
		a.raise(x)
	case *syntax.Assert:
		a.assert(x)
	case *syntax.Diagnostics:
		a.diagnostics(x)
	case *syntax.Open:
		a.open(x)
	case *syntax.Fetch:
		a.fetch(x)
	case *syntax.Close:
		a.closeCursor(x.Cursor)
	case *syntax.Finish:
		check(a.Host.Finish(a.ctx, x.Commit, x.Chain))
	}
}

func (a *Activation) block(b *syntax.Block) (j jump) {
	if a.initialize(b.Variables); b.Handlers == nil {
		j = a.run(b.Body)
	} else {
		j = a.protect(b)
	}
	if j.kind == exiting && j.label != "" && j.label == b.Label {
		return jump{}
	}
	return j
}

func (a *Activation) initialize(all []*syntax.Variable) {
	block := a.statement
	a.statement, a.phase = new(syntax.Statement), " during statement block local variable initialization"
	for _, v := range all {
		value := Value{Type: v.Type}
		if a.statement.Line = v.Line; v.Default != nil {
			value = a.evaluate(v.Default)
		} else if v.Cursor != nil {
			value.Datum = datum.TextOf(v.Name)
		}
		a.store(v, a.convert(value, v.Type))
	}
	a.statement, a.phase = block, ""
}

func (a *Activation) choose(x *syntax.Choice) jump {
	if x.Operand != nil {
		a.command(x.Operand)
	}
	for _, b := range x.Branches {
		if a.holds(b.When) {
			return a.run(b.Body)
		}
	}
	if x.Required {
		check(refusal("20000", "case not found").WithHint("CASE statement is missing ELSE part."))
	}
	return a.run(x.Else)
}

func (a *Activation) exit(x *syntax.Exit) jump {
	switch {
	case x.When != nil && !a.holds(x.When):
		return jump{}
	case x.Continue:
		return jump{continuing, x.Label}
	}
	return jump{exiting, x.Label}
}

// repeat runs the body of a loop as long as next holds.
func (a *Activation) repeat(l *syntax.Loop, next func() bool) (_ jump, ran bool) {
	for ; next(); ran = true {
		switch j := a.run(l.Body); {
		case j.kind == returning, j.label != "" && j.label != l.Label:
			return j, true
		case j.kind == exiting:
			return jump{}, true
		}
	}
	return jump{}, ran
}

// iterate is repeat for the loops that set FOUND.
func (a *Activation) iterate(l *syntax.Loop, next func() bool) jump {
	j, ran := a.repeat(l, next)
	a.setFound(ran)
	return j
}

func (a *Activation) forRange(x *syntax.ForRange) jump {
	i, last, step := a.integer(x.From, "lower bound of FOR loop"), a.integer(x.To, "upper bound of FOR loop"), int64(1)
	if x.By != nil {
		step = a.integer(x.By, "BY value of FOR loop")
	}
	if step <= 0 {
		fail("22023", "BY value of FOR loop must be greater than zero")
	} else if x.Reverse {
		step = -step
	}
	return a.iterate(&x.Loop, func() bool {
		if i != last && i > last != x.Reverse {
			return false
		}
		a.slots[x.Variable.Slot].Datum = datum.IntOf(datum.Integer, i)
		i += step
		return true
	})
}

func (a *Activation) forEach(x *syntax.ForEach) jump {
	all := a.slices(x)
	rest := all.Datum.List()
	return a.iterate(&x.Loop, func() bool {
		if len(rest) == 0 {
			return false
		}
		switch v := (Value{Type: all.Type.Element(), Datum: rest[0]}); {
		case len(x.Into) == 1:
			a.assign(x.Into[0], v)
		case v.Type.IsRow():
			a.assignRow(x.Into, rowOf(v.Type.Fields, must(v.Unpacked())))
		default:
			fail("42804", "cannot assign non-composite value to a row variable")
		}
		rest = rest[1:]
		return true
	})
}

// slices returns an array of the values that FOREACH visits.
func (a *Activation) slices(x *syntax.ForEach) Value {
	array := a.evaluate(x.Array)
	dimensions := dimensionsOf(array.Datum)
	switch {
	case array.IsNull():
		fail("22004", "FOREACH expression must not be null")
	case !array.Type.IsArray():
		fail("42804", "FOREACH expression must yield an array, not type %s", array.Type)
	case x.Slice > dimensions:
		fail("2202E", "slice dimension (%d) is out of the valid range 0..%d", x.Slice, dimensions)
	case len(x.Into) == 1 && x.Into[0].Steps == nil && x.Into[0].Type.IsArray() != (x.Slice > 0):
		fail("42804", "the loop variable of FOREACH must be an array if and only if there is a SLICE")
	}
	t, all := array.Type.Fitting(array.Datum), []datum.Value{array.Datum}
	for range max(dimensions, 1) - x.Slice {
		var inner []datum.Value
		for _, v := range all {
			if !v.IsNull() {
				inner = append(inner, v.List()...)
			}
		}
		t, all = t.Element(), inner
	}
	return Value{Type: t.Array(), Datum: datum.ListOf(all)}
}
