package parse

import (
	"slices"
	"strings"
)

// Command describes a definition, such as CREATE TABLE, GRANT or ALTER USER, to people.
type Command struct {
	Tag    string // as in PostgreSQL: CREATE TABLE
	Object string // what the statement is about, as it was written
	Text   string // the statement, without its passwords
}

// CommandOf describes a statement that was parsed.
func CommandOf(text string) Command {
	words := scan(text)
	c := Command{}
	c.Text, _, _ = replacePasswords(text, slices.Values(words), "'***'")
	c.Tag = strings.ToUpper(words.next().Text)
	if c.Tag == "GRANT" || c.Tag == "REVOKE" {
		c.Object = words.granted().part().Of(text)
		return c
	}
	if c.Tag == "ALTER" && words.peek().Is("default") {
		c.Tag, c.Object = "ALTER DEFAULT PRIVILEGES", words.granted().part().Of(text)
		return c
	}
	if c.Tag == "COMMENT" {
		words.next()
		c.Object = words.until("is").part().Of(text)
		return c
	}
	words.skip("or", "replace", "unique", "temp", "temporary")
	if kind := words.next(); kind.Kind != TokenEnd {
		if c.Tag += " " + strings.ToUpper(kind.Text); kind.Is("materialized") {
			c.Tag += " " + strings.ToUpper(words.next().Text)
		}
	}
	if c.Tag == "CLEAR DROPPED" || c.Tag == "UNDROP ROWS" {
		words.next()
	}
	words.skip("concurrently", "if", "not", "exists")
	c.Object = words.qualifiedName().part().Of(text)
	return c
}

// skip takes the words that a command may have before what matters.
func (ts *tokens) skip(words ...string) {
	for slices.ContainsFunc(words, ts.peek().Is) {
		ts.next()
	}
}

// granted returns what rights are granted on, or the roles that are granted.
func (ts tokens) granted() tokens {
	what := ts.until("on", "to", "from")
	if ts.next().Is("on") {
		return ts.until("to", "from")
	}
	return what
}

// qualifiedName returns the name with which ts begins, such as ns.t.
func (ts tokens) qualifiedName() tokens {
	end := min(1, len(ts))
	for end > 0 && end+1 < len(ts) && ts[end].IsSymbol(".") {
		end += 2
	}
	return ts[:end]
}
