package parse

import (
	"errors"
	"math/big"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"github.com/pganalyze/pg_query_go/v6/parser"

	"kalamlog.dev/kalam/internal/problem"
)

// constantWords returns the replacements for the constants that DuckDB reads differently from
// PostgreSQL, such as E'\u00e4' and 0x10. Each is replaced by its plainest spelling.
func constantWords(text string, statement tokens) ([]word, error) {
	var words []word
	var escaped []Part
	for i := 0; i < len(statement); i++ {
		t := statement[i]
		if t.Kind == TokenNumber {
			if plain := plainNumber(t.Text); plain != t.Text {
				words = append(words, respelling(text, Part{t.Start, t.End}, plain))
			}
		} else if n := statement[i:].escapedString(text); n > 0 {
			escaped = append(escaped, statement[i:i+n].part())
			i += n - 1
		}
	}
	if len(escaped) == 0 {
		return words, nil
	}
	values, err := decodeStrings(text, escaped)
	if err != nil {
		return nil, invalidEscape(text, escaped, err)
	}
	for i, p := range escaped {
		words = append(words, respelling(text, p, "'"+strings.ReplaceAll(values[i], "'", "''")+"'"))
	}
	return words, nil
}

// respelling replaces a constant, and keeps it apart from a token that directly precedes it.
func respelling(text string, p Part, with string) word {
	if p.Start > 0 && (isWordPart(text[p.Start-1]) || text[p.Start-1] == '\'') {
		with = " " + with
	}
	return word{p.Start, p.End - p.Start, with}
}

// plainNumber returns a numeric constant in base ten, and a fraction with one zero at most before
// its point. DuckDB derives the type of 007.5 and .5 from the number of digits.
func plainNumber(text string) string {
	switch {
	case text[0] == '.':
		return "0" + text
	case text[0] != '0' || len(text) < 3 || text[1] == '.':
		return text
	case isRadix(text[1]):
		if n, ok := new(big.Int).SetString(text, 0); ok && len(text) < 256 {
			return n.String()
		}
	case strings.Contains(text, "."):
		return plainNumber(strings.TrimLeft(text, "0_"))
	}
	return text
}

// escapedString returns the number of tokens of the string constant with which ts begins, if it has
// escapes or continues on another line. Otherwise it returns 0.
func (ts tokens) escapedString(text string) int {
	n := 1
	unicode := len(ts) > 2 && ts[1].IsSymbol("&") && ts[0].Is("u") && ts[2].Start == ts[0].Start+2
	if unicode {
		n = 3
	}
	first := ts[n-1]
	if first.Kind != TokenString || first.Text[0] == '$' {
		return 0
	}
	for n < len(ts) && ts[n].Kind == TokenString && ts[n].Text[0] == '\'' && strings.Contains(text[ts[n-1].End:ts[n].Start], "\n") {
		n++
	}
	if unicode && n+1 < len(ts) && ts[n].Is("uescape") && ts[n+1].Kind == TokenString {
		n += 2
	}
	if n == 1 && first.Text[0] == '\'' {
		return 0
	}
	return n
}

// decodeStrings returns the values that PostgreSQL's grammar gives to string constants.
func decodeStrings(text string, constants []Part) ([]string, error) {
	written := make([]string, len(constants))
	for i, p := range constants {
		written[i] = p.Of(text)
	}
	tree, err := pg.Parse("SELECT " + strings.Join(written, ","))
	if err != nil {
		return nil, err
	}
	var values []string
	for _, s := range tree.Stmts {
		for _, item := range s.Stmt.GetSelectStmt().GetTargetList() {
			if v := item.GetResTarget().GetVal().GetAConst().GetSval(); v != nil {
				values = append(values, v.Sval)
			}
		}
	}
	if len(values) != len(constants) {
		return nil, errors.New("the grammar found other strings than the lexer")
	}
	return values, nil
}

// invalidEscape returns the error for the first constant that decodeStrings refuses. The message
// does not quote the constant, which may be a password.
func invalidEscape(text string, constants []Part, err error) error {
	at := constants[0].Start
	for i, p := range constants {
		if _, wrong := decodeStrings(text, constants[i:i+1]); wrong != nil {
			at, err = p.Start, wrong
			break
		}
	}
	message := "invalid escape in a string"
	if e := (*parser.Error)(nil); errors.As(err, &e) {
		message, _, _ = strings.Cut(e.Message, " at or near")
	}
	return problem.New(problem.SyntaxError, "%s", message).At(charPosition(text, at)).
		WithHint("a text is UTF-8 without NUL characters; write bytes as X'00ff'")
}

// numericType returns the type that a cast of operand to NUMERIC without a precision stands for. A
// constant keeps all its digits, and has at least the scale of a NUMERIC column, because values beside
// it are converted to its type. A factor has no more digits than it needs: those of a product add up.
// Other values get the type of a NUMERIC column.
func numericType(operand tokens, factor bool) string {
	const (
		column      = "decimal(38,10)"
		columnScale = 10
		precision   = 38
		wide        = 19 // whole digits; with fewer, DuckDB limits products to 18 digits
	)
	for operand.peek().IsSymbol("(") || operand.peek().IsSymbol("-") {
		operand.next()
	}
	constant := operand.next()
	if slices.ContainsFunc(operand, func(t Token) bool { return !t.IsSymbol(")") }) {
		return column
	}
	digits := constant.Text
	if constant.Kind == TokenString {
		digits = strings.TrimLeft(strings.Trim(digits, "' "), "+-")
	} else if constant.Kind != TokenNumber {
		return column
	}
	digits, exponent, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(digits, "_", "")), "e")
	whole, fraction, _ := strings.Cut(digits, ".")
	shift, _ := strconv.ParseInt(exponent, 10, 16)
	if whole+fraction == "" || strings.Trim(whole+fraction, "0123456789") != "" {
		return column
	}
	before := min(max(len(strings.TrimLeft(whole, "0"))+int(shift), 0), precision)
	least := columnScale
	if factor {
		least = 0
	}
	scale := min(max(len(fraction)-int(shift), least), precision-before)
	return "decimal(" + strconv.Itoa(min(max(before, wide)+scale, precision)) + "," + strconv.Itoa(scale) + ")"
}
