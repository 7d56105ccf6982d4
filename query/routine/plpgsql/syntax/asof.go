package syntax

import (
	"encoding/hex"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// pg_query rejects AS OF, so each such clause passes through it as a comment. The comment stands before
// the preceding token, because pg_query omits the comments at the end of a statement.
const asOfMarker = "/*kalam:as of "

var hiddenAsOf = regexp.MustCompile(regexp.QuoteMeta(asOfMarker) + `((?:[0-9a-f]{2})+)\*/$`)

// hideAsOf moves the AS OF clauses of a body into comments. It keeps the line numbers.
func hideAsOf(body string) (string, error) {
	_, clauses, err := parse.AsOfClauses(body)
	if len(clauses) == 0 {
		return body, err
	}
	var b strings.Builder
	copied, previous := 0, 0
	for t := range parse.Tokens(body) {
		if len(clauses) > 0 && t.Start == clauses[0].At && previous >= copied {
			clause := body[t.Start:clauses[0].End]
			b.WriteString(body[copied:previous] + asOfMarker + hex.EncodeToString([]byte(clause)) + "*/" + body[previous:t.Start])
			b.WriteString(strings.Repeat("\n", strings.Count(clause, "\n")))
			copied, clauses = clauses[0].End, clauses[1:]
		}
		previous = t.Start
	}
	return b.String() + body[copied:], nil
}

// restoreAsOf undoes hideAsOf in a statement.
func restoreAsOf(text string) string {
	if !strings.Contains(text, asOfMarker) {
		return text
	}
	var b strings.Builder
	copied := 0
	for t := range parse.Tokens(text) {
		gap, token := text[copied:t.Start], text[t.Start:t.End]
		if m := hiddenAsOf.FindStringSubmatch(gap); m != nil {
			clause, _ := hex.DecodeString(m[1]) // the pattern has checked it
			gap, token = strings.TrimSuffix(gap, m[0]), token+" "+string(clause)
		}
		b.WriteString(gap + token)
		copied = t.End
	}
	return b.String()
}
