package parse

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// Template is a query whose literals in comparisons are replaced by parameters. Queries that differ
// only in these literals have the same Text, so they need to be parsed only once.
type Template struct {
	Text     string        // the query with a parameter in place of each literal
	Params   int           // highest parameter of the query itself; the literals have those after it
	Literals []datum.Value // the values of these parameters
}

// Built is a query that was printed from a tree, and so need not be parsed.
type Built struct {
	Text     string
	Template Template
	// Query returns what ParseRelational would return for the template.
	Query func() (*Relational, error)
}

// TemplateOf returns the template of a query. ok is false if it has no literals in comparisons, or
// if its text is too unusual to be sure.
//
// TemplateOf does not parse sql. The template of an invalid query may be valid, and that of a valid
// query invalid: if the template fails, the query itself has to be parsed.
func TemplateOf(sql string) (t Template, ok bool) {
	b := templater{src: sql}
	for next := range Tokens(sql) {
		switch {
		case next.Kind == TokenUnclosed, next.Kind == TokenParam && !b.param(next):
			return Template{}, false
		case b.compared() && (next.Kind == TokenNumber || next.Kind == TokenString):
			if TokenAt(sql, next.End).IsSymbol(":") {
				break // the digits of a literal that is cast to NUMERIC determine the type
			}
			if !b.take(next) {
				return Template{}, false
			}
		}
		b.follow(next)
	}
	return b.template(), len(b.literals) > 0
}

type templater struct {
	src      string
	last     Token
	list     bool // inside the parentheses of IN
	params   int
	places   []Part // where the literals are
	literals []datum.Value
}

func (b *templater) param(t Token) bool {
	n, err := strconv.Atoi(t.Text[1:])
	b.params = max(b.params, n)
	return err == nil && n < 1<<15
}

// compared reports whether the next token is an operand of a comparison, and may be a parameter.
func (b *templater) compared() bool {
	switch b.last.Kind {
	case TokenSymbol:
		return strings.Contains("=<>", b.last.Text) || b.list && (b.last.Text == "(" || b.last.Text == ",")
	case TokenWord:
		return slices.Contains([]string{"like", "ilike", "between", "and"}, b.last.Name())
	default:
		return false
	}
}

// take adds a literal. It returns false if the value of the literal is not certain.
func (b *templater) take(t Token) bool {
	if rest := b.src[t.End:]; rest != "" && (isWordPart(rest[0]) || rest[0] == '.' || rest[0] == '\'') {
		return false
	}
	var v datum.Value
	switch {
	case t.Kind == TokenNumber:
		var err error
		if v, err = datum.ParseNumber(t.Text); err != nil {
			return false
		}
	case t.Text[0] != '\'':
		return false
	default:
		v = datum.TextOf(sqlquote.Unquote(t.Text))
	}
	b.places, b.literals = append(b.places, Part{t.Start, t.End}), append(b.literals, v)
	return true
}

func (b *templater) follow(t Token) {
	switch {
	case t.IsSymbol("("):
		b.list = b.last.Is("in")
	case t.IsSymbol(")"):
		b.list = false
	}
	b.last = t
}

func (b *templater) template() Template {
	var text strings.Builder
	end := 0
	for i, p := range b.places {
		text.WriteString(b.src[end:p.Start])
		text.WriteString(" $" + strconv.Itoa(b.params+i+1) + " ")
		end = p.End
	}
	text.WriteString(b.src[end:])
	return Template{Text: text.String(), Params: b.params, Literals: b.literals}
}
