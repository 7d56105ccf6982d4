package pgfunc

import (
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// A record is a struct, which only DuckDB can evaluate. A composite value is a text.

// Fields returns the fields of a record or composite value.
func (e *Env) Fields(x Expr) ([]Expr, error) {
	x = x.current()
	if x.Type.IsArray() || len(x.Type.Fields) == 0 {
		return nil, problem.New(problem.SyntaxError, "type %s is not composite", x.Type).WithState("42809")
	}
	fields := make([]Expr, len(x.Type.Fields))
	for i, f := range x.Type.Fields {
		fields[i] = Expr{Node: sqltree.Call.With("struct_extract", x.Node, sqltree.String.With("f"+strconv.Itoa(i+1))), Type: f.Type}
		if x.Type.IsComposite() {
			fields[i] = fromCanonical(sqltree.Call.With("pg_row_field", x.Node, sqltree.Int(i+1)), AsStored(f.Type))
		}
	}
	return fields, nil
}

// fromCanonical converts a text that is known to be a valid value of t in the default style.
func fromCanonical(text *sqltree.Node, t pgvalue.Type) Expr {
	base := baseOf(t)
	switch t.Domain = nil; {
	case categoryOf(base) == 'D' && !isStoredKey(base), oneOf(base, pgvalue.Interval, pgvalue.Float4, pgvalue.Float8), isVectorType(t):
		text = sqltree.Call.With("pg_input", text, sqltree.Int(t.OID))
	case t.IsArray():
		text = sqltree.Fill("CAST(pg_array_input($1) AS TEXT[])", text)
	}
	if isUnscaled(base) {
		return implied(fitNumeric(text, withBase(t, inputType(base)), "exact"))
	}
	return castAs(text, t)
}

// Pack returns the value of a composite type that has the given fields, with assignment casts.
func (e *Env) Pack(t pgvalue.Type, fields []Expr) (Expr, error) {
	return e.PackIn(Assignment, t, fields)
}

// PackIn is Pack with the casts of a context.
func (e *Env) PackIn(c Context, t pgvalue.Type, fields []Expr) (_ Expr, err error) {
	if t = t.Packed(); len(fields) != len(t.Fields) {
		return Expr{}, cannotCast(pgvalue.Builtin(pgvalue.Record), t)
	}
	args := []*sqltree.Node{described(t)}
	for i, x := range fields {
		to, context := AsStored(t.Fields[i].Type), c
		if x.Type.OID == pgvalue.Unknown { // a row constructor may have made a parameter text
			context = Explicit
		}
		if c != Explicit && to.Held.Base().Kind == datum.Text { // pg_row refuses what a cast truncates
			to.Held = to.Held.Plain()
		}
		if x, err = e.Coerce(x, to, context); err != nil {
			return x, err
		}
		args = append(args, x.Node)
	}
	t.Domain = nil
	return Expr{Node: sqltree.Call.With("pg_row", args...), Type: t}, nil
}

func described(t pgvalue.Type) *sqltree.Node { return sqltree.String.With(pgeval.Describe(t)) }

// repack converts a record or composite value to a composite type.
func (e *Env) repack(x Expr, to pgvalue.Type, c Context) (Expr, error) {
	if x.Row != nil && x.Node.IsCall(parse.RecordFunction) {
		return e.PackIn(c, to, *x.Row)
	}
	fields, err := e.Fields(x)
	if err != nil {
		return x, err
	}
	y, err := e.PackIn(c, to, fields)
	if err != nil {
		return x, err
	}
	y.Node = sqltree.Fill("(CASE WHEN $1 IS NOT NULL THEN $2 END)", x.Node, y.Node)
	return e.Once(y), nil
}

// inStyle calls a function of composite values that depends on the session's settings.
func (e *Env) inStyle(name string, t pgvalue.Type, args ...*sqltree.Node) Expr {
	fixed := []*sqltree.Node{described(t), e.zoneName(), sqltree.String.With(e.Notation.DateStyle()), sqltree.String.With(e.Notation.IntervalStyle())}
	return Expr{Node: sqltree.Call.With(name, append(fixed, args...)...), Type: t}
}

// restyles reports whether the session shows the values of t in another form than the canonical one.
func (e *Env) restyles(t pgvalue.Type) bool {
	t = baseOf(t)
	return t.Subtype().OID == pgvalue.TimestampTZ && !e.IsUTC() || e.Notation.Affecting(t, false) != "" ||
		slices.ContainsFunc(t.Fields, func(f pgvalue.Column) bool { return e.restyles(f.Type) })
}

// restyled converts canonical texts to those that a client receives.
func (e *Env) restyled(x Expr) Expr {
	switch {
	case !e.restyles(x.Type):
		return x
	case x.Type.IsArray():
		return mapElements(x, e.restyled(Expr{Node: LambdaItem, Type: baseOf(x.Type)}))
	}
	return e.inStyle("pg_row_output", x.Type, x.Node)
}

// Ordered returns an expression that Kalam sorts as PostgreSQL sorts x.
func Ordered(x Expr) Expr {
	if x.Type.Name != nil {
		return exprOf(pgvalue.Bytea, sqltree.Call.With("pg_row_key", described(x.Type), x.Node))
	}
	return Folded(withKeys(x))
}

// commonComposite returns the composite type to which an anonymous row beside it is converted.
func commonComposite(a, b pgvalue.Type) (pgvalue.Type, bool) {
	if b.IsComposite() && a.IsAnonymous() {
		return b, true
	}
	return a, a.IsComposite() && b.IsAnonymous()
}

func compositeSignatures() []Signature {
	var o overloadSet
	for _, t := range []string{"json", "jsonb"} {
		o.scalar(t+"_populate_record", t, "(record, T) record", populateRecord)
		o.set(t+"_populate_recordset", t, "(record, T) record", func(e *Env, c Call) (Result, error) {
			objects := arrayOfTexts(sqltree.Fill("pg_json_values($1, 'array')", c.Args[1].Node), pgvalue.Builtin(pgvalue.Text))
			r, err := populateRecord(e, Call{Args: []Expr{c.Args[0], {Node: LambdaItem}}})
			r.Node = Transform(objects.Node, r.Node)
			return r, err
		})
	}
	return o
}

func populateRecord(e *Env, c Call) (Result, error) {
	t := c.Args[0].Type.Packed()
	if !t.IsComposite() {
		return Result{}, notSupported("populating a record of unknown type")
	}
	old, err := e.Coerce(c.Args[0], t, Implicit)
	return Result{Expr: e.inStyle("pg_row_populate", t, old.Node, c.Args[1].Node)}, err
}
