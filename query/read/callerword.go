package read

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// PostgreSQL reads the unquoted words current_user, current_role, session_user and user as the caller.
// DuckDB prefers a column or alias of that name, so owner = current_user could hold for every row.
var callerWords = []string{"current_user", "current_role", "session_user", "user"}

// checkCallerWords refuses a query in which such a word may be captured. The word user is a common
// name of columns. It is refused only if the query also spells that column differently, which suggests
// that two things are meant, and in a new view that does more than list it.
func (p *planner) checkCallerWords() error {
	var checked []string // each check reads the whole query, so it runs once for each word
	for _, c := range p.Columns {
		word := strings.ToLower(c.Names[0])
		if !slices.Contains(callerWords, word) || slices.Contains(checked, word) || !p.isBareWord(c) {
			continue
		}
		checked = append(checked, word)
		at, captured := c.At, p.defines(word)
		if word == "user" {
			p.plan.capturesUser = p.plan.capturesUser || captured && !p.onlyLists(word)
			if captured = slices.ContainsFunc(p.Columns, p.isQuotedUser); !captured {
				at, captured = p.selfComparison(word)
			}
		}
		if captured {
			return errCaptured(word).At(p.Position(at))
		}
	}
	return nil
}

// onlyLists reports whether an unqualified word occurs only as a whole item of the outermost select
// list, GROUP BY or ORDER BY, without an alias. No condition then depends on it.
func (p *planner) onlyLists(word string) bool {
	var last parse.Token
	depth := 0
	for t := range parse.Tokens(p.Text) {
		switch {
		case t.IsSymbol("(") || t.IsSymbol("["):
			depth++
		case t.IsSymbol(")") || t.IsSymbol("]"):
			depth--
		case t.Is("intersect") || t.Is("except"): // these compare the items
			return false
		case t.Is(word) && !last.IsSymbol("."):
			next := parse.TokenAt(p.Text, t.End)
			begins := last.IsSymbol(",") || slices.ContainsFunc([]string{"select", "distinct", "by"}, last.Is)
			ends := next.IsSymbol(",") || next.Kind == parse.TokenEnd ||
				slices.ContainsFunc([]string{"from", "having", "order", "limit", "asc", "desc"}, next.Is)
			if depth > 0 || !begins || !ends {
				return false
			}
		}
		last = t
	}
	return true
}

// isBareWord reports whether c is written without quotes and without a table.
func (p *planner) isBareWord(c references.Column) bool {
	return len(c.Names) == 1 && c.At >= 0 && parse.TokenAt(p.Text, c.At).Is(strings.ToLower(c.Names[0]))
}

// CheckCallerWords returns an error if the query has the word user where it may mean a column. A view
// whose author has meant the caller would show the rows of others.
func (p *Plan) CheckCallerWords() error {
	if p.capturesUser {
		return errCaptured("user")
	}
	return nil
}

func errCaptured(word string) *problem.Error {
	return problem.New(problem.Ambiguous, "%s may mean the caller or a column of that name", word).
		WithHint("write current_user_id() for the caller, or %q for the column", word)
}

// isQuotedUser reports whether c is written "user", with or without its table.
func (p *planner) isQuotedUser(c references.Column) bool {
	if c.At < 0 {
		return false
	}
	_, _, end := parse.QualifiedName(p.Text, c.At)
	return end > c.At && strings.HasSuffix(strings.ToLower(p.Text[c.At:end]), `"user"`)
}

// defines reports whether a table of the query has a column called name, or the query has the name in
// a place that is neither a reference to a column nor a call. That includes a text or the key
// of a struct, if the query has a clause that can turn it into a column.
func (p *planner) defines(name string) bool {
	expands := len(parse.Keywords(p.Text, "unnest", "pivot", "columns")) > 0 || strings.Contains(p.Text, ".*")
	if expands && p.readsField(name) {
		return true
	}
	for _, r := range p.Tables {
		if !r.CTE && slices.ContainsFunc(p.columnNames(r), func(c string) bool { return strings.EqualFold(c, name) }) {
			return true
		}
	}
	isReference := map[int]bool{}
	for _, c := range p.Columns {
		isReference[c.At] = true
	}
	for t := range parse.Tokens(p.Text) {
		if expands && t.Kind == parse.TokenString && strings.Contains(strings.ToLower(p.Text[t.Start:t.End]), name) {
			return true
		}
		if isName(t, name) && !parse.TokenAt(p.Text, t.End).IsSymbol("(") && !isReference[t.Start] {
			return true
		}
	}
	return false
}

// readsField reports whether the query reads a view whose text has name.
func (p *planner) readsField(name string) bool {
	return slices.ContainsFunc(p.Tables, func(r *references.Table) bool {
		names, _, _ := p.tableName(r)
		if len(names) == 0 {
			return false
		}
		v := p.catalog.StoredView(p.inNamespace(names))
		return v != nil && strings.Contains(strings.ToLower(v.Query), name)
	})
}

// selfComparison returns the position of a bare word that an operator joins with another reference
// of the same name.
func (p *planner) selfComparison(word string) (at int, found bool) {
	refs := slices.DeleteFunc(slices.Clone(p.Columns), func(c references.Column) bool {
		return c.At < 0 || !strings.EqualFold(c.Names[len(c.Names)-1], word)
	})
	slices.SortFunc(refs, func(a, b references.Column) int { return cmp.Compare(a.At, b.At) })
	for i := 1; i < len(refs); i++ {
		left, right := refs[i-1], refs[i]
		_, _, end := parse.QualifiedName(p.Text, left.At)
		if end >= right.At || !slices.Contains([]string{"=", "<>", "!="}, strings.TrimSpace(p.Text[end:right.At])) {
			continue
		}
		switch {
		case p.isBareWord(left):
			return left.At, true
		case p.isBareWord(right):
			return right.At, true
		}
	}
	return 0, false
}

func isName(t parse.Token, name string) bool {
	return (t.Kind == parse.TokenWord || t.Kind == parse.TokenQuoted) && strings.EqualFold(t.Name(), name)
}
