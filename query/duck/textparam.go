package duck

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/duck/internal/vector"
	"kalamlog.dev/kalam/query/parse"
)

// DuckDB would round a text parameter such as "19.99" to the integer type that it meets. It tells at
// most one type for a parameter, none in arithmetic, and none after a parameter without a type. So
// variants of the query are prepared to find the uses that expr.ExactTexts would replace.

// maxExamined limits the bytes of the variants of one query. At least minExamined uses are examined.
const (
	maxExamined = 256 << 10
	minExamined = 32
)

// integerOperand matches DuckDB's error for arithmetic of an integer with a UUID.
var integerOperand = regexp.MustCompile(`'([-*%&|]|//|<<|>>|mod)\((UUID, (INTEGER\w*|[A-Z]+INT)|(INTEGER\w*|[A-Z]+INT), UUID)\)'`)

// textUses finds the types that a prepared query gives to its text parameters.
type textUses struct {
	conn     *Conn
	stmt     capi.PreparedStatement
	sql      string
	params   []datum.Value
	places   []parse.Parameter
	counts   map[int]int // of the places, by number
	examined int
}

// exactTexts returns a query and its parameters with numbers in place of texts, if stmt, which is sql
// prepared, would otherwise round one of them.
func (c *Conn) exactTexts(ctx context.Context, stmt capi.PreparedStatement, sql string, params []datum.Value) (string, []datum.Value, error) {
	if !slices.ContainsFunc(params, expr.IsFractionText) {
		return sql, params, nil
	}
	u := &textUses{conn: c, stmt: stmt, sql: numberQuestions(sql), params: params, counts: map[int]int{}}
	u.places = parse.Parameters(u.sql)
	for _, p := range u.places {
		if p.Number < 1 || p.Number > min(len(params), int(capi.NParams(stmt))) {
			return sql, params, nil // bind reports it
		}
		u.counts[p.Number]++
	}
	uses, numbers, lossy := parse.ValueParameters(u.sql), map[parse.Parameter]datum.Value{}, false
	for _, fractions := range []bool{true, false} { // whole numbers matter only if a fraction is lost
		for _, p := range uses {
			v := params[p.Number-1]
			if v.Kind() != datum.Text || !expr.IsNumberText(v) || expr.IsFractionText(v) != fractions || isCast(u.sql, p) {
				continue
			}
			t, err := u.typeOf(ctx, p)
			if err != nil {
				return "", nil, err
			}
			number, loses := expr.NumberOfText(v, t)
			numbers[p], lossy = number, lossy || loses
		}
		if !lossy {
			return sql, params, nil
		}
	}
	sql, params = withNumbers(u.sql, params[:len(u.counts)], uses, numbers)
	return sql, params, nil
}

// withNumbers gives each use its number, unless that is NULL. A parameter that is also used as text is
// split in two. The others keep their names, which may be part of the names of columns.
func withNumbers(sql string, params []datum.Value, uses []parse.Parameter, numbers map[parse.Parameter]datum.Value) (string, []datum.Value) {
	isText, target := map[int]bool{}, map[int]int{}
	for _, p := range uses {
		isText[p.Number] = isText[p.Number] || numbers[p].IsNull()
	}
	params = slices.Clone(params)
	var b strings.Builder
	at := 0
	for _, p := range uses {
		switch {
		case numbers[p].IsNull():
			continue
		case target[p.Number] != 0:
		case isText[p.Number]:
			params = append(params, numbers[p])
			target[p.Number] = len(params)
		default:
			params[p.Number-1], target[p.Number] = numbers[p], p.Number
		}
		fmt.Fprintf(&b, "%s$%d", sql[at:p.At], target[p.Number])
		at = p.End
	}
	return b.String() + sql[at:], params
}

// typeOf returns the integer or DECIMAL type to which a use is cast, or else the zero Type.
func (u *textUses) typeOf(ctx context.Context, use parse.Parameter) (datum.Type, error) {
	if u.counts[use.Number] == 1 {
		if t, known := exactType(u.stmt, use.Number); known {
			return t, nil
		}
	}
	u.examined++
	if u.examined > max(minExamined, maxExamined/len(u.sql)) {
		return datum.Type{}, nil
	}
	t, failure := u.probe(use, func(p parse.Parameter) bool { return p == use })
	if isHarmless(failure) && u.counts[use.Number] > 1 && strings.Contains(failure, "GROUP BY") { // which repeats the use
		t, failure = u.probe(use, func(p parse.Parameter) bool { return p.Number == use.Number })
	}
	if !isHarmless(failure) {
		return t, u.conn.failed(ctx, failure)
	}
	return t, nil
}

// isHarmless reports whether the transaction continues after the result of a preparation.
func isHarmless(failure string) bool {
	return failure == "" || slices.Contains([]string{"Binder", "Catalog", "Parser"}, parseError(failure).Type)
}

// probe is typeOf with the variants in which only the chosen places are not constants.
func (u *textUses) probe(use parse.Parameter, chosen func(parse.Parameter) bool) (_ datum.Type, failure string) {
	t, known, failure := u.conn.typeOfParameter(u.variant(chosen, "$1"))
	if known || !isHarmless(failure) || !inArithmetic(u.sql, use) {
		return t, failure
	}
	if _, _, failure = u.conn.typeOfParameter(u.variant(chosen, "CAST(NULL AS UUID)")); integerOperand.MatchString(failure) {
		return datum.Type{Kind: datum.BigInt}, ""
	}
	return t, failure
}

// exactType returns the type of a parameter if it is an integer or a DECIMAL. known is false if stmt
// determines no type.
func exactType(stmt capi.PreparedStatement, number int) (t datum.Type, known bool) {
	switch want := capi.ParamType(stmt, capi.IdxT(number)); {
	case vector.ParameterKind(want).IsInteger() || want == capi.TypeTinyInt || want == capi.TypeHugeInt || want == capi.TypeUBigInt:
		return datum.Type{Kind: datum.BigInt}, true
	case want == capi.TypeDecimal:
		decimal := capi.ParamLogicalType(stmt, capi.IdxT(number))
		defer capi.DestroyLogicalType(&decimal)
		return datum.Type{Kind: datum.Decimal, Precision: capi.DecimalWidth(decimal), Scale: capi.DecimalScale(decimal)}, true
	default:
		return t, want != capi.TypeInvalid
	}
}

// following returns the first token after a parameter that is not a closing parenthesis.
func following(sql string, p parse.Parameter) parse.Token {
	t := parse.TokenAt(sql, p.End)
	for t.IsSymbol(")") {
		t = parse.TokenAt(sql, t.End)
	}
	return t
}

// isCast reports whether a use of a parameter is the whole operand of an explicit cast.
func isCast(sql string, p parse.Parameter) bool {
	t, before := following(sql, p), strings.TrimRight(sql[:p.At], "( \t\r\n")
	if t.Is("as") {
		return strings.EqualFold(before[max(0, len(before)-len("cast")):], "cast")
	}
	return t.IsSymbol(":") && strings.Count(sql[p.End:t.Start], ")") <= strings.Count(sql[len(before):p.At], "(")
}

// inMod matches the text before an argument of mod.
var inMod = regexp.MustCompile(`(?i)\bmod\s*(\(([^()]|\([^()]*\))*,)?$`)

// arithmeticSigns are the characters of the operators that convert a text to an integer.
const arithmeticSigns = "-*%/&|<>"

// inArithmetic reports whether a use of a parameter may be an operand of arithmetic that takes a text.
func inArithmetic(sql string, p parse.Parameter) bool {
	before, after := strings.TrimRight(sql[:p.At], "( \t\r\n"), following(sql, p)
	return before != "" && strings.ContainsAny(before[len(before)-1:], arithmeticSigns) || inMod.MatchString(before) ||
		after.Kind == parse.TokenSymbol && strings.ContainsAny(after.Text, arithmeticSigns)
}

// variant returns the query with the text with in the chosen places, and constants in the others.
func (u *textUses) variant(chosen func(parse.Parameter) bool, with string) string {
	var b strings.Builder
	at := 0
	for _, p := range u.places {
		text := with
		if !chosen(p) {
			text = constantSQL(u.params[p.Number-1])
		}
		b.WriteString(u.sql[at:p.At] + " " + text + " ")
		at = p.End
	}
	return b.String() + u.sql[at:]
}

// typeOfParameter prepares sql and returns exactType of its first parameter, or DuckDB's error.
func (c *Conn) typeOfParameter(sql string) (t datum.Type, known bool, failure string) {
	var stmt capi.PreparedStatement
	defer capi.DestroyPrepare(&stmt)
	if capi.Prepare(c.conn, sql, &stmt) == capi.StateError {
		return t, false, capi.PrepareError(stmt)
	}
	t, known = exactType(stmt, 1)
	return t, known, ""
}

// constantSQL returns a constant that binds as a parameter with the value v does.
func constantSQL(v datum.Value) string {
	switch k := v.Kind(); {
	case k == datum.Null:
		return "NULL"
	case k == datum.Text: // a literal, which takes the type of what it meets
		return expr.SQL(expr.Literal{Value: v})
	case k.IsInteger(): // more operators take an INTEGER than a BIGINT
		return fmt.Sprintf("CAST(%d AS INTEGER)", min(max(v.Int(), -1<<30), 1<<30))
	case k == datum.Decimal || k == datum.Double || k == datum.Bool:
		return "CAST('" + v.String() + "' AS " + datum.CommonType(v).String() + ")"
	case k == datum.List && datum.CommonType(v).Elem.Kind == datum.Null:
		return "[]"
	}
	return "CAST(NULL AS " + datum.CommonType(v).String() + ")"
}

// numberQuestions returns sql with $1, $2, ... in place of the parameters that are written ?.
func numberQuestions(sql string) string {
	var b strings.Builder
	at, n := 0, 0
	for t := range parse.Tokens(sql) {
		if t.IsSymbol("?") && parse.TokenAt(sql, t.End).Kind != parse.TokenNumber {
			n++
			fmt.Fprintf(&b, "%s $%d ", sql[at:t.Start], n)
			at = t.End
		}
	}
	return b.String() + sql[at:]
}
