package parse

import "strings"

// dialect finds the words that DuckDB and PostgreSQL read differently, and replaces them with words
// that both read alike:
//
//   - In a cast, FLOAT is a DOUBLE in PostgreSQL and a REAL in DuckDB.
//   - NUMERIC without a precision has three digits after the point in DuckDB.
//   - DuckDB does not know JSONB, nor the precision of a TIMESTAMPTZ, and gives TIMESTAMP(0) a type
//     of its own.
//   - DuckDB calls btrim trim.
//   - Names that one of them reserves are quoted.
type dialect struct {
	all   tokens
	open  []cast   // one for each open parenthesis
	last  [2]Token // the last two tokens
	words []word
	typed typedCast // the cast whose type is being read
}

// cast is an open parenthesis, which may be that of CAST(x AS type).
type cast struct {
	called bool  // it is that of CAST or TRY_CAST
	try    bool  // it is that of TRY_CAST
	at     int   // where x begins
	as     Token // the word AS, once it was read
}

// typedCast is TIMESTAMP or TIMESTAMPTZ after :: or AS, as far as its precision was read.
type typedCast struct {
	name   Token
	of     cast // the CAST around it; not called if it stands after ::
	digits string
}

// dialectWords returns the replacements for a statement.
func dialectWords(statement tokens) []word {
	c := dialect{all: statement}
	for i, t := range statement {
		c.add(i, t)
	}
	c.add(len(statement), Token{}) // after which the last word is known
	return c.words
}

// add reads the token t, which has the index i.
func (c *dialect) add(i int, t Token) {
	switch {
	case t.IsSymbol("("), t.IsSymbol("["), t.IsSymbol("{"):
		try := c.last[1].Is("try_cast")
		c.open = append(c.open, cast{called: try || c.last[1].Is("cast"), try: try, at: t.End})
	case t.IsSymbol(")"), t.IsSymbol("]"), t.IsSymbol("}"):
		if len(c.open) > 0 {
			c.open = c.open[:len(c.open)-1]
		}
	case t.Is("as") && len(c.open) > 0:
		c.open[len(c.open)-1].as = t
	}
	switch last := c.last[1]; {
	case last.Is("btrim") && t.IsSymbol("("):
		c.words = append(c.words, word{last.Start, last.End - last.Start, "trim"})
	case last.isReservedName(t):
		c.words = append(c.words, word{last.Start, last.End - last.Start, `"` + strings.ToLower(last.Text) + `"`})
	}
	c.precision(t)
	switch top := len(c.open) - 1; {
	case t.Kind != TokenWord:
	case c.last[0].IsSymbol(":") && c.last[1].IsSymbol(":") && c.last[0].End == c.last[1].Start:
		c.name(i, c.all[max(i-3, 0)], cast{})
	case top >= 0 && c.open[top].called && c.last[1].Is("as"):
		c.name(i, c.castOperand(i), c.open[top])
	case c.all[i+1:].peek().Kind == TokenString: // as in NUMERIC '1.5'
		c.name(i, c.all[i+1], cast{})
	}
	c.last = [2]Token{c.last[1], t}
}

// castOperand returns the operand of the CAST whose type has the index i, if that is one token with
// or without a sign.
func (c *dialect) castOperand(i int) Token {
	before := i - 3
	if before > 0 && c.all[before].IsSymbol("-") {
		before--
	}
	if before < 0 || !c.all[before].IsSymbol("(") {
		return Token{}
	}
	return c.all[i-2]
}

// name notes the first word of the type of a cast, which has the index i.
func (c *dialect) name(i int, operand Token, of cast) {
	t, next := c.all[i], c.all[i+1:].peek()
	with := ""
	switch {
	case t.Is("timestamp"), t.Is("timestamptz"):
		c.typed = typedCast{name: t, of: of}
	case next.IsSymbol("("):
	case t.Is("float"):
		with = "float8"
	case t.Is("jsonb"):
		with = "json"
	case t.Is("numeric"), t.Is("decimal"), t.Is("dec"):
		with = numericType(operand)
	}
	if with != "" {
		c.words = append(c.words, word{at: t.Start, size: t.End - t.Start, with: with})
	}
}

// precision reads the tokens (digits) after TIMESTAMP and TIMESTAMPTZ.
func (c *dialect) precision(t Token) {
	typed := &c.typed
	switch {
	case typed.name.Kind == TokenEnd:
	case c.last[1] == typed.name && t.IsSymbol("("):
	case typed.digits == "" && c.last[1].IsSymbol("(") && t.Kind == TokenNumber:
		typed.digits = t.Text
	case typed.digits != "" && t.IsSymbol(")"):
		c.round(*typed, t.End)
		c.typed = typedCast{}
	default:
		c.typed = typedCast{}
	}
}

// round writes x::TIMESTAMPTZ(0) as x::timestamptz::timestamp(0)::timestamptz, and CAST(x AS
// TIMESTAMPTZ(0)) as CAST((x)::timestamptz::timestamp(0) AS timestamptz). So texts are never cast to
// the type that DuckDB makes of TIMESTAMP(0).
func (c *dialect) round(t typedCast, end int) {
	name := strings.ToLower(t.name.Text)
	rounded := name + "::timestamp(" + t.digits + ")"
	if !t.of.called {
		c.words = append(c.words, word{t.name.Start, end - t.name.Start, rounded + "::" + name})
		return
	}
	open, closing := "(", ")::"+rounded+" "
	if t.of.try {
		open, closing = "TRY_CAST(", " AS "+name+")::timestamp("+t.digits+") "
	}
	c.words = append(c.words, word{t.of.at, 0, open}, word{t.of.as.Start, 0, closing}, word{t.name.Start, end - t.name.Start, name})
}

// isReservedName reports whether t is a name that one of the grammars reserves; next is the token
// after it. Such names are default, which is the schema that always exists, at, which DuckDB
// reserves for AT TIME ZONE and for time travel, and current_role in a call.
func (t Token) isReservedName(next Token) bool {
	return t.Is("default") && next.IsSymbol(".") || t.Is("current_role") && next.IsSymbol("(") || t.Is("at") && !next.Is("time") && !next.IsSymbol("(")
}
