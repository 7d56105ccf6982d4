package pgfunc

import (
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/sqltree"
)

func addressSignatures() []Signature {
	var o overloadSet
	o.template("<< <<= >> >>= &&", "", "(inet, inet) bool", "pg_inet_test($*, '$n')")
	o.template("host", "", "(inet) text", "pg_inet_host($1)")
	o.template("masklen family", "", "(inet) int4", "pg_inet_$n($1)")
	o.template("network", "", "(inet) cidr", "pg_inet_network($1)")
	o.template("netmask", "", "(inet) inet", "pg_inet_netmask($1)")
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

// CheckStorable refuses the types that only expressions can have.
func CheckStorable(t pgvalue.Type) error {
	if !t.IsKeyed() {
		return nil
	}
	return problem.New(problem.Unsupported, "a column of type %s is not supported", t).
		WithHint("store an address as text and a range as two columns, and convert them in queries")
}
