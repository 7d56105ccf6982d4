package pgfunc

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Unmodified returns the base type of t without a length or a scale.
func Unmodified(t pgvalue.Type) pgvalue.Type { return withoutModifier(t) }

// ParameterTypes returns the types to which PostgreSQL casts the arguments of a built-in function or an
// operator. A type is zero if the parameter accepts any, or if the call is invalid.
func (e *Env) ParameterTypes(name string, args []Expr) []pgvalue.Type {
	types := make([]pgvalue.Type, len(args))
	if isComparisonOperator(name) && len(args) == 2 {
		if t, ok := comparedAs(args[0].Type, args[1].Type); ok {
			types[0], types[1] = t, t
		}
	} else if o, err := resolve(e.overloads(name), Call{Name: name, Args: args}); err == nil {
		element, _ := o.elementType(args)
		for i := range types {
			switch p := o.param(i); {
			case p == "anyarray":
				types[i] = element.Array()
			case p != "any" && strings.HasPrefix(p, "any"):
				types[i] = element
			default:
				types[i] = o.paramType(i)
			}
		}
	}
	if len(args) == 1 && args[0].Type.OID == pgvalue.BPChar && isAmong(name, "length char_length character_length octet_length") {
		types[0] = args[0].Type
	}
	if len(args) == 2 && (isComparisonOperator(name) || slices.Contains([]string{"+", "-", "*", "/"}, name)) {
		keepWithinFamily(assumeSameType(args), types)
	}
	return types
}

// families has the groups of types that PostgreSQL's operators mix without a cast.
var families = map[uint32]string{
	pgvalue.Int2: "integer", pgvalue.Int4: "integer", pgvalue.Int8: "integer", pgvalue.Float4: "float", pgvalue.Float8: "float",
	pgvalue.Date: "time", pgvalue.Timestamp: "time", pgvalue.TimestampTZ: "time", pgvalue.Text: "text", pgvalue.Name: "text",
}

func keepWithinFamily(operands []Expr, types []pgvalue.Type) {
	for i, x := range operands {
		if family := families[x.Type.OID]; family != "" && family == families[types[i].OID] {
			types[i] = withoutModifier(x.Type)
		}
	}
}
