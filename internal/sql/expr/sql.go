package expr

import (
	"math"
	"strconv"
	"strings"
)

// SQL prints n as SQL text. DuckDB and PostgreSQL's grammar both parse it to an expression with the
// same meaning. Every operator is in parentheses and every column is quoted.
func SQL(n Node) string { return string(appendSQL(nil, n)) }

func appendSQL(dst []byte, n Node) []byte {
	switch n := n.(type) {
	case nil:
		return append(dst, "NULL"...)
	case Literal:
		return appendLiteral(dst, n.Value)
	case Column:
		return appendIdentifier(dst, n.Name)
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
		if _, _, ok := quantifier(n.Op); ok {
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
		if n.Name == lambda {
			return appendSQL(append(appendSQL(append(dst, "lambda "...), n.Args[0]), ": "...), n.Args[1])
		}
		dst = append(append(dst, callName(n.Name)...), '(')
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

func appendIdentifier(dst []byte, name string) []byte {
	dst = append(dst, '"')
	dst = append(dst, strings.ReplaceAll(name, `"`, `""`)...)
	return append(dst, '"')
}

func appendQuoted(dst []byte, s string) []byte {
	dst = append(dst, '\'')
	dst = append(dst, strings.ReplaceAll(s, "'", "''")...)
	return append(dst, '\'')
}

func appendLiteral(dst []byte, v Value) []byte {
	switch v.kind {
	case Null, Bool, SmallInt, Integer, BigInt, tinyInt, hugeInt:
		return appendSigned(dst, appendText(nil, v))
	case Decimal:
		return appendDecimalLiteral(dst, v)
	case Text:
		return appendQuoted(dst, v.str)
	case Double:
		if f := v.float(); f == f && !math.IsInf(f, 0) {
			return appendSigned(dst, strconv.AppendFloat(nil, f, 'e', -1, 64))
		}
	case Real, Blob, Date, Time, Timestamp, TimestampTZ, UUID, JSON, JSONB, Interval: // a cast of their text
	case List:
		dst = append(dst, "ARRAY["...)
		for i, e := range *v.list {
			if i > 0 {
				dst = append(dst, ", "...)
			}
			dst = appendLiteral(dst, e)
		}
		return append(dst, ']')
	default:
		panic(v.wrong("literal"))
	}
	dst = append(dst, "CAST("...)
	dst = appendQuoted(dst, castableText(v))
	dst = append(append(dst, " AS "...), v.kind.String()...)
	return append(dst, ')')
}

// castableText returns a text whose cast is v. The usual text of a blob may look like the hex
// format, as \x00AB does; then each byte is escaped.
func castableText(v Value) string {
	text := v.String()
	if _, ambiguous := parseHexFormat(text); !ambiguous || v.kind != Blob || len(v.str) == 1 {
		return text
	}
	var escaped []byte
	for _, c := range []byte(v.str) {
		escaped = append(escaped, '\\', 'x', hexDigits[c>>4], hexDigits[c&15])
	}
	return string(escaped)
}

// appendDecimalLiteral writes a decimal so that DuckDB gives its text the type that Compile gives
// the literal: 5. is a DECIMAL(1,0).
func appendDecimalLiteral(dst []byte, v Value) []byte {
	text := appendText(nil, v)
	t := TypeOf(v)
	switch {
	case t.Scale == 0 && !wholeLiteral(v):
		text = append(text, '.')
	case t.Precision == maxPrecision && t.Scale == maxPrecision:
		text = appendTextAs(nil, v, t)
	}
	return appendSigned(dst, text)
}

// wholeLiteral reports whether a decimal literal is an integer beyond BIGINT.
func wholeLiteral(v Value) bool {
	_, small := v.int128().int64()
	return v.scale == 0 && !small
}

func appendSigned(dst, text []byte) []byte {
	if len(text) > 0 && text[0] == '-' {
		return append(append(append(dst, '('), text...), ')')
	}
	return append(dst, text...)
}
