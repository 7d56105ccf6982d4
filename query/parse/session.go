package parse

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// SetSetting is SET [LOCAL] Name = Values, or RESET Name if Values is empty.
type SetSetting struct {
	Name   string // empty for RESET ALL
	Values []string
	Local  bool
	Next   *SetSetting // a further assignment of the same statement, or nil
}

// ShowSetting is SHOW Name, or SHOW ALL if Name is empty.
type ShowSetting struct{ Name string }

// Prepare is PREPARE Name [(Types)] AS Statement.
type Prepare struct {
	Name      string
	Types     []string
	Statement string
}

// Execute is EXECUTE Name [(Arguments)].
type Execute struct {
	Name      string
	Arguments []expr.Node
}

// Deallocate is DEALLOCATE Name, or DEALLOCATE ALL if Name is empty.
type Deallocate struct{ Name string }

func (SetSetting) statement()  {}
func (ShowSetting) statement() {}
func (Prepare) statement()     {}
func (Execute) statement()     {}
func (Deallocate) statement()  {}

// UsesSession reports whether a statement has one of the types of this file.
func (p Piece) UsesSession() bool {
	ts := p.tokens
	switch first := ts.peek(); {
	case first.Is("set"):
		return ts.controlWord() == ""
	case first.Is("execute"):
		return !ts.isExecuteAs()
	case first.Is("show"):
		name := ts[1:].peek()
		return strings.Contains(name.Name(), "_") || len(ts) > 2 && ts[2].IsSymbol(".") || slices.ContainsFunc([]string{"all", "role", "time", "timezone", "transaction"}, name.Is)
	default:
		return first.Is("reset") || first.Is("prepare") || first.Is("deallocate")
	}
}

// session reads what follows the first word of a statement for which usesSession holds.
func (n *native) session(word string) Statement {
	switch word {
	case "set":
		return n.set()
	case "reset":
		return SetSetting{Name: n.allOr(n.settingName)}
	case "show":
		return ShowSetting{Name: n.allOr(n.settingName)}
	case "deallocate":
		n.accept("prepare")
		return Deallocate{Name: n.allOr(n.nonEmptyName)}
	case "prepare":
		return n.prepare()
	}
	x := Execute{Name: n.nonEmptyName()}
	for _, part := range n.optionalList() {
		argument, err := Expr(part.Of(n.text))
		if x.Arguments = append(x.Arguments, argument); err != nil {
			n.fail(shift(err, 1-part.At(n.text)))
		}
	}
	return x
}

func (n *native) allOr(name func() string) string {
	if n.accept("all") {
		return ""
	}
	return name()
}

func (n *native) nonEmptyName() string {
	if n.tok.Name() == "" {
		n.unexpected()
	}
	return n.identifier()
}

func (n *native) settingName() string {
	switch {
	case n.accept("time"):
		n.expect("zone")
		return "timezone"
	case n.accept("transaction"):
		n.expect("isolation", "level")
		return "transaction_isolation"
	case n.accept("schema"):
		return "search_path"
	case n.accept("session"), n.tok.Is("authorization"):
		n.expect("authorization")
		return "session_authorization"
	}
	parts := []string{n.nonEmptyName()}
	for n.err == nil && n.acceptSymbol(".") {
		parts = append(parts, n.identifier())
	}
	return strings.ToLower(strings.Join(parts, "."))
}

func (n *native) set() SetSetting {
	x := SetSetting{Local: n.accept("local")}
	if !x.Local && n.accept("session") && n.accept("characteristics") {
		return n.characteristics()
	}
	bare := slices.ContainsFunc([]string{"time", "schema", "role", "session", "authorization"}, n.tok.Is)
	x.Name = n.settingName()
	if !n.acceptSymbol("=") && (!bare || n.tok.Is("to")) {
		n.expect("to")
	}
	if n.accept("default") {
		return x
	}
	x.Values = commaSeparated(n, n.settingValue)
	return x
}

func (n *native) settingValue() string {
	if n.acceptSymbol("-") {
		return "-" + n.literal()
	}
	return n.literal()
}

// characteristics reads what follows SET SESSION CHARACTERISTICS.
func (n *native) characteristics() SetSetting {
	n.expect("as", "transaction")
	var modes Transaction
	n.transactionModes(&modes)
	level := SetSetting{Name: "default_transaction_isolation", Values: []string{modes.Isolation}}
	if modes.ReadOnly == nil {
		return level
	}
	x := SetSetting{Name: "default_transaction_read_only", Values: []string{strconv.FormatBool(*modes.ReadOnly)}}
	if modes.Isolation != "" {
		x.Next = &level
	}
	return x
}

func (n *native) prepare() Prepare {
	x := Prepare{Name: n.nonEmptyName()}
	for _, part := range n.optionalList() {
		x.Types = append(x.Types, part.Of(n.text))
	}
	if n.expect("as"); !n.tok.IsSymbol("(") && !slices.ContainsFunc(append(queryWords(), "insert", "update", "delete", "merge"), n.tok.Is) {
		n.unexpected()
	}
	x.Statement, n.at = n.text[n.tok.Start:], len(n.tokens)
	n.advance()
	return x
}

// optionalList reads a list in parentheses, if there is one.
func (n *native) optionalList() (items []Part) {
	if !n.tok.IsSymbol("(") {
		return nil
	}
	rest := n.tokens[n.at+1:]
	for _, item := range rest.until().list() {
		if n.advance(); len(item) == 0 {
			n.unexpected()
		}
		items, n.at = append(items, item.part()), n.at+len(item)-1
		n.advance()
	}
	n.expectSymbol(")")
	return items
}

// WithoutLocks returns the text of a statement with spaces in place of its locking clauses.
func (p Piece) WithoutLocks() string {
	text := []byte(p.text)
	for i, t := range p.tokens {
		if rest := p.tokens[i:]; t.Is("for") && slices.ContainsFunc([]string{"update", "share", "no", "key"}, rest[1:].peek().Is) {
			clause := rest.until("limit", "offset", "fetch", "on", "returning").part()
			copy(text[clause.Start:], strings.Repeat(" ", clause.End-clause.Start))
		}
	}
	return string(text)
}

// Params returns the highest number n of a parameter $n.
func (p Piece) Params() int { return p.params }
