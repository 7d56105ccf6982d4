package parse

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// ExplainUnknownColumn completes the error for a column that does not exist. It adds the position
// of the name in the statement's text, and a hint if the user probably meant something other than a
// column.
func ExplainUnknownColumn(text string, p *problem.Error) *problem.Error {
	name := p.Subject
	if p.Code != problem.UnknownColumn || name == "" || p.Reason == problem.NotInTable {
		return p
	}
	if p.Position == 0 {
		p = p.At(Locate(text, name))
	}
	runes := []rune(text)
	if p.Position == 0 || p.Position > len(runes) {
		return p
	}
	first := runes[p.Position-1]
	plain := strings.Trim(name, "‘’“”„«»`")
	switch kind := builtin.FunctionKindOf(name); {
	case plain != name, p.Hint == "" && (first == '"' || first == '`'):
		return p.WithHint("a text is written in single quotes: '%s'", plain)
	case first != '"' && (kind == funckind.Clock || kind == funckind.Random):
		return p.WithHint("a function is called with parentheses: %s()", name)
	case p.Hint == "" && strings.EqualFold(name, "rowid"):
		return p.WithHint("rows are known by their primary key")
	}
	return p
}
