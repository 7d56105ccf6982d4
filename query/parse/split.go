package parse

import (
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

// maxTokens bounds the number of tokens in a statement. The literals of VALUES count too.
const maxTokens = 2_000_000

// Split cuts a batch into its statements without parsing them. It drops empty statements, also
// those of comments alone. The error is a *problem.Error SyntaxError.
func Split(sql string) ([]Piece, error) {
	if err := checkText(sql); err != nil {
		return nil, err
	}
	return split(sql)
}

// SplitVerbatim is Split for another dialect. It leaves the texts of the statements as they are.
func SplitVerbatim(sql string) ([]Piece, error) {
	if err := checkText(sql); err != nil {
		return nil, err
	}
	return splitWith(sql, true)
}

// split is Split without checkText.
func split(sql string) ([]Piece, error) { return splitWith(sql, false) }

func splitWith(sql string, verbatim bool) ([]Piece, error) {
	var pieces []Piece
	for at := 0; at < len(sql); {
		statement, end, err := scanStatement(sql[at:])
		if err != nil {
			return pieces, InStatement(err, len(pieces)+1)
		}
		if len(statement) > 0 {
			p, err := newPiece(sql, at, statement, verbatim)
			if err != nil {
				return pieces, InStatement(err, len(pieces)+1)
			}
			pieces = append(pieces, p)
		}
		at += end
	}
	return pieces, nil
}

// CheckDepth returns an error if a statement is too deeply nested or too long.
func CheckDepth(sql string) error {
	_, _, err := scanStatement(sql)
	return err
}

// scanStatement returns the tokens of the first statement in a text, without the semicolon after
// it, and the byte at which the next statement may begin.
func scanStatement(text string) (statement tokens, end int, err error) {
	const usual = 32 // tokens
	var depth depthMeter
	for t := range Tokens(text) {
		if t.IsSymbol(";") && (!depth.within() || !statement.isExecuteAs()) {
			return statement, t.End, nil
		}
		if len(statement) == cap(statement) { // append alone would copy a long one more often
			statement = slices.Grow(statement, max(usual, len(statement)))
		}
		statement = append(statement, t)
		var wrong *problem.Error
		switch {
		case t.Kind == TokenUnclosed:
			wrong = unclosed(t, statement)
		case !depth.add(t), len(statement) > maxTokens:
			wrong = problem.New(problem.Unsupported, "statement is too deeply nested or too long")
		default:
			continue
		}
		begin := statement[0].Start
		return nil, 0, wrong.At(CharPosition(text[begin:], t.Start-begin))
	}
	return statement, len(text), nil
}

// unclosed returns the error for a text, name or comment without an end.
func unclosed(t Token, statement tokens) *problem.Error {
	what, hint := "quoted string", "a quote within a text is doubled: 'it''s'"
	switch t.Text[0] {
	case '"':
		what, hint = "quoted identifier", ""
	case '$':
		what, hint = "dollar-quoted string", ""
	case '/':
		what, hint = "comment", ""
	}
	shown := near(t.Text)
	if slices.ContainsFunc(statement, func(t Token) bool { return t.Is("password") || t.Is("storage") }) {
		shown = t.Text[:1] // the rest may be a password
	}
	return problem.New(problem.SyntaxError, "unterminated %s at or near %q", what, shown).WithHint("%s", hint)
}

// near returns the beginning of s for an error message.
func near(s string) string {
	const most = 24
	if utf8.RuneCountInString(s) <= most {
		return s
	}
	return string([]rune(s)[:most]) + "..."
}

// checkText refuses text that is not UTF-8 or contains a NUL character. The parsers take C strings
// in UTF-8, so they would read such text differently from each other.
func checkText(sql string) error {
	if i := strings.IndexByte(sql, 0); i >= 0 {
		return problem.New(problem.SyntaxError, "the text contains a NUL character").At(CharPosition(sql, i))
	}
	if !utf8.ValidString(sql) {
		return problem.New(problem.SyntaxError, "the text is not valid UTF-8")
	}
	return nil
}
