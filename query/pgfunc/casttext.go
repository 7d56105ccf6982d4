package pgfunc

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/sqltree"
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
		return castAs(x.Node, pgvalue.Builtin(pgvalue.Text)), nil
	case pgvalue.Inet:
		return exprOf(pgvalue.Text, sqltree.Call.With("pg_inet_text", x.Node)), nil
	case pgvalue.BPChar:
		if x.Constant != nil {
			return textLiteral(strings.TrimRight(*x.Constant, " ")), nil
		}
		return exprOf(pgvalue.Text, sqltree.Fill("rtrim($1, ' ')", x.Node)), nil
	}
	return e.textFormat(x)
}

// textFormat returns the text that a client would receive for x.
func (e *Env) textFormat(x Expr) (_ Expr, err error) {
	text := pgvalue.Builtin(pgvalue.Text)
	switch t, base := x.Type, baseOf(x.Type); {
	case t.OID == pgvalue.Record && t.Fields != nil:
		return e.recordText(x)
	case t.Held.Kind == datum.Text && t.Held.Enum == nil:
		return heldAs(Padded(x), text), nil
	case isRegType(t):
		x, err = e.callScalar(t.Definition().Name+"out", x)
		return heldAs(x, text), err
	case t.Held.Kind.IsInteger(), t.Held.Kind.IsJSON(), t.Held.Enum != nil, t.OID == pgvalue.UUID:
		return castAs(x.Node, text), nil
	case t.OID == pgvalue.Numeric && x.Param != nil:
		return exprOf(pgvalue.Text, sqltree.Call.With("pg_output", x.Bare, sqltree.Int(t.OID), sqltree.False)), nil
	case base.OID == pgvalue.Record, isRegType(base), base.Held.Enum != nil:
		x, err = e.convertArray(x, text)
	}
	return exprOf(pgvalue.Text, e.formatCall("pg_output", x.Type, x.Node, sqltree.Int(x.Type.OID), sqltree.Bool(isUnscaled(baseOf(x.Type))))), err
}

// formatCall adds the time zone and the style to a call if the text format of t depends on them.
func (e *Env) formatCall(name string, t pgvalue.Type, args ...*sqltree.Node) *sqltree.Node {
	style := e.Notation.Affecting(baseOf(t), name == "pg_input")
	if baseOf(t).Subtype().OID == pgvalue.TimestampTZ && (!e.zoneIsUTC() || style != "" && e.Zone.String() == "GMT") { // a style may show the name
		name, args = name+"_in_zone", append(args, e.zoneName())
	}
	if style != "" {
		args = append(args, sqltree.String.With(style))
	}
	return sqltree.Call.With(name, args...)
}

func (e *Env) recordText(x Expr) (Expr, error) {
	fields := make([]*sqltree.Node, len(x.Type.Fields))
	for i, f := range x.Type.Fields {
		text, err := e.textFormat(Expr{Node: sqltree.Call.With("struct_extract", LambdaItem, sqltree.String.With("f"+strconv.Itoa(i+1))), Type: f.Type})
		if err != nil {
			return x, err
		}
		fields[i] = text.Node
	}
	text := sqltree.Fill("CASE WHEN $1 IS NOT NULL THEN pg_record_output($2) END", LambdaItem, sqltree.Array.With("", fields...))
	return exprOf(pgvalue.Text, sqltree.Fill("list_extract($1, 1)", Transform(sqltree.Array.Of(x.Node), text))), nil
}

// isCallerCall recognizes the calls that may be a column's default if they have a plain cast.
func isCallerCall(n *sqltree.Node) bool {
	return n.IsCall("current_user_id") || n.IsCall("jwt") && n.Arg(0).Is(sqltree.String)
}

func (e *Env) castFromText(x Expr, to pgvalue.Type) (Expr, error) {
	text, plain := pgvalue.Builtin(pgvalue.Text), withoutModifier(to)
	switch base := baseOf(to); {
	case isRegType(to):
		return e.callScalar(to.Definition().Name+"in", heldAs(x, text))
	case x.Constant != nil && !isRegType(base):
		return e.parseLiteral(*x.Constant, plain)
	case to.IsArray() && !isVectorType(to):
		return e.convertArray(castAs(sqltree.Call.With("pg_array_input", x.Node), text.Array()), base)
	case oneOf(to, pgvalue.Text, pgvalue.Varchar, pgvalue.BPChar):
		return heldAs(x, plain), nil
	case to.Held.Enum != nil, to.OID == pgvalue.JSONB:
		return castAs(x.Node, to), nil
	case isCallerCall(x.Node) && (isIntegerType(to) || oneOf(to, pgvalue.UUID, pgvalue.Bool)):
		return castAs(x.Node, to), nil
	}
	node := e.formatCall("pg_input", to, x.Node, sqltree.Int(to.OID))
	if isUnscaled(to) {
		return fitNumeric(node, inputType(to), "exact"), nil
	}
	return castAs(node, inputType(to)), nil
}
