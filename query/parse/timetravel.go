package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// AsOf is a time travel clause. It follows the name of a table and selects an earlier state of
// it: AS OF POSITION value or AS OF TIMESTAMP value, or in DuckDB's and Snowflake's syntax AT
// (VERSION => value) or AT (TIMESTAMP => value).
type AsOf struct {
	At, End    int // the clause, from byte At to before byte End
	IsPosition bool
	Value      string // the text of an expression
}

// AsOfClauses finds the time travel clauses in a query. rest is the query with spaces in their
// place, because DuckDB's parser does not accept them.
func AsOfClauses(text string) (rest string, found []AsOf, err error) {
	if folded := strings.ToLower(text); !strings.Contains(folded, "position") && !strings.Contains(folded, "timestamp") && !strings.Contains(folded, "version") {
		return text, nil, nil
	}
	rest = text
	var before, last Token
	for ts := scan(text); len(ts) > 0; {
		t := ts.next()
		m, isAsOf, err := ts.asOf(text, before, last, t)
		if err != nil {
			return rest, nil, err
		}
		if isAsOf {
			found = append(found, m)
			rest = rest[:m.At] + strings.Repeat(" ", m.End-m.At) + rest[m.End:]
		}
		before, last = last, t
	}
	return rest, found, nil
}

// asOf takes the rest of a time travel clause of text. a, b and c are the last three tokens; ok is
// false if they do not begin such a clause.
func (ts *tokens) asOf(text string, a, b, c Token) (m AsOf, ok bool, err error) {
	m = AsOf{At: a.Start, IsPosition: c.Is("position") || c.Is("version")}
	switch {
	case !m.IsPosition && !c.Is("timestamp"):
		return m, false, nil
	case a.Is("as") && b.Is("of"):
		value := ts.next()
		m.End = value.End
		if value.IsSymbol("(") {
			m.End = ts.closing().End
		} else if value.Kind != TokenString && value.Kind != TokenParam {
			at := value.Start
			if value.Kind == TokenEnd {
				at = len(text)
			}
			return m, false, problem.New(problem.SyntaxError, "AS OF %s takes a text, a parameter, or an expression in parentheses", strings.ToUpper(c.Text)).
				At(CharPosition(text, at))
		}
		m.Value = text[value.Start:m.End]
	case a.Is("at") && b.IsSymbol("("):
		equal, greater := ts.next(), ts.next()
		if !equal.IsSymbol("=") || !greater.IsSymbol(">") {
			return m, false, nil // a call of a function
		}
		m.End = ts.closing().End
		m.Value = text[greater.End:max(greater.End, m.End-1)]
	default:
		return m, false, nil
	}
	return m, m.End > 0, nil
}

// IsAlias reports whether text can be the alias of a table: a name, AS and a name, or nothing.
func IsAlias(text string) bool {
	rest := scan(text)
	rest.accept("as")
	t := rest.next()
	return t.Kind == TokenEnd || t.Name() != "" && len(rest) == 0
}

// Changes is a call of CHANGES(table [, since => value] [, until => value]).
type Changes struct {
	At           int    // byte at which the name of the table begins
	Start, End   int    // the bytes of the whole call
	Since, Until string // the texts of expressions, or empty
}

// ChangesCalls finds the calls of CHANGES in a query. In rest, all of a call except the name of its
// table is replaced by spaces, so that it is planned and authorized like any use of that table.
func ChangesCalls(text string) (rest string, found []Changes, err error) {
	if !strings.Contains(strings.ToLower(text), "changes") {
		return text, nil, nil
	}
	out := []byte(text)
	var last Token
	for ts := scan(text); len(ts) > 0; {
		t := ts.next()
		if t.Is("changes") && precedesTable(last) && ts.peek().IsSymbol("(") {
			after := ts[1:]
			if closing := after.closing(); closing.End > 0 && !after.beginsCTEBody() {
				c, name, err := changesCall(text, t, ts[1:len(ts)-len(after)-1].list())
				if err != nil {
					return text, nil, err
				}
				c.Start, c.End = t.Start, closing.End
				copy(out[t.Start:], strings.Repeat(" ", name.Start-t.Start))
				copy(out[name.End:], strings.Repeat(" ", closing.End-name.End))
				found, ts = append(found, c), after
			}
		}
		last = t
	}
	return string(out), found, nil
}

func precedesTable(t Token) bool {
	return t.Is("from") || t.Is("join") || t.IsSymbol(",") || t.IsSymbol("(")
}

// beginsCTEBody reports whether ts follow the column list of a common table expression.
func (ts tokens) beginsCTEBody() bool {
	first, second := ts.next(), ts.next()
	return first.Is("as") && (second.IsSymbol("(") || second.Is("not") || second.Is("materialized")) || first.Is("using") && second.Is("key")
}

func changesCall(text string, word Token, arguments []tokens) (c Changes, name Part, err error) {
	invalid := problem.New(problem.SyntaxError, "CHANGES takes the name of a table and the named arguments since and until").
		WithHint("write CHANGES(orders, since => '2026-03-01 12:00:00+00')").At(CharPosition(text, word.Start))
	name = arguments[0].part()
	if names, _, end := QualifiedName(text, name.Start); len(names) == 0 || end != name.End || slices.Contains(names, "*") {
		return c, name, invalid
	}
	c.At = name.Start
	for _, a := range arguments[1:] {
		key, value := a.next(), &c.Since
		if key.Is("until") {
			value = &c.Until
		}
		if !key.Is("since") && !key.Is("until") || *value != "" || !a.next().IsSymbol("=") || !a.next().IsSymbol(">") || len(a) == 0 {
			return c, name, invalid
		}
		*value = text[a.part().Start:a.part().End]
	}
	return c, name, nil
}
