package parse

import (
	"errors"
	"math/big"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"github.com/pganalyze/pg_query_go/v6/parser"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// constantWords returns the replacements for the constants that DuckDB reads differently from
// PostgreSQL, such as E'\u00e4' and 0x10. Each is replaced by its plainest spelling. If a string has
// an invalid escape, constantWords returns an error, and the replacements of all other constants.
func constantWords(text string, statement tokens) (words []word, err error) {
	var escaped []tokens
	for i := 0; i < len(statement); i++ {
		t := statement[i]
		if t.Kind == TokenNumber {
			if plain := plainNumber(t.Text); plain != t.Text {
				words = append(words, respelling(text, Part{t.Start, t.End}, plain))
			}
		} else if n := statement[i:].escapedString(text); n > 0 {
			escaped = append(escaped, statement[i:i+n])
			i += n - 1
		}
	}
	if len(escaped) == 0 {
		return words, nil
	}
	all, some := decodeStrings(escaped)
	for i, constant := range escaped {
		values := all[min(i, len(all)):]
		if some != nil {
			var wrong error
			if values, wrong = decodeStrings(escaped[i : i+1]); wrong != nil {
				if err == nil {
					err = invalidEscape(wrong).At(CharPosition(text, constant[0].Start))
				}
				continue
			}
		}
		words = append(words, respelling(text, constant.part(), sqlquote.String(values[0])))
	}
	return words, err
}

// respelling replaces a constant, and keeps it apart from a token that directly precedes it. A
// plain string stays next to a prefix, as in X'00'.
func respelling(text string, p Part, with string) word {
	if p.Start > 0 && text[p.Start] != '\'' && (isWordPart(text[p.Start-1]) || text[p.Start-1] == '\'') {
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
	for n < len(ts) && ts[n].Kind == TokenString && ts[n].Text[0] == '\'' && continues(text[ts[n-1].End:ts[n].Start]) {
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
func decodeStrings(constants []tokens) ([]string, error) {
	written := make([]string, len(constants))
	for i, constant := range constants {
		// The grammar's library does not accept comments between the parts of a constant.
		var b strings.Builder
		for j, t := range constant {
			if j > 0 && constant[j-1].End < t.Start {
				b.WriteByte('\n')
			}
			b.WriteString(t.Text)
		}
		written[i] = b.String()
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

// invalidEscape converts an error of decodeStrings. The message does not quote the constant, which
// may be a password.
func invalidEscape(err error) *problem.Error {
	message := "invalid escape in a string"
	if e := (*parser.Error)(nil); errors.As(err, &e) {
		message, _, _ = strings.Cut(e.Message, " at or near")
	}
	hint := "a text is UTF-8 without NUL characters; write bytes as X'00ff'"
	if strings.Contains(message, "Unicode") {
		hint = `write a character as E'\u00e4' or U&'\00e4', and a backslash as \\`
	}
	return problem.New(problem.SyntaxError, "%s", message).WithHint("%s", hint)
}
