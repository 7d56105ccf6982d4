package parse

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
)

// dialect finds the words that DuckDB and PostgreSQL read differently, and replaces them with words
// that both read alike:
//
//   - In a cast, FLOAT is a DOUBLE in PostgreSQL and a REAL in DuckDB.
//   - NUMERIC without a precision has three digits after the point in DuckDB.
//   - DuckDB does not know the precision of a TIMESTAMPTZ, and has only some precisions
//     of a TIMESTAMP.
//   - DuckDB calls btrim trim, and its current_setting has no custom settings.
//   - Names that one of them reserves are quoted.
type dialect struct {
	all      tokens
	words    []word
	numerics map[int]*numericCast // by the index of the type
}

// dialectWords returns the replacements for a statement.
func dialectWords(statement tokens) []word {
	c := dialect{all: statement}
	open := make([]int, 0, 8) // the indexes of the open brackets
	for i, t := range statement {
		if nesting := t.nesting(); nesting > 0 {
			open = append(open, i)
		} else if nesting < 0 && len(open) > 0 {
			open = open[:len(open)-1]
		} else if t.Kind == TokenWord || t.Kind == TokenQuoted {
			c.add(i, open)
		}
	}
	c.replaceNumerics()
	slices.Reverse(c.words) // of two insertions at one place, that of the outer cast comes first
	return c.words
}

// at returns the token with an index, or the zero Token if there is none.
func (c *dialect) at(i int) Token {
	if i < 0 || i >= len(c.all) {
		return Token{}
	}
	return c.all[i]
}

func (c *dialect) replace(t Token, with string) {
	c.words = append(c.words, word{t.Start, t.End - t.Start, with})
}

// add reads the word with the index i, which is within the brackets open.
func (c *dialect) add(i int, open []int) {
	t, before, next := c.all[i], c.at(i-1), c.at(i+1)
	switch {
	case t.Is("btrim") && next.IsSymbol("("):
		c.replace(t, "trim")
	case t.Is("current_setting") && next.IsSymbol("(") && c.at(i+2).Kind == TokenString && strings.Contains(c.at(i+2).Text, "."):
		c.replace(t, builtin.SettingFunction)
	case t.isReservedName(next):
		c.replace(t, `"`+strings.ToLower(t.Text)+`"`)
	case before.IsSymbol(":") && c.at(i-2).IsSymbol(":") && c.at(i-2).End == before.Start:
		c.name(i, func() tokens { return c.all[c.operandStart(i-2) : i-2] })
		if end, ok := c.precision(i); ok {
			c.round(i, c.operandStart(i-2), end-1)
		}
	case before.Is("as") && len(open) > 0:
		c.cast(i, open[len(open)-1])
	case next.Kind == TokenString: // as in NUMERIC '1.5'
		c.name(i, func() tokens { return tokens{next} })
	default:
		if end, ok := c.precision(i); ok && c.at(end).Kind == TokenString {
			c.round(i, i, end)
		}
	}
}

// cast reads the word after AS, if the parenthesis at the index open is that of a CAST.
func (c *dialect) cast(i, open int) {
	if call := c.at(open - 1); !call.Is("cast") && !call.Is("try_cast") {
		return
	}
	c.name(i, func() tokens { return c.all[open+1 : i-1] })
	if end, ok := c.precision(i); ok && c.at(end).IsSymbol(")") {
		c.round(i, open-1, end)
	}
}

// name reads the first word of the type of a cast. operand returns what is cast.
func (c *dialect) name(i int, operand func() tokens) {
	switch t := c.all[i]; {
	case c.at(i + 1).IsSymbol("("):
	case t.Is("float"):
		c.replace(t, "float8")
	case t.Is("numeric"), t.Is("decimal"), t.Is("dec"), t.Text == `"numeric"`:
		if c.numerics == nil {
			c.numerics = map[int]*numericCast{}
		}
		c.numerics[i] = newNumericCast(operand())
	}
}

// precision reports whether TIMESTAMP(p) or TIMESTAMPTZ(p) begins at the index i, and returns the
// index of the token after this type.
func (c *dialect) precision(i int) (end int, ok bool) {
	if !c.at(i+1).IsSymbol("(") || c.at(i+2).Kind != TokenNumber || !c.at(i+3).IsSymbol(")") {
		return 0, false
	}
	if end = i + 4; c.at(end+1).Is("time") && c.at(end+2).Is("zone") && !c.at(end).Is("at") {
		end += 3
	}
	return end, (c.all[i].Is("timestamp") || c.all[i].Is("timestamptz")) && !c.at(end).IsSymbol("[")
}

// operandStart returns the index at which the operand of the :: at the index i begins.
func (c *dialect) operandStart(i int) int {
	for depth := 0; i > 0; i-- {
		t := c.all[i-1]
		inside := t.IsSymbol(":") && (c.at(i-2).IsSymbol(":") || c.all[i].IsSymbol(":")) || t.IsSymbol(".") || t.IsSymbol("?")
		switch {
		case t.nesting() < 0, t.Is("end") && !c.at(i-2).IsSymbol("."):
			depth++
		case depth > 0 && (t.nesting() > 0 || t.Is("case")):
			depth--
		case depth == 0 && !inside && (t.beforeOperand() || t.Is("using")):
			return i
		}
	}
	return 0
}

// round replaces a cast to the type at the index i, which has a precision. The cast consists of the
// tokens from first to last. No function rounds times, so half of the last digit's unit is added,
// and time_bucket cuts off the rest.
func (c *dialect) round(i, first, last int) {
	digits, _ := strconv.Atoi(c.all[i+2].Text)
	unit := 1_000_000
	for range min(digits, 6) {
		unit /= 10
	}
	if unit > 1 {
		interval := func(n int) string { return "INTERVAL '" + strconv.Itoa(n) + " microseconds'" }
		c.words = append(c.words,
			word{c.all[first].Start, 0, " time_bucket(" + interval(unit) + ", "},
			word{c.all[last].End, 0, " + " + interval(unit/2) + ")"})
	}
	c.words = append(c.words, word{c.all[i+1].Start, c.all[i+3].End - c.all[i+1].Start, " "})
}

// isReservedName reports whether t is a name that one of the grammars reserves; next is the token
// after it. Such names are default, which is the schema that always exists, at, which DuckDB
// reserves for AT TIME ZONE and for time travel, and current_role in a call.
func (t Token) isReservedName(next Token) bool {
	return t.Is("default") && next.IsSymbol(".") || t.Is("current_role") && next.IsSymbol("(") || t.Is("at") && !next.Is("time") && !next.IsSymbol("(")
}

// qualifierWords quotes default in default.t. It is all that a statement for PostgreSQL's dialect needs
// of dialectWords.
func qualifierWords(statement tokens) (words []word) {
	for i, t := range statement {
		if t.Is("default") && statement[i+1:].peek().IsSymbol(".") {
			words = append(words, word{t.Start, t.End - t.Start, `"default"`})
		}
	}
	return words
}

// schemaWords quotes default where a statement lists it after the word SCHEMA, as in GRANT ... ON
// SCHEMA app, default. It is the name of the schema that always exists, and a reserved word of
// PostgreSQL's grammar.
func schemaWords(statement tokens) []word {
	first := statement.peek()
	grants := first.Is("grant") || first.Is("revoke")
	if !grants && !first.Is("create") && !first.Is("alter") && !first.Is("drop") {
		return nil
	}
	var words []word
	var last Token
	listed := false // the tokens since SCHEMA are a list of names
	for i, t := range statement {
		begins := last.Is("schema") || last.Is("exists") || last.IsSymbol(",")
		if listed && begins && t.Is("default") && !statement[i+1:].peek().IsSymbol(".") { // dialect quotes default.t
			words = append(words, word{t.Start, t.End - t.Start, `"default"`})
		}
		if t.IsSymbol("(") && !grants || t.Is("as") {
			break
		}
		listed = t.Is("schema") || listed && (begins || t.IsSymbol(",") || t.Is("not") || t.Is("exists"))
		last = t
	}
	return words
}
