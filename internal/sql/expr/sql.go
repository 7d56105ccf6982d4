package expr

import (
	"strconv"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// SQL prints n as SQL text. DuckDB and PostgreSQL's grammar both parse it to an expression with the
// same meaning. Every operator is in parentheses and every column is quoted.
func SQL(n Node) string { return string(appendSQL(nil, n)) }

func appendSQL(dst []byte, n Node) []byte {
	switch n := n.(type) {
	case nil:
		return append(dst, "NULL"...)
	case Literal:
		return datum.AppendLiteral(dst, n.Value)
	case Column:
		return append(dst, sqlquote.Ident(n.Name)...)
	case Param:
		return strconv.AppendInt(append(dst, '$'), int64(n.Number), 10)
	case Unary:
		return appendUnary(dst, n)
	case Binary:
		dst = appendSQL(append(dst, '('), n.L)
		dst = append(append(append(dst, ' '), n.Op...), ' ')
		if pattern, escape, ok := escapedPattern(n); ok {
			dst = append(appendSQL(dst, pattern), " ESCAPE "...)
			return append(appendSQL(dst, escape), ')')
		}
		if _, _, ok := builtin.Quantifier(n.Op); ok {
			return append(appendSQL(append(dst, '('), n.R), "))"...)
		}
		return append(appendSQL(dst, n.R), ')')
	case In:
		dst = appendSQL(append(dst, '('), n.X)
		dst = append(append(dst, notWord(n.Not)...), " IN ("...)
		return append(appendSQLs(dst, n.List), "))"...)
	case Between:
		dst = appendSQL(append(dst, '('), n.X)
		dst = append(append(dst, notWord(n.Not)...), " BETWEEN "...)
		dst = append(appendSQL(dst, n.Low), " AND "...)
		return append(appendSQL(dst, n.High), ')')
	case Case:
		return appendCaseSQL(dst, n)
	case Cast:
		word := "CAST("
		if n.Try {
			word = "TRY_CAST("
		}
		dst = append(appendSQL(append(dst, word...), n.X), " AS "...)
		return append(append(dst, n.Type.Plain().Declared()...), ')')
	case Call:
		if n.Name == "interval" && len(n.Args) == 1 {
			return append(appendSQL(append(dst, "CAST("...), n.Args[0]), " AS INTERVAL)"...)
		}
		if isMarker(n) {
			return appendSQL(dst, n.Args[0])
		}
		if n.Name == attempt {
			return append(appendSQL(append(dst, "TRY("...), Rewrite(n.Args[0], withoutJoin)), ')')
		}
		if printed, ok := appendSpecialSQL(dst, n); ok {
			return printed
		}
		dst = append(append(dst, builtin.CallName(n.Name)...), '(')
		return append(appendSQLs(dst, n.Args), ')')
	case Probe:
		return appendSQL(dst, Call{Name: n.Set.Name(), Args: n.Args})
	case Array:
		return append(appendSQLs(append(dst, "ARRAY["...), n.Elems), ']')
	}
	panic("expr: SQL of a foreign node")
}

func notWord(not bool) string {
	if not {
		return " NOT"
	}
	return ""
}

func appendSQLs(dst []byte, ns []Node) []byte {
	for i, n := range ns {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = appendSQL(dst, n)
	}
	return dst
}

func appendUnary(dst []byte, n Unary) []byte {
	dst = append(dst, '(')
	switch n.Op {
	case "-", "+", "~", "NOT":
		dst = append(append(dst, n.Op...), ' ')
		dst = appendSQL(dst, n.X)
	default:
		dst = append(appendSQL(dst, n.X), ' ')
		dst = append(dst, n.Op...)
	}
	return append(dst, ')')
}

func appendCaseSQL(dst []byte, n Case) []byte {
	dst = append(dst, "CASE"...)
	if n.Operand != nil {
		dst = appendSQL(append(dst, ' '), n.Operand)
	}
	for _, w := range n.Whens {
		dst = appendSQL(append(dst, " WHEN "...), w.Cond)
		dst = appendSQL(append(dst, " THEN "...), w.Then)
	}
	if n.Else != nil {
		dst = appendSQL(append(dst, " ELSE "...), n.Else)
	}
	return append(dst, " END"...)
}
