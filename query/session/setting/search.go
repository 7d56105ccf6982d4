package setting

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/textsearch"
)

// Search has the settings of text search and of pg_trgm. Translations contain their values. The zero
// Search has the defaults.
type Search [4]string

// The indexes of Search.
const (
	SearchConfig = iota
	SimilarityThreshold
	WordThreshold
	StrictWordThreshold
)

var (
	// SearchNames has the names of the settings.
	SearchNames    = Search{"default_text_search_config", "pg_trgm.similarity_threshold", "pg_trgm.word_similarity_threshold", "pg_trgm.strict_word_similarity_threshold"}
	searchDefaults = Search{"pg_catalog.english", "0.3", "0.6", "0.5"}
)

func searchDefinitions() []definition {
	all := []definition{stored(SearchNames[SearchConfig], searchDefaults[SearchConfig], "", func(text string) (string, error) {
		c, err := textsearch.ConfigNamed(text)
		if err != nil {
			return "", errValue(SearchNames[SearchConfig], text)
		}
		return "pg_catalog." + c.Name, nil
	})}
	for i := SimilarityThreshold; i < len(SearchNames); i++ {
		all = append(all, number(SearchNames[i], searchDefaults[i], "real", 0, 1))
	}
	return all
}

// Value returns one of the settings.
func (s Search) Value(i int) string { return cmp.Or(s[i], searchDefaults[i]) }

// Search returns the settings of text search.
func (v *Values) Search() (s Search) {
	for i, name := range SearchNames {
		s[i] = v.texts.get(name, "")
	}
	return s
}
