package parse

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"github.com/pganalyze/pg_query_go/v6/parser"

	"kalamlog.dev/kalam/internal/problem"
)

// change replaces a part of a statement's text, from byte at to before byte end, in the text that
// PostgreSQL's grammar parses.
type change struct {
	at, end int
	with    string
	hides   hidden // what the replaced part is, if DuckDB has to check it
}

// postgresChanges returns what PostgreSQL's grammar reads differently in a statement.
func postgresChanges(statement tokens) []change {
	var changes []change
	var last Token
	for i, t := range statement {
		switch {
		case t.IsSymbol("//"):
			changes = append(changes, change{t.Start, t.End, "% ", hiddenNothing})
		case t.IsSymbol("[") && last.beforeOperand():
			changes = append(changes, change{t.Start, t.Start, "ARRAY", hiddenNothing})
		case t.Is("interval"):
			changes = append(changes, interval(t, statement[i+1:])...)
		case t.Is("lambda") && last.IsSymbol(",") && statement[i+1:].beginWithVariable():
			changes = append(changes, change{t.Start, statement[i+2].End, statement[i+1].Text + " =>", hiddenNothing})
		case t.Is("try_cast") && statement[i+1:].peek().IsSymbol("("):
			changes = append(changes, change{t.Start, t.End, "CAST", hiddenNothing})
		case t.isOperator() && (!last.isOperator() || last.End < t.Start):
			op := statement[i:].operator()
			if with := standIn(op); with != "" && !last.beforeOperand() {
				changes = append(changes, change{t.Start, t.Start + len(op), with, hiddenNothing})
			}
		}
		last = t
	}
	slices.SortStableFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	return changes
}

// standIn returns what PostgreSQL's grammar reads in place of a binary operator to which it would
// give another precedence than DuckDB does. It returns "" for other operators.
func standIn(op string) string {
	switch op {
	case "==":
		return "<>" // not =, which SET would take for an assignment
	case "~", "!~", "~*", "!~*", "~~", "!~~", "~~*", "!~~*":
		return " LIKE "
	}
	return ""
}

// moved returns the changes with their offsets increased by by.
func moved(changes []change, by int) []change {
	out := slices.Clone(changes)
	for i := range out {
		out[i].at, out[i].end = out[i].at+by, out[i].end+by
	}
	return out
}

// parsePG parses one statement with PostgreSQL's grammar. Locations in the tree are byte offsets in
// the text that pgText returns.
func parsePG(p *Piece) (*pg.Node, error) {
	var text string
	text, p.places = p.pgText()
	p.counted = &counted{}
	tree, err := pg.Parse(text)
	if err != nil {
		return nil, pgProblem(*p, err)
	}
	if len(tree.Stmts) != 1 {
		return nil, problem.New(problem.SyntaxError, "expected one statement")
	}
	return tree.Stmts[0].Stmt, nil
}

func pgProblem(p Piece, err error) error {
	var e *parser.Error
	if !errors.As(err, &e) {
		return problem.New(problem.Unsupported, "statement is too deeply nested or too long").Because(err)
	}
	position := p.sourcePosition(e.Cursorpos)
	if position <= 0 || strings.Contains(e.Message, "end of input") {
		position = CharPosition(p.text, len(p.text))
	}
	return GrammarError(p.asWritten(e)).At(position)
}

// asWritten returns the message of a syntax error with the user's token in place of its stand-in.
func (p Piece) asWritten(e *parser.Error) string {
	before, _, quotes := strings.Cut(e.Message, ` at or near "`)
	if !quotes || len(p.changes) == 0 {
		return e.Message
	}
	text, _ := p.pgText()
	chars := []rune(text)
	if written := p.replaced(len(string(chars[:min(max(e.Cursorpos-1, 0), len(chars))]))); written != "" {
		return before + ` at or near "` + written + `"`
	}
	return e.Message
}

// pgText returns the text that PostgreSQL's grammar parses, and the byte offset of each change in
// it. In this text ARRAY[1] stands for [1], INTERVAL '1 DAY' for INTERVAL 1 DAY, and % for //:
// PostgreSQL would give // another precedence than DuckDB, but % has the right one. Likewise LIKE
// stands for ~ and its relatives, and CAST for TRY_CAST.
func (p Piece) pgText() (text string, places []int) {
	if len(p.changes) == 0 {
		return p.text, nil
	}
	var b strings.Builder
	last := 0
	for _, c := range p.changes {
		b.WriteString(p.text[last:c.at])
		places = append(places, b.Len())
		b.WriteString(c.with)
		last = c.end
	}
	b.WriteString(p.text[last:])
	return b.String(), places
}

// source converts a byte offset in pgText into one in the statement's text.
func (p Piece) source(at int) int {
	i, _ := slices.BinarySearch(p.places, at)
	if i == 0 {
		return at
	}
	c := p.changes[i-1]
	return max(c.at, at-p.places[i-1]-len(c.with)+c.end)
}

// replaced returns the part of the statement's text for which the token at a byte offset in pgText
// stands. It returns "" if the token is the statement's own.
func (p Piece) replaced(at int) string {
	i, _ := slices.BinarySearch(p.places, at+1)
	if i == 0 || at >= p.places[i-1]+len(p.changes[i-1].with) {
		return ""
	}
	return p.text[p.changes[i-1].at:p.changes[i-1].end]
}

// sourcePosition converts a character position in pgText into one in the statement's text.
func (p Piece) sourcePosition(position int) int {
	if len(p.changes) == 0 {
		return position
	}
	text, _ := p.pgText()
	chars := []rune(text)
	before := string(chars[:min(max(position-1, 0), len(chars))])
	return CharPosition(p.text, p.source(len(before)))
}

// beforeOperand reports whether an operand can follow the token. If so, a [ after it begins a list;
// otherwise the [ belongs to a subscript or a type.
func (t Token) beforeOperand() bool {
	if t.Kind == TokenSymbol {
		return t.Text != ")" && t.Text != "]"
	}
	return t.Kind == TokenWord && slices.Contains([]string{
		"select", "returning", "values", "where", "on", "having", "set", "by", "and", "or", "not", "in", "between", "like", "ilike", "from", "case", "when",
		"then", "else", "distinct", "all", "default", "qualify",
	}, t.Name())
}
