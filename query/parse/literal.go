package parse

import (
	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// LiteralAt returns the value of the number, with its sign, or of the plain string '...' that
// begins at a byte offset of text. ok is false if something else begins there.
func LiteralAt(text string, at int) (v datum.Value, ok bool) {
	if at < 0 || at >= len(text) || ascii.IsSpace(text[at]) {
		return v, false
	}
	var err error
	switch t := TokenAt(text, at); {
	case t.Start != at:
		return v, false
	case t.Kind == TokenNumber:
		v, err = datum.ParseNumber(t.Text)
		return v, err == nil
	case t.IsSymbol("-"):
		if t = TokenAt(text, t.End); t.Kind != TokenNumber {
			return v, false
		}
		if v, err = datum.ParseNumber(t.Text); err != nil {
			return v, false
		}
		return negate(v)
	case t.Kind == TokenString && t.Text[0] == '\'':
		return datum.TextOf(sqlquote.Unquote(t.Text)), true
	}
	return v, false
}

// ValuePosition returns the 1-based character position of a value in the VALUES of an INSERT, or 0
// if there is no such value. row and place count from 0.
func ValuePosition(text string, row, place int) int {
	rows := scan(text).clauses("insert", "values", "on", "returning")["values"].list()
	if row >= len(rows) {
		return 0
	}
	values := rows[row].inner().list()
	if place < 0 || place >= len(values) {
		return 0
	}
	return CharPosition(text, values[place].part().Start)
}
