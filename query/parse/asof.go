package parse

import (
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
