package parse

import (
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Batch splits a batch of statements and parses each of them. A syntax error is a *problem.Error
// SyntaxError with the number of the statement and the 1-based position of the character in it.
func Batch(sql string) ([]Parsed, error) {
	pieces, err := Split(sql)
	if err != nil {
		return nil, err
	}
	out := make([]Parsed, 0, len(pieces))
	for i, p := range pieces {
		s, err := Parse(p)
		if err != nil {
			return nil, InStatement(p.WithOriginalPosition(err), i+1)
		}
		out = append(out, s)
	}
	return out, nil
}

// Parse parses one of the statements that Split returns. Positions in errors refer to p.Text;
// p.WithOriginalPosition turns them into positions in the statement as it was sent.
func Parse(p Piece) (Parsed, error) {
	s, err := parseStatement(&p)
	err = explainSyntax(p.text, err)
	return Parsed{Statement: s, Text: p.text, Offset: p.offset, Params: p.params, changes: p.changes}, err
}

// Expr parses one expression.
func Expr(sql string) (expr.Node, error) {
	const before = "SELECT "
	if err := checkText(sql); err != nil {
		return nil, err
	}
	pieces, err := split(before + sql)
	if err != nil {
		return nil, shift(err, len(before))
	}
	if len(pieces) != 1 {
		return nil, problem.New(problem.SyntaxError, "expected one expression")
	}
	n, err := parseExpr(pieces[0], translator{})
	return n, shift(pieces[0].WithOriginalPosition(err), len(before))
}

// parseExpr parses SELECT and an expression, which t translates.
func parseExpr(p Piece, t translator) (expr.Node, error) {
	stmt, err := parsePG(&p)
	if err != nil {
		return nil, err
	}
	s := stmt.GetSelectStmt()
	if s == nil || len(s.TargetList) != 1 || !plainSelect(s) || len(s.FromClause) > 0 || s.WhereClause != nil ||
		s.LimitCount != nil || len(s.SortClause) > 0 || s.TargetList[0].GetResTarget().GetName() != "" {
		return nil, problem.New(problem.SyntaxError, "expected one expression")
	}
	t.Piece = p
	return t.node(s.TargetList[0].GetResTarget().GetVal())
}

// parseStatement chooses a parser by the statement's first word. On return p.changes lists the
// parts that were hidden from PostgreSQL's grammar.
func parseStatement(p *Piece) (Statement, error) {
	first := p.tokens.peek()
	switch word := first.Name(); {
	case p.write != nil:
		return p.write, nil
	case p.IsPostgres():
		_, err := parsePG(p)
		return Postgres{}, err
	case p.tokens.isNative():
		return parseNative(p)
	case first.Is("purge"):
		return parsePurge(p)
	case word == "insert", word == "with" && writes(p.tokens, "insert"):
		return parseInsert(p)
	case word == "with" && writes(p.tokens, "update", "delete"):
	case first.IsSymbol("("), slices.Contains(queryWords(), word):
		return parseSelect(*p), nil
	case slices.Contains(refusedWords(), word):
		return nil, problem.New(problem.Unsupported, "%s is not supported", strings.ToUpper(word)).At(1).WithHint("%s", insteadOf(word))
	}
	return parseDefinition(p, func() Piece { return p.hideExpressions() })
}

// parseDefinition parses a statement with PostgreSQL's grammar, from which it hides the queries
// inside the statement. If that fails and less is not nil, it parses the text that less returns, in
// which more is hidden.
func parseDefinition(p *Piece, less func() Piece) (Statement, error) {
	p.hideQueries()
	stmt, err := parsePG(p)
	if err != nil {
		if less == nil {
			return nil, err
		}
		hidden := less()
		var still error
		if stmt, still = parsePG(&hidden); still != nil {
			return nil, err
		}
		*p = hidden
	}
	t := translator{Piece: *p}
	return t.statement(stmt)
}

// writes reports whether the statement after a WITH clause begins with one of the words: INSERT,
// UPDATE or DELETE.
func writes(statement tokens, words ...string) bool {
	parts := statement.clauses("select", "insert", "update", "delete", "from", "values", "table")
	for _, word := range words {
		if _, ok := parts[word]; ok {
			_, query := parts["select"]
			return !query
		}
	}
	return false
}

// queryWords returns the first words of queries. DuckDB's parser checks those.
func queryWords() []string {
	return []string{"select", "with", "from", "values", "table", "pivot", "pivot_wider", "unpivot", "pivot_longer", "summarize"}
}

// refusedWords returns the first words of DuckDB's statements that are not supported and that
// pg_query does not know, or gives another meaning.
func refusedWords() []string {
	return []string{
		"attach", "detach", "install", "load", "pragma", "use", "export", "import", "copy",
		"checkpoint", "force", "vacuum", "analyze",
		"lock", "listen", "notify", "cluster", "reindex",
	}
}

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
		if t.IsSymbol(";") && (!depth.within() || !statement.isExecuteAs()) && !statement.inAtomicBody() {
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
	if slices.ContainsFunc(statement, func(t Token) bool { return t.Is("password") || t.Is("storage") || isConnectorNoun(t) }) {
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
