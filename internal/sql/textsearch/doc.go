// Package textsearch implements text search with the results of PostgreSQL 15: documents become a
// Vector of lexemes, which a Query matches, ranks and highlights.
//
// Indexes and generated columns evaluate these functions when the log is applied, so their results
// and charges must never change. That includes the stemmers, the stop words and the Unicode tables.
package textsearch

import "kalamlog.dev/kalam/internal/problem"

// Meter is charged for work that is not linear in the input. Once it returns false, it must always do
// so. The function that it was passed to then ends early, and its result has no meaning.
type Meter func(steps int) bool

func invalid(state, format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...).WithState(state)
}

// MatchFunction is the SQL function behind the operator @@. It takes a vector and a query.
const MatchFunction = "ts_match_vq"
