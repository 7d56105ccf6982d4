package shell

import (
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// lack is what a text needs before it can be sent.
type lack byte

// What the second character of the prompt shows, as psql has it.
const (
	nothing     lack = '='
	semicolon   lack = '-'
	quote       lack = '\''
	nameQuote   lack = '"'
	commentEnd  lack = '*'
	parenthesis lack = '('
)

// statement is one of a text, without its semicolon, and without comments and spaces before it.
type statement struct {
	text string
	at   int // the byte where it begins
}

// split returns the statements of a text as the server counts them, and what the text lacks.
func split(sql string) ([]statement, lack) {
	var all []statement
	var first token // of the statement
	depth, open := 0, nothing
	for _, t := range scan(sql) {
		if first.text == "" && t.kind != space && t.kind != comment && t.text != ";" {
			first = t
		}
		open = openIn(t)
		switch {
		case t.kind != symbol:
		case t.text == "(":
			depth++
		case t.text == ")":
			depth = max(0, depth-1)
		case t.text == ";" && depth == 0 && first.text != "" && (!first.is("CREATE") || !parse.InRoutineBody(sql[first.at:t.at])):
			all = append(all, statement{text: sql[first.at:t.at], at: first.at})
			first = token{}
		}
	}
	if first.text != "" {
		all = append(all, statement{text: strings.TrimSpace(sql[first.at:]), at: first.at})
	}
	switch {
	case open != nothing:
		return all, open
	case depth > 0:
		return all, parenthesis
	case first.text != "":
		return all, semicolon
	}
	return all, nothing
}

// openIn returns what a token lacks.
func openIn(t token) lack {
	switch {
	case !t.open:
		return nothing
	case t.kind == literal:
		return quote
	case t.kind == quotedName:
		return nameQuote
	}
	return commentEnd
}

// secretWords are in statements that nobody should find in a file later.
var secretWords = []string{"PASSWORD", "TOKEN", "SECRET", "TICKET", "CREDENTIALS", "SECRET_ACCESS_KEY"}

// secret reports whether a text may have a password or a token.
func secret(entry string) bool {
	for _, t := range scan(entry) {
		if t.is(secretWords...) {
			return true
		}
	}
	_, rest, address := strings.Cut(entry, "://")
	return address && strings.Contains(rest, "@")
}
