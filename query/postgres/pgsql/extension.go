package pgsql

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// The statements that begin with these words are left to Kalam's own parser. Some contain secrets,
// which an error of PostgreSQL's grammar could quote.
var (
	ownStatements = strings.Fields("flush compact repair storage kill clear describe desc take decode purge undrop subscribe show set reset")
	ownObjects    = append(strings.Fields("user role token storage topic consumer queue"), parse.ConnectorNouns...)
	ownExplained  = strings.Fields("purge materialized queue")
	// These have additional forms in Kalam.
	extendedStatements = strings.Fields("grant revoke execute")
)

// isExtension reports whether Kalam's own parser reads a statement. rejected tells whether PostgreSQL's
// grammar has failed on it.
func isExtension(text string, rejected bool) bool {
	first := parse.TokenAt(text, 0)
	if first.Is("explain") {
		next := parse.TokenAt(text, first.End)
		return slices.ContainsFunc(ownExplained, next.Is) || next.Is("create") && isExtension(text[next.Start:], rejected)
	}
	if first.Is("create") || first.Is("alter") || first.Is("drop") {
		kind := parse.TokenAt(text, first.End)
		cancels := rejected && first.Is("alter") && kind.Is("materialized") && len(parse.Keywords(text, "cancel")) > 0
		places := rejected && first.Is("create") && kind.Is("schema") && len(parse.Keywords(text, "with")) > 0
		return slices.ContainsFunc(ownObjects, kind.Is) && !parse.DefinesProfile(text) || cancels || places || replacing(text, "queue") != nil
	}
	return slices.ContainsFunc(ownStatements, first.Is) || rejected && slices.ContainsFunc(extendedStatements, first.Is)
}

// replacing returns the tokens OR and REPLACE if they stand between CREATE and the word kind, also
// after EXPLAIN.
func replacing(text, kind string) []parse.Token {
	var found []parse.Token
	end := 0
	if parse.TokenAt(text, 0).Is("explain") {
		for t := range parse.Tokens(text) {
			if t.Is("create") {
				break
			}
			end = t.End
		}
	}
	for _, word := range []string{"create", "or", "replace", kind} {
		t := parse.TokenAt(text, end)
		if !t.Is(word) {
			return nil
		}
		found, end = append(found, t), t.End
	}
	return found[1:3]
}

// withoutReplace blanks the OR REPLACE of a materialized view, which PostgreSQL's grammar lacks.
func withoutReplace(text string) string {
	for _, t := range replacing(text, "materialized") {
		text = text[:t.Start] + strings.Repeat(" ", t.End-t.Start) + text[t.End:]
	}
	return text
}

// withNamespaces replaces the schema public in qualified names and after the word SCHEMA.
func withNamespaces(text string, v *pgcatalog.View) string {
	var previous parse.Token
	return replaceTokens(text, func(t parse.Token) string {
		defer func() { previous = t }()
		if t.Name() == "public" && (previous.Name() == "schema" || parse.TokenAt(text, t.End).IsSymbol(".")) {
			return quote(v.Namespace("public"))
		}
		return t.Text
	})
}

func replaceTokens(text string, with func(parse.Token) string) string {
	var b strings.Builder
	end := 0
	for t := range parse.Tokens(text) {
		b.WriteString(text[end:t.Start])
		b.WriteString(with(t))
		end = t.End
	}
	return b.String() + text[end:]
}
