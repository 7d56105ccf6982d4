package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// isNative reports whether this package's own grammar parses a statement. PostgreSQL's grammar
// lacks some statements. Others have expressions or queries in DuckDB's dialect, which it cannot
// parse.
func (ts tokens) isNative() bool {
	first := ts.peek()
	if first.Kind != TokenWord {
		return false
	}
	rest := ts[1:]
	switch word := first.Name(); word {
	case "flush", "kill", "show", "describe", "desc", "subscribe", "explain", "compact", "repair", "storage", "clear", "merge", "take", "refresh", "decode", "undrop":
		return true
	case "execute", "set", "reset", "prepare", "deallocate":
		return true
	case "create":
		return rest.peek().Is("storage") || isConnectorNoun(rest.peek()) || rest.isAboutRights() || rest.isView() || rest.isTableAs() || rest.isSchemaWithOptions() ||
			rest.isDerived(word) || rest.isAboutKafka(word)
	case "alter", "drop":
		return rest.peek().Is("storage") || isConnectorNoun(rest.peek()) || rest.isAboutRights() || rest.isDerived(word) || rest.isAboutKafka(word)
	default:
		return ts.controlWord() != ""
	}
}

// isAboutRights reports whether a statement is about users, roles, tokens or row policies. ts begins after
// its first word, as in the functions below.
func (ts tokens) isAboutRights() bool {
	return slices.ContainsFunc([]string{"user", "role", "token", "policy"}, ts.peek().Is)
}

// isView reports whether CREATE is about a view.
func (ts tokens) isView() bool {
	other := slices.IndexFunc(ts, func(t Token) bool {
		return !slices.ContainsFunc([]string{"or", "replace", "temp", "temporary", "recursive", "materialized"}, t.Is)
	})
	return other >= 0 && ts[other].Is("view")
}

// isTableAs reports whether CREATE is CREATE TABLE AS.
func (ts tokens) isTableAs() bool {
	if !ts.next().Is("table") {
		return false
	}
	ts.until("as")
	return ts.peek().Is("as")
}

// isSchemaWithOptions reports whether CREATE is CREATE SCHEMA with a WITH clause, which PostgreSQL lacks.
func (ts tokens) isSchemaWithOptions() bool {
	const longest = len([...]string{"schema", "if", "not", "exists", "name", "authorization", "role", "with"})
	return ts.peek().Is("schema") && slices.ContainsFunc(ts[:min(len(ts), longest)], func(t Token) bool { return t.Is("with") })
}

// isExecuteAs reports whether a whole statement is EXECUTE AS.
func (ts tokens) isExecuteAs() bool {
	return len(ts) > 1 && ts[0].Is("execute") && ts[1].Is("as")
}

// native parses statements token by token, without PostgreSQL's grammar. It keeps the first error
// and ignores later ones.
type native struct {
	Piece
	at  int   // how many tokens are taken
	tok Token // the next one, not yet taken
	err error

	secret func(Token) bool // whether errors must not show a token; nil: they show any
}

func parseNative(p *Piece) (Statement, error) {
	n := &native{Piece: *p}
	n.advance()
	var s Statement
	if word := n.tokens[0].Name(); n.UsesSession() {
		s = n.finish(n.session(word))
	} else {
		s = n.statement(word)
	}
	p.changes = n.changes
	if n.err == nil && s == nil {
		n.unexpected()
	}
	return s, n.err
}

// statement reads what follows the first word of a statement.
func (n *native) statement(word string) Statement {
	switch word {
	case "flush":
		n.expect("table")
		return n.finish(FlushTable{Table: n.tableName()})
	case "compact":
		n.expect("table")
		return n.finish(CompactTable{Table: n.tableName()})
	case "repair":
		return n.repair()
	case "storage":
		n.expect("check")
		return n.finish(CheckStorage{Name: n.identifier()})
	case "kill":
		return n.kill()
	case "undrop":
		return n.finish(n.undrop())
	case "clear":
		if n.accept("dropped") {
			return n.finish(n.clearDropped())
		}
		if n.accept("statistics") {
			return n.finish(ClearStatistics{})
		}
		n.expect("cache")
		return n.finish(ClearCache{})
	case "show":
		return n.show()
	case "subscribe":
		n.expect("to")
		return n.subscribe()
	case "explain":
		return n.explain()
	case "decode":
		return n.decode()
	case "take":
		return n.take()
	case "refresh":
		return n.derived(word)
	case "merge":
		return n.merge()
	case "execute":
		return n.executeAs()
	case "create", "alter", "drop":
		return n.definition(word)
	case "describe", "desc":
		return n.describe()
	default:
		return n.control(word)
	}
}

// definition reads what follows CREATE, ALTER or DROP.
func (n *native) definition(word string) Statement {
	switch {
	case n.tokens[n.at:].isDerived(word):
		return n.derived(word)
	case word == "drop" && n.accept("topic"):
		return n.dropTopic()
	case n.accept("topic"):
		return n.createTopic()
	case word == "create" && n.accept("schema"):
		return n.createSchema()
	case n.accept("storage"):
		return n.storage(word)
	case isConnectorNoun(n.tok):
		return n.connector(word)
	case n.accept("consumer"):
		return n.resetOffsets()
	case n.accept("policy"):
		return n.policy(word)
	case n.accept("role"):
		return n.role(word, false)
	case n.accept("user"):
		return n.role(word, true)
	case n.accept("token") && word == "create":
		return n.createToken()
	case word == "alter":
		return n.rotateTokenKey()
	case word == "drop":
		return n.dropToken()
	case n.accept("table"):
		return n.tableAs()
	}
	return n.createView()
}

func (n *native) kill() Statement {
	if n.accept("job") {
		return n.finish(KillJob{ID: n.literal()})
	}
	if n.accept("query") {
		return n.finish(KillQuery{ID: n.literal()})
	}
	n.expect("live", "query")
	return n.finish(KillLiveQuery{ID: n.literal()})
}

func (n *native) subscribe() Statement {
	if n.err != nil {
		return nil
	}
	return Subscribe{Select: parseSelect(n.rest())}
}

func (n *native) explain() Statement {
	if n.accept("queue") {
		return n.finish(Explain{Noun: "queue", Derived: n.tableName()})
	}
	if n.accept("materialized") {
		n.expect("view")
		return n.finish(Explain{Noun: "materialized view", Derived: n.tableName()})
	}
	e := Explain{Analyze: n.accept("analyze")}
	if n.err != nil || n.tok.Kind == TokenEnd {
		return nil
	}
	at, rest := n.tok.Start, n.rest()
	var inner Statement
	var err error
	if start, _ := rest.tokens.lockingQuery(); start == 0 || rest.FirstWord() == "select" {
		rest, err = rest.withoutLocking()
	}
	if err == nil {
		inner, err = parseStatement(&rest)
	}
	if err != nil {
		n.fail(shift(err, -(CharPosition(n.text, at) - 1)))
		return nil
	}
	e.Of, n.changes = inner, moved(rest.changes, at)
	return e
}

// rest returns the remaining text as a statement of its own.
func (n *native) rest() Piece {
	at := n.tok.Start
	left := n.tokens[n.at:].moved(-at)
	return Piece{text: n.text[at:], tokens: left, offset: n.offset + at, params: n.params, changes: postgresChanges(left)}
}

func (n *native) finish(s Statement) Statement {
	if n.err == nil && n.tok.Kind != TokenEnd {
		n.unexpected()
	}
	return s
}

// advance takes a token.
func (n *native) advance() {
	n.at = min(n.at+1, len(n.tokens))
	if n.tok = n.tokens[n.at:].peek(); n.tok.Kind == TokenEnd {
		n.tok.Start, n.tok.End = len(n.text), len(n.text)
	}
}

func (n *native) fail(err error) {
	if n.err == nil {
		n.err = err
	}
}

func (n *native) unexpected() {
	if n.tok.Kind == TokenEnd {
		n.fail(errUnexpectedEnd.At(CharPosition(n.text, len(n.text))))
		return
	}
	if n.secret != nil && n.secret(n.tok) {
		n.fail(problem.New(problem.SyntaxError, "syntax error").At(n.position()).WithHint("%s", n.secretHint()))
		return
	}
	n.fail(unexpectedToken(n.tok.Text).At(n.position()))
}

func (n *native) accept(word string) bool {
	if !n.tok.Is(word) {
		return false
	}
	n.advance()
	return true
}

// expect takes the given words in order.
func (n *native) expect(words ...string) {
	for _, word := range words {
		n.expectOne(word)
	}
}

func (n *native) acceptSymbol(s string) bool {
	if !n.tok.IsSymbol(s) {
		return false
	}
	n.advance()
	return true
}

func (n *native) expectSymbol(s string) {
	if !n.acceptSymbol(s) {
		n.unexpected()
	}
}

// position returns the character position of the next token.
func (n *native) position() int { return CharPosition(n.text, n.tok.Start) }

// cascade takes an optional RESTRICT or CASCADE, and reports whether it is CASCADE.
func (n *native) cascade() bool { return !n.accept("restrict") && n.accept("cascade") }

func (n *native) expectOne(words ...string) {
	if n.err == nil && !slices.ContainsFunc(words, n.accept) {
		n.unexpected()
	}
}

// ifExists reads IF EXISTS. It returns false if that is not there.
func (n *native) ifExists() bool {
	if !n.accept("if") {
		return false
	}
	n.expect("exists")
	return true
}

// ifNotExists reads IF NOT EXISTS. It returns false if that is not there.
func (n *native) ifNotExists() bool {
	if !n.accept("if") {
		return false
	}
	n.expect("not", "exists")
	return true
}

func (n *native) identifier() string {
	if n.tok.Kind != TokenWord && n.tok.Kind != TokenQuoted {
		n.unexpected()
		return ""
	}
	w := n.tok.Name()
	n.advance()
	return w
}

func (n *native) tableName() TableName {
	name := TableName{Position: n.position()}
	name.Name = n.identifier()
	if n.acceptSymbol(".") {
		name.Namespace, name.Name = name.Name, n.identifier()
	}
	return name
}

// literal reads 'text', or a bare word or number.
func (n *native) literal() string {
	t := n.tok
	switch {
	case t.Kind == TokenString && strings.HasPrefix(t.Text, "'"):
		n.advance()
		return sqlquote.Unquote(t.Text)
	case t.Kind == TokenNumber:
		n.advance()
		return t.Text
	}
	return n.identifier()
}

// nameList reads (a, b).
func (n *native) nameList() []string {
	var names []string
	n.list(func() { names = append(names, n.identifier()) })
	return names
}

// options reads (name = value, ...).
func (n *native) options() []Option {
	var out []Option
	n.list(func() {
		name := n.identifier()
		n.expectSymbol("=")
		sign := ""
		if n.acceptSymbol("-") {
			sign = "-"
		}
		out = append(out, Option{Name: name, Value: sign + n.literal()})
	})
	return out
}

// list takes a list in parentheses, and calls item to take each of its items.
func (n *native) list(item func()) {
	n.expectSymbol("(")
	for more := true; more && n.err == nil; more = n.acceptSymbol(",") {
		item()
	}
	n.expectSymbol(")")
}

// commaSeparated takes one or more items without parentheses.
func commaSeparated[T any](n *native, item func() T) []T {
	all := []T{item()}
	for n.err == nil && n.acceptSymbol(",") {
		all = append(all, item())
	}
	return all
}
