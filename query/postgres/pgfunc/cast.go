package pgfunc

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
)

// Coerce converts x. It returns the same node if that already has the right representation. If to
// is numeric without a modifier, the result has the digits of x.
func (e *Env) Coerce(x Expr, to pgvalue.Type, c Context) (Expr, error) {
	switch x = x.current(); {
	case !canCast(x.Type, to, c):
		return x, cannotCast(x.Type, to)
	case to.Domain != nil:
		return e.toDomain(x, to, c)
	case x.Type.IsComposite() && to.OID == pgvalue.Record:
		return x, nil
	}
	if x.Null || x.Node.Equal(sqltree.Null) {
		y := castAs(sqltree.Null, to)
		y.Bare, y.Null = sqltree.Null, true
		if baseOf(to).OID == pgvalue.Record {
			y.Node = y.Bare
		}
		return y, nil
	}
	x, err := e.convert(x, to)
	if err != nil || to.Held.Equal(withoutModifier(to).Held) {
		return x, err
	}
	return applyModifier(x, baseOf(to)), nil
}

func cannotCast(from, to pgvalue.Type) error {
	return problem.New(problem.TypeMismatch, "cannot cast type %s to %s", from, to).WithState("42846")
}

func (e *Env) toDomain(x Expr, to pgvalue.Type, c Context) (Expr, error) {
	domain := *to.Domain
	to.Domain = nil
	x, err := e.Coerce(x, to, c)
	if err != nil || e.Constrain == nil {
		return x, cmp.Or(err, notSupported("a cast to domain %s in this place", domain.Name))
	}
	if x.Node.Implied { // the column would not see that it has rounded
		x = fitNumeric(cmp.Or(digits.Stored(x.Node), x.Node.Arg(0)), x.Type, "exact")
	}
	return e.Constrain(x, domain), nil
}

// convert changes the type of x, but need not apply the modifier of to.
func (e *Env) convert(x Expr, to pgvalue.Type) (Expr, error) {
	switch from := x.Type; {
	case from.OID != pgvalue.Unknown && (isStoredKey(from) || isStoredKey(to)):
		return e.convertStored(x, to)
	case from.OID == to.OID:
		return x, nil
	case to.IsComposite() && from.Fields != nil:
		return e.repack(x, to, Assignment)
	case to.OID == pgvalue.Bit && isIntegerType(from):
		return Expr{Node: sqltree.Call.With("pg_integer_bits", x.Node, sqltree.Int(max(to.Modifier(), 1))), Type: to}, nil
	case to.OID == pgvalue.RegConfig && isOIDType(from):
		return Expr{Node: sqltree.Call.With("pg_ts_config_name", x.Node), Type: to}, nil
	case from.OID == pgvalue.Bit && isIntegerType(to):
		return castAs(sqltree.Call.With("pg_bit_integer", x.Node, sqltree.Int(8*int(to.Definition().Length))), to), nil
	case oneOf(baseOf(to), pgvalue.Record, pgvalue.Unknown):
		return x, notSupported("a cast from %s to %s", from, to)
	case from.OID == pgvalue.Unknown && x.Param != nil:
		if *x.Param = withoutModifier(to); isRegType(baseOf(to)) { // only the catalog can read names
			*x.Param = withBase(to, pgvalue.Builtin(pgvalue.Text))
		}
		return e.convert(x.current(), to)
	case from.OID == pgvalue.Unknown:
		return e.convertLiteral(x, to)
	case from.IsArray() && to.IsArray():
		return e.convertArray(x, baseOf(to))
	case categoryOf(from) == 'S', categoryOf(to) == 'S':
		text, err := e.castToText(x)
		if err != nil {
			return x, err
		}
		return e.castFromText(text, to)
	case categoryOf(from) == 'D', categoryOf(to) == 'D':
		return e.convertTime(x, withoutModifier(to)), nil
	case to.OID == pgvalue.CIDR:
		return e.callScalar("network", x)
	case categoryOf(to) == 'N':
		return e.convertNumber(x, to)
	case from.OID == pgvalue.JSONB && to.OID == pgvalue.Bool:
		return castAs(sqltree.Fill("pg_jsonb_scalar($1, 'boolean')", x.Node), to), nil
	}
	return castAs(x.Node, to), nil
}

func (e *Env) convertNumber(x Expr, to pgvalue.Type) (Expr, error) {
	switch from := x.Type; {
	case from.OID == pgvalue.JSONB:
		return implied(castAs(sqltree.Fill("pg_jsonb_scalar($1, 'number')", x.Node), inputType(to))), nil
	case isOIDType(to) && (isOIDType(from) || isRegType(to)):
		return heldAs(x, to), nil
	case x.Constant != nil && (isIntegerType(from) || from.OID == pgvalue.Numeric && !isIntegerType(to)):
		return e.parseLiteral(*x.Constant, withoutModifier(to))
	case to.OID == pgvalue.Numeric && isIntegerType(from):
		return castAs(x.Node, numericOf(wholeDigits(from), 0, false)), nil
	case to.OID == pgvalue.Numeric:
		return implied(castAs(sqltree.Call.With("pg_float_digits", x.Node, sqltree.Bool(from.OID == pgvalue.Float4)), inputType(to))), nil
	case from.OID == pgvalue.Numeric && !isIntegerType(to) && (from.Held.Precision > 15 || to.OID == pgvalue.Float4):
		return castAs(sqltree.Fill("CAST($1 AS TEXT)", x.plain()), to), nil // the direct cast would round twice
	case from.OID == pgvalue.Float8 && to.OID == pgvalue.Float4 && !x.Node.Equal(LambdaItem):
		return castAs(sqltree.Call.With("pg_real_range", x.Node), to), nil
	case from.Held.Kind == to.Held.Kind:
		return heldAs(x, to), nil
	}
	return castAs(x.Node, to), nil
}

// IsUTC reports whether the time zone is UTC under any of its usual names.
func (e *Env) IsUTC() bool {
	return slices.Contains([]string{"UTC", "Etc/UTC", "GMT"}, e.Zone.String())
}

func (e *Env) convertTime(x Expr, to pgvalue.Type) Expr {
	local := pgvalue.Builtin(pgvalue.Timestamp)
	switch {
	case x.Type.OID == to.OID:
		return x
	case x.Type.OID == pgvalue.TimeTZ, to.OID == pgvalue.TimeTZ: // each of these types reads the text of the others
		iso := &Env{Zone: e.Zone}
		text := iso.formatCall("pg_output", x.Type, x.Node, sqltree.Int(x.Type.OID), sqltree.False)
		return keyAs(castAs(iso.formatCall("pg_input", to, text, sqltree.Int(to.OID)), asKey(to)).Node, to)
	case to.OID == pgvalue.Interval:
		return castAs(sqltree.Fill("CAST($1 AS TEXT)", x.Node), to)
	case x.Type.OID == pgvalue.Interval:
		return Expr{Node: sqltree.Fill("(CAST('00:00:00' AS TIME) + $1)", x.Node), Type: to}
	case e.IsUTC() && to.OID == pgvalue.Time:
		x = heldAs(x, local)
	case e.IsUTC():
	case x.Type.OID == pgvalue.TimestampTZ:
		x = Expr{Node: sqltree.Call.With("pg_to_local", x.Node, e.zoneName()), Type: local}
	case to.OID == pgvalue.TimestampTZ:
		x = Expr{Node: sqltree.Call.With("pg_from_local", heldAs(x, local).Node, e.zoneName()), Type: to}
	}
	return heldAs(Expr{Node: x.Node, Type: x.Type}, to)
}

// LambdaItem names the element in a translation that maps an array, which only DuckDB can evaluate.
var LambdaItem = sqltree.Word.With("pg_item")

// Transform evaluates an expression over LambdaItem for each element of a list.
func Transform(list, item *sqltree.Node) *sqltree.Node {
	return sqltree.Call.With("list_transform", list, sqltree.Lambda.With(LambdaItem.Text, item))
}

// mapElements applies an expression over LambdaItem to the innermost elements of an array. Only
// DuckDB can evaluate the result unless the expression is a plain cast.
func mapElements(array, item Expr) Expr {
	t := withBase(array.Type, item.Type)
	switch {
	case item.Node.Equal(LambdaItem):
		return Expr{Node: array.Node, Type: t}
	case item.Node.Equal(castAs(LambdaItem, item.Type).Node):
		return castAs(array.Node, t)
	}
	if inner := array.Type.Element(); inner.IsArray() {
		item = mapElements(Expr{Node: LambdaItem, Type: inner}, item)
	}
	return Expr{Node: Transform(array.Node, item.Node), Type: t}
}

func (e *Env) convertArray(x Expr, base pgvalue.Type) (Expr, error) {
	if baseOf(x.Type).OID == pgvalue.Text && (isIntegerType(base) || base.OID == pgvalue.UUID) && x.Node.Calls(builtin.SettingFunction) {
		text, err := e.textFormat(x) // a policy cannot have a lambda
		to := withBase(x.Type, base)
		return castAs(sqltree.Call.With("pg_input", text.Node, sqltree.Int(to.OID)), to), err
	}
	item, err := e.convert(Expr{Node: LambdaItem, Type: baseOf(x.Type)}, base)
	y := mapElements(x, item)
	y.fromVector = x.fromVector || isVectorType(x.Type)
	return y, err
}

// applyModifier rounds, pads or truncates x or its elements.
func applyModifier(x Expr, to pgvalue.Type) Expr {
	var node *sqltree.Node
	switch width := int(to.Held.Width); {
	case baseOf(x.Type).Held.Equal(to.Held):
		return x
	case to.MissingZeros() > 0:
		return exactNumeric(x, withBase(x.Type, to))
	case to.OID == pgvalue.Numeric && wouldKeepDigits(x, to):
		return fitNumeric(x.plain(), withBase(x.Type, to), "round")
	case to.OID == pgvalue.Numeric:
		return implied(castAs(x.plain(), withBase(x.Type, to)))
	case to.OID == pgvalue.Varchar && x.Constant != nil && len(*x.Constant) <= width:
		return heldAs(x, withBase(x.Type, to))
	case x.Type.IsArray():
		return mapElements(x, applyModifier(Expr{Node: LambdaItem, Type: baseOf(x.Type)}, to))
	case to.OID == pgvalue.Varchar:
		node = sqltree.Call.With("left", x.Node, sqltree.Int(width))
	case to.OID == pgvalue.TimeTZ:
		return keyAs(sqltree.Call.With("pg_round_timetz", withKeys(x).Node, sqltree.Int(to.Modifier())), to)
	case to.OID == pgvalue.Interval:
		node = sqltree.Call.With("pg_fit_interval", x.Node, sqltree.Int(to.Modifier()))
	case to.OID == pgvalue.VarBit:
		node = sqltree.Call.With("left", x.Node, sqltree.Int(to.Modifier()))
	case to.OID == pgvalue.Bit:
		node = sqltree.Fill("rpad($*, '0')", x.Node, sqltree.Int(to.Modifier()))
	case to.OID == pgvalue.BPChar:
		node = sqltree.Fill("rpad($*, ' ')", x.Node, sqltree.Int(width))
	default:
		node = sqltree.Call.With("pg_round_"+to.Definition().Name, x.Node, sqltree.Int(width-1))
	}
	return Expr{Node: node, Type: to}
}

// Assign converts the new value of a column. The engine applies the column's modifier, so literals
// and parameters stay plain where that has the same meaning.
func (e *Env) Assign(x Expr, c pgvalue.Column) (y Expr, err error) {
	switch x = x.current(); {
	case !canCast(x.Type, c.Type, Assignment):
		return x, problem.New(problem.TypeMismatch, "column %q is of type %s but expression is of type %s", c.Name, c.Type, x.Type).
			WithHint("rewrite or cast the expression").WithState("42804")
	case c.Type.Domain != nil:
		return e.toDomain(x, c.Type, Assignment)
	case x.Null:
		return Expr{Node: sqltree.Null, Type: c.Type, Null: true}, nil
	case c.Table != 0 && isUnscaled(c.Type) && x.Type.Held.Kind.IsFloat(): // a cast would round a tiny value
		return exprOf(pgvalue.Text, sqltree.Call.With("pg_float_digits", x.Node, sqltree.Bool(x.Type.OID == pgvalue.Float4))), nil
	case isIntegerType(x.Type) && c.Type.OID == pgvalue.OID && x.Constant == nil: // its input checks the range
		return e.castFromText(castAs(x.Node, pgvalue.Builtin(pgvalue.Text)), c.Type)
	case isIntegerType(x.Type) && isIntegerType(c.Type):
		y = x
	default:
		if y, err = e.convert(x, c.Type); err != nil {
			return x, err
		}
	}
	if dimensionsOf(y.Type) > dimensionsOf(c.Type) { // Kalam would convert the inner arrays to texts
		return x, notSupported("an array with more dimensions than column %q declares", c.Name)
	}
	if !y.Type.IsArray() && !y.Type.Held.Kind.IsJSON() {
		y.Node = y.plain()
	}
	return y, nil
}

// Output converts a column of a result. An unknown value becomes text. Records, keyed types and
// the reg types keep their OID, but are then held as text.
func (e *Env) Output(x Expr) (Expr, error) {
	x = x.current()
	base := baseOf(x.Type)
	switch {
	case base.OID == pgvalue.Unknown:
		return e.Coerce(x, pgvalue.Builtin(pgvalue.Text), Implicit)
	case base.IsComposite() && base.IsAnonymous():
		x = e.restyled(x)
		x.Type.OID, x.Type.Name = withBase(x.Type, pgvalue.Builtin(pgvalue.Record)).OID, nil
		return x, nil
	case base.IsComposite(), isStoredKey(base):
		return e.restyled(x), nil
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
		return exprOf(pgvalue.Text, sqltree.Call.With("pg_inet_text", withKeys(x).Node)), nil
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
	case base.IsComposite(), isStoredKey(base):
		return e.textFormat(Expr{Node: e.restyled(x).Node, Type: withBase(t, text)})
	case t.MissingZeros() > 0:
		zeros := sqltree.String.With(strings.Repeat("0", t.MissingZeros()))
		return exprOf(pgvalue.Text, sqltree.Fill("(pg_output($1, $2, false) || $3)", x.Node, sqltree.Int(t.OID), zeros)), nil
	case t.OID == pgvalue.Record && t.Fields != nil:
		return e.recordText(x)
	case t.Held.Kind == datum.Text && t.Held.Enum == nil:
		return heldAs(Padded(x), text), nil
	case isRegType(t):
		x, err = e.callScalar(t.Definition().Name+"out", x)
		return heldAs(x, text), err
	case t.Held.Kind.IsInteger(), t.Held.Kind.IsJSON(), t.Held.Enum != nil, t.OID == pgvalue.UUID:
		return castAs(x.Node, text), nil
	case t.OID == pgvalue.Numeric && !e.Grouped && digits.Returned(x.Node) != nil:
		return exprOf(pgvalue.Text, digits.Returned(x.Node)), nil
	case t.OID == pgvalue.Numeric && x.Param != nil:
		return exprOf(pgvalue.Text, sqltree.Call.With("pg_output", x.Bare, sqltree.Int(t.OID), sqltree.False)), nil
	case base.OID == pgvalue.BPChar:
		x = e.paddedElements(x)
	case base.OID == pgvalue.Record, isRegType(base), base.Held.Enum != nil:
		x, err = e.convertArray(x, text)
	}
	return exprOf(pgvalue.Text, e.formatCall("pg_output", x.Type, x.Node, sqltree.Int(x.Type.OID), sqltree.Bool(isUnscaled(baseOf(x.Type))))), err
}

// formatCall adds the time zone and the style to a call if the text format of t depends on them.
func (e *Env) formatCall(name string, t pgvalue.Type, args ...*sqltree.Node) *sqltree.Node {
	style := e.Notation.Affecting(baseOf(t), name == "pg_input")
	escapes := baseOf(t).OID == pgvalue.Bytea && style != "" // replicas of earlier releases would ignore this style
	zoned := baseOf(t).Subtype().OID == pgvalue.TimestampTZ || t.OID == pgvalue.TimeTZ && name == "pg_input"
	if escapes || zoned && (!e.IsUTC() || style != "" && e.Zone.String() == "GMT") { // a style may show the name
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
	return n.IsCall("current_user_id") || n.IsCall("pg_current_user") || n.IsCall("jwt") && n.Arg(0).Is(sqltree.String)
}

func (e *Env) castFromText(x Expr, to pgvalue.Type) (Expr, error) {
	text, plain := pgvalue.Builtin(pgvalue.Text), withoutModifier(to)
	switch base := baseOf(to); {
	case isRegType(to):
		return e.callScalar(to.Definition().Name+"in", heldAs(x, text))
	case x.Constant != nil && x.Type.OID == pgvalue.Unknown && to.OID == pgvalue.Interval: // its fields give numbers their units
		return e.parseLiteral(*x.Constant, to)
	case x.Constant != nil && !isRegType(base):
		return e.parseLiteral(*x.Constant, plain)
	case to.IsComposite(), oneOf(to, pgvalue.MACAddr, pgvalue.Bit, pgvalue.VarBit):
		return e.inStyle("pg_row_input", plain, x.Node), nil
	case to.IsArray() && !isVectorType(to):
		return e.convertArray(castAs(sqltree.Call.With("pg_array_input", x.Node), text.Array()), base)
	case to.OID == pgvalue.JSONPath:
		return exprOf(to.OID, sqltree.Call.With("pg_jsonpath_input", x.Node)), nil
	case oneOf(to, pgvalue.Text, pgvalue.Varchar, pgvalue.BPChar, pgvalue.Citext):
		return heldAs(x, plain), nil
	case to.Held.Enum != nil, to.OID == pgvalue.JSONB:
		return castAs(x.Node, to), nil
	case isCallerCall(x.Node) && (isIntegerType(to) || oneOf(to, pgvalue.UUID, pgvalue.Bool)):
		return castAs(x.Node, to), nil
	}
	node := e.formatCall("pg_input", to, x.Node, sqltree.Int(to.OID))
	if isUnscaled(to) {
		return implied(fitNumeric(node, inputType(to), "exact")), nil
	}
	return castAs(node, inputType(to)), nil
}
