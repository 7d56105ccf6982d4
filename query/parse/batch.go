package parse

import (
	"slices"
	"strings"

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
		"attach", "detach", "install", "load", "pragma", "use", "export", "import", "copy", "call",
		"checkpoint", "force", "vacuum", "analyze",
		"lock", "listen", "notify", "do", "cluster", "reindex",
	}
}
