package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// Changes is a call of CHANGES(table [, since => value] [, until => value]).
type Changes struct {
	At           int    // byte at which the name of the table begins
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
