package parse

import (
	"errors"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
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

// ExplainSelectOnly explains the error for something that a SELECT supports, but an expression at
// this place does not. It adds the position in the statement's text.
func ExplainSelectOnly(place expr.Place, text string, err error) error {
	explained := place.Explain(err)
	var l *funckind.SelectOnly
	if p := problem.As(explained); p != nil && p.Position == 0 && errors.As(err, &l) && l.Name != "" {
		return p.At(Locate(text, l.Name))
	}
	return explained
}

// unsupportedStatement returns the error for a statement that only PostgreSQL supports. It names
// the statement by its first words.
func (t *translator) unsupportedStatement() error {
	words := strings.Fields(strings.ToUpper(t.text))
	name, hint := words[0], insteadOf(strings.ToLower(words[0]))
	if (name == "CREATE" || name == "ALTER" || name == "DROP") && len(words) > 1 {
		name += " " + words[1]
		hint = insteadOf(strings.ToLower(words[1]))
	}
	if hint == "" {
		hint = "statements are CREATE and DROP of SCHEMA, TABLE, VIEW, INDEX, USER, ROLE, POLICY and TOKEN, ALTER TABLE, GRANT, TRUNCATE, BEGIN and COMMIT, INSERT, UPDATE, " +
			"DELETE, MERGE, SELECT, FLUSH TABLE, KILL JOB, KILL LIVE QUERY, SUBSCRIBE TO, SHOW, DESCRIBE and EXPLAIN"
	}
	return problem.New(problem.Unsupported, "%s is not supported", name).At(1).WithHint("%s", hint)
}

// insteadOf says what to do instead of an unsupported statement. word is the first word of the
// statement, or what it would create. The result is "" if there is no advice.
func insteadOf(word string) string {
	switch word {
	case "database":
		return "write CREATE SCHEMA"
	case "type":
		return "write CREATE TYPE name AS ENUM ('a', 'b'), or CREATE TYPE name AS (field type, ...)"
	case "listen", "notify":
		return "a live query tells of every change: kalam subscribe 'SELECT ...', or GET /v1/subscribe?sql=SELECT..."
	case "install", "load":
		return "all functions are there already"
	case "use":
		return "write schema.table, or give the request its namespace"
	case "pragma":
		return "SHOW TABLES and DESCRIBE table tell what there is"
	case "vacuum", "analyze", "checkpoint", "reindex", "cluster":
		return "nothing needs it: leave it out"
	case "copy", "import", "export":
		return "kalam load FILE loads a file and kalam export TABLE FILE writes one; over HTTP, POST the file to /v1/tables/{schema}/{table}/rows"
	case "lock":
		return "use SELECT ... FOR UPDATE, or PostgreSQL's dialect"
	case "group":
		return "write CREATE ROLE"
	}
	return ""
}
