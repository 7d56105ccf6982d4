package pgeval

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/textsearch"
)

func searchFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("to_tsquery(TEXT, TEXT?) TEXT", configured((*textsearch.Config).Query)),
		define("plainto_tsquery(TEXT, TEXT?) TEXT", configured((*textsearch.Config).PlainQuery)),
		define("phraseto_tsquery(TEXT, TEXT?) TEXT", configured((*textsearch.Config).PhraseQuery)),
		define("websearch_to_tsquery(TEXT, TEXT?) TEXT", configured((*textsearch.Config).WebQuery)),
		define("pg_ts_config_name(BIGINT) TEXT", configName),
		define("tsquery_and(TEXT, TEXT) TEXT", joinQueries(textsearch.And)),
		define("tsquery_or(TEXT, TEXT) TEXT", joinQueries(textsearch.Or)),
		define("tsquery_phrase(TEXT, TEXT, INTEGER?) TEXT", joinQueries(textsearch.Phrase)),
		ofQuery("tsquery_not(TEXT) TEXT", func(q *textsearch.Query) datum.Value { return datum.TextOf(q.Negated().String()) }),
		ofQuery("pg_numnode(TEXT) INTEGER", func(q *textsearch.Query) datum.Value { return datum.IntOf(datum.Integer, int64(q.Nodes())) }),
		ofQuery("pg_querytree(TEXT) TEXT", func(q *textsearch.Query) datum.Value {
			return datum.TextOf(cmp.Or(q.Positive().String(), choose(q == nil, "", "T")))
		}),
		define("pg_tsq_mcontains(TEXT, TEXT) BOOLEAN", containsTerms),
		searching(textsearch.MatchFunction+"(TEXT, TEXT) BOOLEAN", 1, matchVector),
		searching("@@(TEXT, TEXT) BOOLEAN", 1, matchVector), // for DuckDB
		searching("ts_rank(TEXT, TEXT, INTEGER?) REAL", 1, ranking((*textsearch.Search).Rank)),
		searching("pg_ts_rank(LIST, TEXT, TEXT, INTEGER?) REAL", 2, ranking((*textsearch.Search).Rank)),
		searching("ts_rank_cd(TEXT, TEXT, INTEGER?) REAL", 1, ranking((*textsearch.Search).CoverDensity)),
		searching("pg_ts_rank_cd(LIST, TEXT, TEXT, INTEGER?) REAL", 2, ranking((*textsearch.Search).CoverDensity)),
		searching("ts_headline(TEXT, TEXT, TEXT, TEXT?) TEXT", 2, headline),
	}
}

func configName(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	for _, c := range textsearch.Configs {
		if int64(c.OID()) == v[0].Int() {
			return datum.TextOf(c.Name), nil
		}
	}
	return datum.Value{}, invalid("42704", "text search configuration with OID %d does not exist", v[0].Int())
}

func ofQuery(declaration string, f func(*textsearch.Query) datum.Value) builtin.Extension {
	return define(declaration, func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		q, err := textsearch.ParseQuery(v[0].Str())
		if err != nil {
			return datum.Value{}, err
		}
		return f(q), nil
	})
}

func twoQueries(v []datum.Value) (left, right *textsearch.Query, err error) {
	if left, err = textsearch.ParseQuery(v[0].Str()); err == nil {
		right, err = textsearch.ParseQuery(v[1].Str())
	}
	return left, right, err
}

func joinQueries(op textsearch.Operator) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		distance := 1
		if len(v) > 2 {
			distance = int(v[2].Int())
		}
		left, right, err := twoQueries(v)
		return printed(textsearch.Join(left, op, distance, right), cmp.Or(err, textsearch.CheckDistance(distance)))
	}
}

func containsTerms(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	left, right, err := twoQueries(v)
	has := map[string]bool{}
	for _, term := range left.Terms() {
		has[term.Lexeme] = true
	}
	return datum.BoolOf(!slices.ContainsFunc(right.Terms(), func(term *textsearch.Query) bool { return !has[term.Lexeme] })), err
}

type searcher func(*textsearch.Search, textsearch.Meter, []datum.Value) (datum.Value, error)

// searching defines a function whose argument at an index is a query. Each call site keeps the last one
// that it has parsed, which does not affect the charges.
func searching(declaration string, at int, f searcher) builtin.Extension {
	type parsed struct {
		text   string
		search *textsearch.Search
	}
	prepare := func(*meter.Budget, []datum.Value) builtin.Evaluator {
		var last atomic.Pointer[parsed]
		return func(b *meter.Budget, v []datum.Value) (_ datum.Value, err error) {
			p := last.Load()
			if p == nil || p.text != v[at].Str() {
				p = &parsed{text: strings.Clone(v[at].Str())}
				if p.search, err = textsearch.NewSearch(p.text); err != nil {
					return datum.Value{}, err
				}
				last.Store(p)
			}
			return f(p.search, meterOf(b), v)
		}
	}
	e := define(declaration, prepare(nil, nil))
	e.Prepare = prepare
	return e
}

func matchVector(s *textsearch.Search, m textsearch.Meter, v []datum.Value) (datum.Value, error) {
	matches, err := s.Matches(m, v[0].Str())
	return datum.BoolOf(matches), cmp.Or(checkVector(v[0].Str()), err)
}

// checkVector rejects a document in place of a vector. Kalam's dialect has one type for both, but the
// lexemes of a vector are always quoted.
func checkVector(text string) error {
	if text == "" || text[0] == '\'' {
		return nil
	}
	return problem.New(problem.TypeMismatch, "a text search needs a vector, but got plain text: use to_tsvector")
}

// ranking takes optional weights, a vector, a query and an optional normalization.
func ranking(f func(*textsearch.Search, textsearch.Meter, string, textsearch.Ranking) (float32, error)) searcher {
	return func(s *textsearch.Search, m textsearch.Meter, v []datum.Value) (datum.Value, error) {
		r := textsearch.DefaultRanking
		if v[0].Kind() == datum.List {
			if err := readWeights(r.Weights[:], v[0].List()); err != nil {
				return datum.Value{}, err
			}
			v = v[1:]
		}
		if len(v) > 2 {
			r.Normalization = int(v[2].Int())
		}
		rank, err := f(s, m, v[0].Str(), r)
		return datum.FloatOf(datum.Real, float64(rank)), cmp.Or(checkVector(v[0].Str()), err)
	}
}

// readWeights keeps the default for a negative weight.
func readWeights(weights []float32, given []datum.Value) error {
	for i := range weights {
		switch {
		case i == len(given):
			return invalid("2202E", "array of weight is too short")
		case given[i].Kind() != datum.Real:
			return invalid("22004", "array of weight must not contain nulls")
		case given[i].Float() > 1:
			return invalid("22023", "weight out of range")
		case given[i].Float() >= 0:
			weights[i] = float32(given[i].Float())
		}
	}
	return nil
}

func headline(s *textsearch.Search, m textsearch.Meter, v []datum.Value) (datum.Value, error) {
	c, unknown := textsearch.ConfigNamed(v[0].Str())
	style, err := textsearch.ParseStyle(optionalText(v, 3, ""))
	if err = cmp.Or(unknown, err); err != nil {
		return datum.Value{}, err
	}
	return datum.TextOf(s.Headline(m, c, v[1].Str(), style)), nil
}
