package pgeval

import (
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/trigram"
)

func trigramFunctions() []builtin.Extension {
	inWords := func(strict bool) builtin.Evaluator {
		return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.FloatOf(datum.Real, float64(trigram.WordSimilarity(meterOf(b), v[0].Str(), v[1].Str(), strict))), nil
		}
	}
	return []builtin.Extension{
		define("pg_similarity(TEXT, TEXT) REAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.FloatOf(datum.Real, float64(trigram.Similarity(v[0].Str(), v[1].Str()))), nil
		}),
		define("pg_word_similarity(TEXT, TEXT) REAL", inWords(false)),
		define("pg_strict_word_similarity(TEXT, TEXT) REAL", inWords(true)),
		define("pg_show_trgm(TEXT) JSON", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return marshaled(trigram.Show(v[0].Str()))
		}),
	}
}
