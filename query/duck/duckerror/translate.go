package duckerror

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
)

// Scope resolves the names of the query that has failed.
type Scope struct {
	// Suggest returns a hint for an unknown column, or "".
	Suggest func(column, candidates string) string
	// Missing returns an error if the query has the table, but the table lacks the column at a position.
	Missing func(table string, position int) *problem.Error
}

// Translate returns a problem for an error of DuckDB, without a position.
func Translate(e *duck.Error, scope Scope) *problem.Error {
	message, rest, _ := strings.Cut(clean(e.Message), "\n")
	message, _, _ = strings.Cut(message, "'. You might")
	message = strings.TrimRight(strings.TrimSpace(message), ".!")
	switch {
	case e.Type == "INTERNAL" || e.Type == "FATAL":
		return problem.New(problem.Internal, "DuckDB failed on this query").WithHint("please report the query")
	case e.IsDamage():
		return problem.New(problem.Internal, "a data file of this query is damaged").
			WithHint("repeat the query: the node then replaces the file, or names it if there is no intact copy")
	case e.Type == "Out of Memory" && e.Quota.Memory > 0:
		return problem.New(problem.OutOfMemory, "the query needs more memory than it may take: %s", e.Quota.Memory).
			WithHint("narrow it, or raise the lowest of memory_limit in the request, query_memory of the user or token, and limits.memory_per_query")
	case strings.HasPrefix(message, "unrecognized configuration parameter"):
		return problem.New(problem.UnknownSetting, "%s", message)
	case e.Subtype == "COLUMN_NOT_FOUND":
		return problem.New(problem.UnknownColumn, "column %q does not exist", e.Name).About(e.Name).WithHint("%s", scope.Suggest(e.Name, e.Candidates))
	case strings.Contains(message, "does not have a column named"):
		return NotInTable(nameIn(message, 2), nameIn(message, 1)).
			WithHint("%s", scope.Suggest(nameIn(message, 2), ""))
	case strings.HasPrefix(message, "Referenced table"):
		if q := scope.Missing(nameIn(message, 1), e.Position); q != nil {
			return q
		}
		q := problem.New(problem.UnknownTable, "table %q is not part of this query", nameIn(message, 1))
		if known := nameIn(rest, 1); known != "" {
			return q.WithHint("columns here may be qualified with %q", known)
		}
		return q
	case e.Subtype == "MISSING_ENTRY" && strings.Contains(e.Entry, "Function"):
		q := problem.New(problem.UnknownFunction, "function %q does not exist", e.Name).About(e.Name)
		if instead := builtin.InsteadOf(e.Name); instead != "" {
			return q.WithHint("%s", instead)
		}
		return suggest.Hint(q, e.Name, strings.Split(strings.ReplaceAll(e.Candidates, " ", ""), ","))
	case strings.HasPrefix(message, "No function matches"):
		return noFunction(message, rest)
	case strings.HasPrefix(message, "Could not choose a best candidate"):
		return noChoice(message, rest)
	}
	message, column, named := strings.Cut(message, " when casting from source column ")
	q := reword(message)
	if q == nil {
		q = problem.New(codeOf(e), "%s", message)
		if q.Code == problem.SyntaxError {
			q = parse.GrammarError(message)
		}
		q = q.WithHint("%s", advice(rest))
	}
	if named && column != "SUBQUERY" {
		return problem.As(datum.InColumn(column, q))
	}
	return q
}

// Syntax returns a problem for a message of DuckDB's parser, which uses PostgreSQL's format.
func Syntax(message string) *problem.Error {
	if p := reword(message); p != nil {
		return p
	}
	return parse.GrammarError(message)
}

// NotInTable returns the error for a qualified column that does not exist.
func NotInTable(column, table string) *problem.Error {
	return problem.New(problem.UnknownColumn, "column %q does not exist in table %q", column, table).WithReason(problem.NotInTable).About(column)
}
