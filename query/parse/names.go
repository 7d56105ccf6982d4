package parse

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
)

// IsASCII reports whether s has only ASCII characters.
func IsASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// LowerASCII converts the ASCII letters of a name to lower case, as PostgreSQL and DuckDB do.
func LowerASCII(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// ListedNames iterates over the identifiers of a query. It reports for each whether it names a
// column in USING, or in EXCLUDE, REPLACE or RENAME after a star.
func ListedNames(text string) iter.Seq2[Token, bool] {
	return func(yield func(Token, bool) bool) {
		var last Token
		open := []Token{{}} // the token before each open bracket
		for t := range Tokens(text) {
			switch in := open[len(open)-1]; {
			case t.nesting() > 0:
				open = append(open, last)
			case t.nesting() < 0 && len(open) > 1:
				open = open[:len(open)-1]
			case t.Kind == TokenWord || t.Kind == TokenQuoted:
				listed := last.Is("exclude") || in.Is("using") || in.Is("exclude") ||
					in.Is("replace") && last.Is("as") || in.Is("rename") && !last.Is("as")
				if !yield(t, listed) {
					return
				}
			}
			last = t
		}
	}
}

// PostgreSQL's grammar truncates identifiers, but the name of a topic has up to 249 bytes, and its
// truncated name may be that of another topic. Names in the schema of topics are therefore read
// from the tokens.

// maxIdentifier is the number of bytes of an identifier that PostgreSQL's grammar keeps.
const maxIdentifier = 63

// topicSchema is the schema of Kafka topics.
const topicSchema = "kafka"

// tableIn returns the name of a table of schema, at the token index i. Only a topic's is kept whole.
func (t *translator) tableIn(schema, name string, i int) (string, error) {
	if schema != topicSchema {
		return name, nil
	}
	return t.wholeName(name, i)
}

// wholeName returns the identifier at the token index i, which the grammar has read as name.
func (t *translator) wholeName(name string, i int) (string, error) {
	if len(name) <= maxIdentifier-utf8.UTFMax { // the grammar does not split a character
		return name, nil
	}
	written := t.tokens[min(i, len(t.tokens)):].peek()
	whole := written.Name()
	if written.Kind == TokenWord {
		whole = LowerASCII(written.Text)
	}
	if !strings.HasPrefix(whole, name) || i > 0 && t.tokens[i-1].IsSymbol("&") {
		return "", problem.New(problem.Unsupported, "a long table name cannot have Unicode escapes").
			At(CharPosition(t.text, written.Start)).WithHint("write the name in plain double quotes")
	}
	return whole, nil
}

// pathIndex returns the token index of part n, counted from 0, of the dotted name at a location of
// the parse tree.
func (t *translator) pathIndex(location int32, n int) int {
	i, _ := slices.BinarySearchFunc(t.tokens, t.source(int(location)), func(k Token, at int) int {
		return cmp.Compare(k.Start, at)
	})
	for ; n > 0 && i < len(t.tokens); i++ {
		if t.tokens[i].IsSymbol(".") {
			n--
		}
	}
	return i
}

// relationIndex returns the token index of a table's name, after its schema.
func (t *translator) relationIndex(r *pg.RangeVar) int {
	if r.GetSchemaname() == "" {
		return t.pathIndex(r.GetLocation(), 0)
	}
	return t.pathIndex(r.GetLocation(), 1)
}

// wholeQualifier returns the name that qualifies the columns of a table: its alias or its own.
func (t *translator) wholeQualifier(r *pg.RangeVar) (string, error) {
	i := t.relationIndex(r)
	if r.GetAlias() == nil {
		return t.wholeName(r.GetRelname(), i)
	}
	if i++; i < len(t.tokens) && t.tokens[i].Is("as") {
		i++
	}
	return t.wholeName(r.Alias.Aliasname, i)
}

// lastTableIn is tableIn for the name that ends a statement, before CASCADE or RESTRICT.
func (t *translator) lastTableIn(schema, name string) (string, error) {
	i := len(t.tokens) - 1
	if t.tokens[i].Is("cascade") || t.tokens[i].Is("restrict") {
		i--
	}
	return t.tableIn(schema, name, i)
}
