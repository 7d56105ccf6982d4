package pgsql

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// cutViewKey blanks the PRIMARY KEY in the column list of a materialized view, which PostgreSQL's grammar
// lacks, and returns that clause.
func cutViewKey(text string) (rest, key string) {
	head := viewHead(text)
	first := slices.IndexFunc(head, func(t parse.Token) bool { return t.Is("primary") && parse.TokenAt(text, t.End).Is("key") })
	if first < 1 {
		return text, ""
	}
	last := first + slices.IndexFunc(head[first:], func(t parse.Token) bool { return t.IsSymbol(")") })
	if last < first || last+1 == len(head) {
		return text, ""
	}
	start, end := head[first].Start, head[last].End
	key = text[start:end]
	switch before, after := head[first-1], head[last+1]; {
	case before.IsSymbol(","):
		start = before.Start
	case before.IsSymbol("(") && after.IsSymbol(","):
		end = after.End
	case before.IsSymbol("(") && after.IsSymbol(")"):
		start, end = before.Start, after.End
	default:
		return text, ""
	}
	return text[:start] + strings.Repeat(" ", end-start) + text[end:], key
}

// viewHead returns the tokens between MATERIALIZED VIEW and the options or the query, if a statement creates one.
func viewHead(text string) (head []parse.Token) {
	if first := parse.TokenAt(text, 0); !first.Is("create") && !first.Is("explain") {
		return nil
	}
	for t := range parse.Tokens(text) {
		if t.Is("as") || t.Is("with") || t.Is("table") {
			break
		}
		if head != nil || t.Is("materialized") && parse.TokenAt(text, t.End).Is("view") {
			head = append(head, t)
		}
	}
	return head
}

// withViewKey adds the statement's PRIMARY KEY to the columns that viewBody has returned.
func (a ddlTranslator) withViewKey(columns string) string {
	switch _, key := cutViewKey(a.text); {
	case key == "":
		return columns
	case columns == "":
		return " (" + key + ")"
	default:
		return strings.TrimSuffix(columns, ")") + ", " + key + ")"
	}
}
