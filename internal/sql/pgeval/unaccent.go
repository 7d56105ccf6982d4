package pgeval

import (
	_ "embed"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// accentRules has entries such as "àá=a". Indexes depend on them, so they must not change.
//
//go:embed unaccent.txt
var accentRules string

var accentRemover = sync.OnceValue(func() *strings.Replacer {
	var pairs []string
	for rule := range strings.FieldsSeq(accentRules) {
		characters, plain, _ := strings.Cut(rule, "=")
		for _, c := range characters {
			pairs = append(pairs, string(c), plain)
		}
	}
	return strings.NewReplacer(pairs...)
})

// unaccent takes an optional dictionary and a text.
func unaccent(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	if len(v) > 1 && !strings.HasSuffix("."+v[0].Str(), ".unaccent") {
		return datum.Value{}, unknownDictionary(v[0])
	}
	return datum.TextOf(accentRemover().Replace(v[len(v)-1].Str())), nil
}

func unknownDictionary(name datum.Value) error {
	return invalid("42704", "text search dictionary %.100q does not exist", name.Str())
}
