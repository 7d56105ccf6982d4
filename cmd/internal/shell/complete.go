package shell

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/builtin"
)

// catalog is what the server has, for completion.
type catalog struct {
	read    time.Time // zero: it may have changed
	columns map[relation][]string
}

// relation is the name of a table or view.
type relation struct{ schema, name string }

// fresh is for how long the names of a server are taken to be what they were.
const fresh = 30 * time.Second

// patience is how long a Tab waits for names.
const patience = time.Second

// stale tells that a statement may have changed the names.
func (c *catalog) stale() { c.read = time.Time{} }

// refresh reads the names again if they are old. If that fails those from before have to do.
func (c *catalog) refresh(server *Server) {
	if time.Since(c.read) < fresh {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	found, err := server.ask(ctx, "SELECT table_schema, table_name, column_name FROM information_schema.columns ORDER BY ordinal_position")
	c.read = time.Now()
	if err != nil {
		return
	}
	c.columns = map[relation][]string{}
	for _, row := range found[0].Rows {
		r := relation{textOf(row[0]), textOf(row[1])}
		c.columns[r] = append(c.columns[r], quoteName(textOf(row[2])))
	}
}

// tables returns the names of a schema's tables, as statements have them.
func (c *catalog) tables(schema string) []string {
	var names []string
	for r := range c.columns {
		if r.schema == schema {
			names = append(names, quoteName(r.name))
		}
	}
	return names
}

// schemas returns those that have tables.
func (c *catalog) schemas() []string {
	all := map[string]bool{}
	for r := range c.columns {
		all[r.schema] = true
	}
	return slices.Collect(maps.Keys(all))
}

// beforeTable are the words after which a table is named.
var beforeTable = []string{"FROM", "JOIN", "INTO", "UPDATE", "TABLE", "DESCRIBE", "TRUNCATE", "USING", "SUMMARIZE", "VIEW", "QUEUE"}

// candidates returns how the last word of a text may go on, and that word. after is the rest of the
// text, in which tables may be named too.
func (c *catalog) candidates(before, after, schema string) (word string, found []string) {
	if strings.HasPrefix(before, `\`) {
		return c.ofCommand(before, schema)
	}
	word, tokens := lastWord(scan(before))
	if n := len(tokens); n > 0 && tokens[n-1].open {
		return "", nil // in a text or a comment
	}
	scope := c.scope(scan(strings.TrimSuffix(before, word)+" "+after), schema)
	if n := len(tokens); n > 0 && tokens[n-1].text == "." {
		if n > 1 {
			found = c.behind(identifier(tokens[n-2].text), schema, scope)
		}
		return word, matching(found, word)
	}
	if last := lastReal(tokens); last.is(beforeTable...) {
		return word, matching(append(c.tables(schema), c.schemas()...), word)
	}
	for _, r := range scope {
		found = append(found, c.columns[r]...)
	}
	if strings.HasPrefix(word, `"`) {
		return word, matching(append(found, c.tables(schema)...), word)
	}
	if word != "" || len(found) == 0 {
		found = append(found, inCase(strings.Fields(keywords), word)...)
	}
	if word != "" {
		found = append(found, builtin.FunctionNames()...)
		found = append(found, c.tables(schema)...)
	}
	return word, matching(found, word)
}

// ofCommand returns how a backslash command may go on.
func (c *catalog) ofCommand(before, schema string) (word string, found []string) {
	name, arg, isArg := strings.Cut(before, " ")
	if !isArg {
		for _, c := range commands() {
			found = append(found, strings.Fields(c.names)...)
		}
		return name, matching(found, name)
	}
	word = arg[strings.LastIndexAny(arg, " .")+1:]
	switch {
	case name == `\format`:
		found = Formats
	case name == `\x`:
		found = []string{"on", "off", "auto"}
	case name == `\c`:
		found = c.schemas()
	case name == `\h`:
		return arg, matching(inCase(statementNames(), arg), arg)
	case strings.HasSuffix(arg[:len(arg)-len(word)], "."):
		found = c.tables(identifier(arg[:len(arg)-len(word)-1]))
	case strings.HasPrefix(name, `\d`):
		found = append(c.tables(schema), c.schemas()...)
	}
	return word, matching(found, word)
}

// lastWord splits off the word at the end, or a name that lacks its second quote. The word is empty
// behind a space or a symbol.
func lastWord(tokens []token) (string, []token) {
	n := len(tokens)
	if n > 0 && (tokens[n-1].kind == word || tokens[n-1].kind == quotedName && tokens[n-1].open) {
		return tokens[n-1].text, tokens[:n-1]
	}
	return "", tokens
}

// lastReal returns the last token that is neither space nor comment.
func lastReal(tokens []token) token {
	for _, t := range slices.Backward(tokens) {
		if t.kind != space && t.kind != comment {
			return t
		}
	}
	return token{}
}

// behind returns what may follow a name and a dot: tables of a schema, or columns of a table or of
// its alias.
func (c *catalog) behind(name, schema string, scope map[string]relation) []string {
	if r, ok := scope[name]; ok {
		return c.columns[r]
	}
	return append(c.tables(name), c.columns[relation{schema, name}]...)
}

// scope returns the tables that a text names, by the names that their columns may have in front.
func (c *catalog) scope(tokens []token, schema string) map[string]relation {
	tokens = slices.DeleteFunc(tokens, func(t token) bool { return t.kind == space || t.kind == comment })
	at := func(i int) token {
		if i < len(tokens) {
			return tokens[i]
		}
		return token{}
	}
	found := map[string]relation{}
	for i := range tokens {
		if t := tokens[i]; t.kind != word && t.kind != quotedName || i > 0 && tokens[i-1].text == "." {
			continue
		}
		r, next := relation{schema, identifier(tokens[i].text)}, i+1
		if at(next).text == "." {
			r, next = relation{r.name, identifier(at(next + 1).text)}, next+2
		}
		if c.columns[r] == nil {
			continue
		}
		if at(next).is("AS") {
			next++
		}
		alias := r.name
		if t := at(next); t.kind == quotedName || t.kind == word && !isKeyword(t.text) {
			alias = identifier(t.text)
		}
		found[alias] = r
	}
	return found
}

// matching returns the names that begin with a word, sorted and each once. If the word has a quote
// in front all of them are in quotes.
func matching(names []string, begin string) []string {
	start, quoted := strings.CutPrefix(begin, `"`)
	var found []string
	for _, n := range names {
		bare := strings.Trim(n, `"`)
		if len(bare) <= len(start) || !strings.EqualFold(bare[:len(start)], start) {
			continue
		}
		if quoted {
			n = `"` + bare + `"`
		}
		found = append(found, n)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// inCase returns keywords in lower case if the word that they complete is.
func inCase(words []string, begin string) []string {
	if begin == "" || begin != strings.ToLower(begin) {
		return words
	}
	lower := make([]string, len(words))
	for i, w := range words {
		lower[i] = strings.ToLower(w)
	}
	return lower
}
