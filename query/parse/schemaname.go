package parse

import "slices"

// schemaWords quotes default where a statement lists it after the word SCHEMA, as in GRANT ... ON
// SCHEMA app, default. It is the name of the schema that always exists, and a reserved word of
// PostgreSQL's grammar.
func schemaWords(statement tokens) []word {
	if !slices.ContainsFunc([]string{"grant", "revoke", "create", "alter", "drop"}, statement.peek().Is) {
		return nil
	}
	var words []word
	var last Token
	listed := false // the tokens since SCHEMA are a list of names
	for _, t := range statement {
		begins := last.Is("schema") || last.Is("exists") || last.IsSymbol(",")
		if listed && begins && t.Is("default") {
			words = append(words, word{t.Start, t.End - t.Start, `"default"`})
		}
		if t.IsSymbol("(") && !slices.ContainsFunc([]string{"grant", "revoke"}, statement.peek().Is) || t.Is("as") {
			break
		}
		listed = t.Is("schema") || listed && (begins || t.IsSymbol(",") || t.Is("not") || t.Is("exists"))
		last = t
	}
	return words
}
