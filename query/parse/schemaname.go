package parse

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
