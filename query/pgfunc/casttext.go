package pgfunc

import (
	"fmt"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/pgvalue"
)

// Output converts a column of a result. An unknown value becomes text. Records, keyed types and
// the reg types keep their OID, but are then held as text.
func (e *Env) Output(x Expr) (Expr, error) {
	x = x.current()
	base := baseOf(x.Type)
	switch {
	case base.OID == pgvalue.Unknown:
		return e.Coerce(x, pgvalue.Builtin(pgvalue.Text), Implicit)
	case base.IsKeyed():
		y, err := e.keyedOutput(x)
		y.Type.OID = x.Type.OID
		return y, err
	case base.OID != pgvalue.Record && !isRegType(base):
		return x, nil
	}
	y, err := e.Coerce(x, withBase(x.Type, pgvalue.Builtin(pgvalue.Text)), Explicit)
	y.Type.OID, y.Type.Fields = x.Type.OID, x.Type.Fields
	return y, err
}

// castToText differs from the text format only for boolean, inet and character.
func (e *Env) castToText(x Expr) (Expr, error) {
	switch x.Type.OID {
	case pgvalue.Bool:
		return castAs(x.SQL, pgvalue.Builtin(pgvalue.Text)), nil
	case pgvalue.Inet:
		return exprOf(pgvalue.Text, "pg_inet_text("+x.SQL+")"), nil
	case pgvalue.BPChar:
		if x.Constant != nil {
			return textLiteral(strings.TrimRight(*x.Constant, " ")), nil
		}
		return exprOf(pgvalue.Text, "rtrim("+x.SQL+", ' ')"), nil
	}
	return e.textFormat(x)
}

// textFormat returns the text that a client would receive for x.
func (e *Env) textFormat(x Expr) (_ Expr, err error) {
	text := pgvalue.Builtin(pgvalue.Text)
	switch t, base := x.Type, baseOf(x.Type); {
	case t.OID == pgvalue.Record && t.Fields != nil:
		return e.recordText(x)
	case t.Held.Kind == expr.Text && t.Held.Enum == nil:
		return heldAs(Padded(x), text), nil
	case isRegType(t):
		x, err = e.callScalar(t.Definition().Name+"out", x)
		return heldAs(x, text), err
	case t.Held.Kind.IsInteger(), t.Held.Kind.IsJSON(), t.Held.Enum != nil, t.OID == pgvalue.UUID:
		return castAs(x.SQL, text), nil
	case t.OID == pgvalue.Numeric && x.Param != nil:
		return exprOf(pgvalue.Text, fmt.Sprintf("pg_output(%s, %d, false)", x.Bare, t.OID)), nil
	case base.OID == pgvalue.Record, isRegType(base), base.Held.Enum != nil:
		x, err = e.convertArray(x, text)
	}
	return exprOf(pgvalue.Text, e.formatCall("pg_output", fmt.Sprintf("%s, %d, %t", x.SQL, x.Type.OID, isUnscaled(baseOf(x.Type))), x.Type)), err
}

// formatCall adds the time zone and the style to a call if the text format of t depends on them.
func (e *Env) formatCall(name, args string, t pgvalue.Type) string {
	style := e.Notation.Affecting(baseOf(t), name == "pg_input")
	if baseOf(t).Subtype().OID == pgvalue.TimestampTZ && (!e.zoneIsUTC() || style != "" && e.Zone.String() == "GMT") { // a style may show the name
		name, args = name+"_in_zone", args+", "+quoteText(e.Zone.String())
	}
	if style != "" {
		args += ", " + quoteText(style)
	}
	return name + "(" + args + ")"
}

func (e *Env) recordText(x Expr) (Expr, error) {
	fields := make([]string, len(x.Type.Fields))
	for i, f := range x.Type.Fields {
		text, err := e.textFormat(Expr{SQL: fmt.Sprintf("struct_extract(%s, 'f%d')", LambdaItem, i+1), Type: f.Type})
		if err != nil {
			return x, err
		}
		fields[i] = text.SQL
	}
	return exprOf(pgvalue.Text, fmt.Sprintf(
		"list_extract(list_transform(ARRAY[%s], lambda %s: CASE WHEN %[2]s IS NOT NULL THEN pg_record_output(ARRAY[%s]) END), 1)",
		x.SQL, LambdaItem, strings.Join(fields, ", "))), nil
}

// callerCall matches the calls that may be a column's default if they have a plain cast.
var callerCall = regexp.MustCompile(`^(current_user_id\(\)|jwt\('[^']*'\))$`)

func (e *Env) castFromText(x Expr, to pgvalue.Type) (Expr, error) {
	text, plain := pgvalue.Builtin(pgvalue.Text), withoutModifier(to)
	switch base := baseOf(to); {
	case isRegType(to):
		return e.callScalar(to.Definition().Name+"in", heldAs(x, text))
	case x.Constant != nil && !isRegType(base):
		return e.parseLiteral(*x.Constant, plain)
	case to.IsArray() && !isVectorType(to):
		return e.convertArray(castAs("pg_array_input("+x.SQL+")", text.Array()), base)
	case oneOf(to, pgvalue.Text, pgvalue.Varchar, pgvalue.BPChar):
		return heldAs(x, plain), nil
	case to.Held.Enum != nil, to.OID == pgvalue.JSONB:
		return castAs(x.SQL, to), nil
	case callerCall.MatchString(x.SQL) && (isIntegerType(to) || oneOf(to, pgvalue.UUID, pgvalue.Bool)):
		return castAs(x.SQL, to), nil
	}
	sql := e.formatCall("pg_input", fmt.Sprintf("%s, %d", x.SQL, to.OID), to)
	if isUnscaled(to) {
		return fitNumeric(sql, inputType(to), "exact"), nil
	}
	return castAs(sql, inputType(to)), nil
}
