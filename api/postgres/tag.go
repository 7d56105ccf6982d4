package postgres

import (
	"encoding/binary"
	"iter"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// commandTag returns the tag with which PostgreSQL completes a statement, without the row count.
func commandTag(sql string) string {
	first := parse.TokenAt(sql, 0)
	switch word := strings.ToUpper(first.Text); word {
	case "(", "VALUES", "TABLE", "DECODE":
		return "SELECT"
	case "WITH":
		return mainCommand(sql)
	case "END":
		return "COMMIT"
	case "ABORT":
		return "ROLLBACK"
	case "START":
		return "START TRANSACTION"
	case "TRUNCATE", "LOCK":
		return word + " TABLE"
	case "DECLARE", "CLOSE":
		return word + " CURSOR"
	case "CREATE", "ALTER", "DROP", "REFRESH", "DISCARD", "REASSIGN":
		return definitionTag(word, sql[first.End:])
	case "GRANT", "REVOKE":
		if findOuter(sql, "on").Kind == parse.TokenEnd {
			return word + " ROLE"
		}
		return word
	case "UNDROP":
		if parse.TokenAt(sql, first.End).Is("rows") {
			return "UNDROP ROWS"
		}
		return word
	case "SET":
		if parse.TokenAt(sql, first.End).Is("constraints") {
			return "SET CONSTRAINTS"
		}
		return word
	default:
		return word
	}
}

// mainCommand returns the command that follows the common table expressions.
func mainCommand(sql string) string {
	closed := false
	for t := range outerTokens(sql) {
		if closed && slices.ContainsFunc([]string{"select", "insert", "update", "delete", "merge"}, t.Is) {
			return strings.ToUpper(t.Text)
		}
		closed = t.IsSymbol(")")
	}
	return "SELECT"
}

var objectModifiers = strings.Fields("or replace unique temp temporary unlogged global local recursive constraint")

func definitionTag(verb, rest string) string {
	t := parse.TokenAt(rest, 0)
	for verb == "CREATE" && slices.ContainsFunc(objectModifiers, t.Is) {
		t = parse.TokenAt(rest, t.End)
	}
	object := strings.ToUpper(t.Text)
	switch object {
	case "USER", "GROUP":
		object = "ROLE"
	case "TEMPORARY":
		object = "TEMP"
	case "MATERIALIZED", "CONSUMER", "DEFAULT":
		object += " " + strings.ToUpper(parse.TokenAt(rest, t.End).Text)
	case "TABLE":
		if verb == "CREATE" && findOuter(rest, "as").Kind != parse.TokenEnd {
			return "SELECT"
		}
	}
	return verb + " " + object
}

// outerTokens yields the tokens outside parentheses and brackets, and the outermost of those.
func outerTokens(sql string) iter.Seq[parse.Token] {
	return func(yield func(parse.Token) bool) {
		depth := 0
		for t := range parse.Tokens(sql) {
			if t.IsSymbol(")") || t.IsSymbol("]") {
				depth--
			}
			if depth == 0 && !yield(t) {
				return
			}
			if t.IsSymbol("(") || t.IsSymbol("[") {
				depth++
			}
		}
	}
}

// findOuter returns the first of outerTokens that is a keyword or symbol, or the zero Token.
func findOuter(sql, text string) parse.Token {
	for t := range outerTokens(sql) {
		if t.Is(text) || t.IsSymbol(text) {
			return t
		}
	}
	return parse.Token{}
}

// hasCount reports whether a number of rows follows a tag.
func hasCount(tag string) bool {
	switch tag {
	case "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "FETCH", "MOVE", "COPY", "TAKE", "UNDROP ROWS":
		return true
	}
	return false
}

// outcome is how a statement has ended. The tag of an empty statement is empty.
type outcome struct {
	tag       string
	rows      int64
	suspended bool // at the row limit of Execute
}

// complete sends CommandComplete, PortalSuspended or EmptyQueryResponse.
func (t *transport) complete(o outcome) {
	switch {
	case o.suspended:
		t.sendEmpty('s')
	case o.tag == "":
		t.sendEmpty('I')
	default:
		b := append(append(t.out, 'C', 0, 0, 0, 0), o.tag...)
		if o.tag == "INSERT" {
			b = append(b, " 0"...)
		}
		if hasCount(o.tag) {
			b = strconv.AppendInt(append(b, ' '), o.rows, 10)
		}
		t.finishMessage(append(b, 0))
	}
}

// finishMessage sets the length of the message that b has in addition to t.out, and sends it.
func (t *transport) finishMessage(b []byte) {
	at := len(t.out) + 1
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at))
	t.out = b
}
