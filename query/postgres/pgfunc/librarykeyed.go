package pgfunc

import (
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func addressSignatures() []Signature {
	var o overloadSet
	o.template("<< <<= >> >>= &&", "", "(inet, inet) bool", "pg_inet_test($*, '$n')")
	o.template("host", "", "(inet) text", "pg_inet_host($1)")
	o.template("masklen family", "", "(inet) int4", "pg_inet_$n($1)")
	o.template("network", "", "(inet) cidr", "pg_inet_network($1)")
	o.template("netmask broadcast", "", "(inet) inet", "pg_inet_$n($1)")
	o.template("hostmask", "", "(inet) inet", "pg_inet_not(pg_inet_netmask($1))")
	o.template("inet_same_family", "", "(inet, inet) bool", "(pg_inet_family($1) = pg_inet_family($2))")
	o.template("~", "", "(inet) inet", "pg_inet_not($1)")
	o.template("&", "", "(inet, inet) inet", "pg_inet_and($*)")
	o.template("|", "", "(inet, inet) inet", "pg_inet_or($*)")
	o.template("+", "", "(inet, int8) inet", "pg_inet_add($*)")
	o.template("+", "", "(int8, inet) inet", "pg_inet_add($2, $1)")
	o.template("-", "", "(inet, int8) inet", "pg_inet_add($1, 0 - $2)")
	o.template("-", "", "(inet, inet) int8", "pg_inet_distance($*)")
	o.template("set_masklen", "", "(inet, int4) inet", "pg_inet_set_masklen($*)")
	o.template("set_masklen", "", "(cidr, int4) cidr", "pg_inet_network(pg_inet_set_masklen($*))")
	return o
}

func rangeSignatures() []Signature {
	const ranges = "int4range int8range numrange daterange tsrange tstzrange"
	var o overloadSet
	o.template("@> <@ && << >> &< &> -|-", ranges, "(T, T) bool", "pg_range_test($*, '$n')")
	o.template("+ - * range_merge", ranges, "(T, T) T", "pg_range_combine($*, '$n')")
	o.template("isempty lower_inc upper_inc lower_inf upper_inf", ranges, "(T) bool", "pg_range_is($1, '$n')")
	for name := range strings.FieldsSeq(ranges) {
		t := pgvalue.Named(name).Subtype()
		subtype, end := t.Definition().Name, fmt.Sprintf(", %d)", t.OID)
		o.scalar(name, name, "("+subtype+", "+subtype+", text?) T", spelled("pg_range_make($1, $2, $3"+end, "'[)'"))
		o.template("@>", name, "(T, "+subtype+") bool", "pg_range_has($1, $2"+end)
		o.template("<@", name, "("+subtype+", T) bool", "pg_range_has($2, $1"+end)
		o.emit("lower upper", name, "(T) "+subtype, func(c Call) Expr {
			node := sqltree.Call.With("pg_range_bound", c.Args[0].Node, sqltree.String.With(c.Name), sqltree.Int(t.OID))
			if t.OID == pgvalue.Numeric {
				return fitNumeric(node, inputType(t), "exact")
			}
			return castAs(node, t)
		})
	}
	return o
}

// keyedOutput converts an address or a range, or those in an array, to the text that a client receives.
func (e *Env) keyedOutput(x Expr) (Expr, error) {
	if !x.Type.IsArray() {
		return e.textFormat(x)
	}
	item, err := e.textFormat(Expr{Node: LambdaItem, Type: baseOf(x.Type)})
	return mapElements(x, item), err
}

// isStoredKey reports whether t is an address or a range that is held as text, as in a column.
func isStoredKey(t pgvalue.Type) bool { return t.Held.Base().Kind == datum.Text && t.IsKeyed() }

// AsStored returns t in the form in which a column or a field holds it.
func AsStored(t pgvalue.Type) pgvalue.Type {
	if t.IsKeyed() {
		t.Held = t.Stored().Plain()
	}
	return t
}

func asKey(t pgvalue.Type) pgvalue.Type { return withBase(t, pgvalue.Builtin(baseOf(t).OID)) }

// withKeys converts stored addresses and ranges to their keys.
func withKeys(x Expr) Expr {
	switch {
	case !isStoredKey(x.Type):
		return x
	case x.Type.IsArray():
		return mapElements(x, withKeys(Expr{Node: LambdaItem, Type: baseOf(x.Type)}))
	}
	return castAs(sqltree.Call.With("pg_input", x.Node, sqltree.Int(x.Type.OID)), asKey(x.Type))
}

// keyAs converts a scalar from the form of a query to that in which t holds it.
func keyAs(key *sqltree.Node, t pgvalue.Type) Expr {
	if isStoredKey(t) {
		key = sqltree.Call.With("pg_output", key, sqltree.Int(t.OID), sqltree.False)
	}
	return Expr{Node: key, Type: t}
}

// convertStored is convert if one of the types is a stored address or range.
func (e *Env) convertStored(x Expr, to pgvalue.Type) (Expr, error) {
	switch {
	case !isStoredKey(to):
		return e.convert(withKeys(x), to)
	case x.Type.OID == to.OID && isStoredKey(x.Type):
		return x, nil
	case x.Type.OID == to.OID && x.Constant != nil:
		return e.parseLiteral(*x.Constant, to)
	}
	key, err := e.convert(x, asKey(to))
	if err != nil {
		return x, err
	}
	text := sqltree.Call.With("pg_output", key.Node, sqltree.Int(to.OID), sqltree.False)
	return fromCanonical(text, AsStored(key.Type)), nil
}

// keyedComparison returns the form in which addresses or ranges of the type t are compared. Equal values
// have the same text, so an equality can use the key or index of a column.
func keyedComparison(op string, t, l, r pgvalue.Type) pgvalue.Type {
	if !isStoredKey(l) {
		l, r = r, l
	}
	if (op == "=" || op == "<>") && isStoredKey(l) && (r.OID == l.OID || r.OID == pgvalue.Unknown && l.OID == t.OID) {
		return l
	}
	return asKey(t)
}

// asNetwork reads a literal beside a cidr column as a cidr if it is one. It may also be any other inet.
func (e *Env) asNetwork(x, other Expr) Expr {
	if x.Type.OID == pgvalue.Unknown && x.Constant != nil && other.Type.OID == pgvalue.CIDR && isStoredKey(other.Type) {
		if network, err := e.parseLiteral(*x.Constant, other.Type); err == nil {
			return network
		}
	}
	return x
}

func bitSignatures() []Signature {
	var o overloadSet
	o.template("length bit_length", "", "(bit) int4", "CAST(length($1) AS INTEGER)")
	o.template("get_bit", "", "(bit, int4) int4", "CAST(CASE WHEN $2 < 0 THEN '' ELSE substr($1, $2 + 1, 1) END AS INTEGER)")
	o.template("||", "", "(varbit, varbit) varbit", "($1 || $2)")
	return o
}
