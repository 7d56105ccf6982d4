package pgeval

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonpath"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// jsonPathFunctions take a document, a path, its variables, and whether errors are suppressed.
func jsonPathFunctions() []builtin.Extension {
	query := func(p *jsonpath.Path, in jsonpath.Input) (datum.Value, error) {
		found, err := p.Query(in)
		items := make([]datum.Value, len(found))
		for i, text := range found {
			items[i] = datum.TextOf(text)
		}
		return datum.ListOf(items), err
	}
	return []builtin.Extension{
		withPath("query", "JSON", query),
		withPath("query_first", "JSONB", func(p *jsonpath.Path, in jsonpath.Input) (datum.Value, error) { return firstElement(query(p, in)) }),
		withPath("exists", "BOOLEAN", (*jsonpath.Path).Exists),
		withPath("match", "BOOLEAN", (*jsonpath.Path).Match),
		define("pg_jsonpath_input(TEXT) TEXT", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			return parseCharged(b, v[0].Str(), pgvalue.Builtin(pgvalue.JSONPath), pgvalue.Style{})
		}),
	}
}

func withPath(name, result string, eval func(*jsonpath.Path, jsonpath.Input) (datum.Value, error)) builtin.Extension {
	compile := func(b *meter.Budget, v []datum.Value) builtin.Evaluator {
		if v[1].IsNull() {
			return nil
		}
		var path *jsonpath.Path
		err := b.Spend(datum.Cost{Steps: 4 * stepsOfParsing * int64(len(v[1].Str()))})
		if err == nil {
			path, err = jsonpath.Parse(v[1].Str())
		}
		return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			if err != nil {
				return datum.Value{}, err
			}
			return eval(path, jsonpath.Input{Document: v[0].Str(), Variables: v[2].Str(), Silent: v[3].Bool(), Budget: b, Matches: likeRegex(b)})
		}
	}
	f := define("pg_jsonb_path_"+name+"(JSONB, TEXT, JSONB, BOOLEAN) "+result, func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		return compile(b, v)(b, v)
	})
	f.Prepare = compile
	return f
}

// likeRegex returns jsonpath.Input.Matches, which compiles each pattern once.
func likeRegex(b *meter.Budget) func(text, pattern, flags string) (bool, error) {
	compiled := map[[2]string]*matcher{}
	return func(text, pattern, flags string) (_ bool, err error) {
		m, has := compiled[[2]string{pattern, flags}], func(flag string) bool { return strings.Contains(flags, flag) }
		if m == nil {
			lines := choose(has("s"), choose(has("m"), "w", "s"), choose(has("m"), "n", "p"))
			if m, err = newMatcher(b, pattern, choose(has("q"), "q", lines)+choose(has("i"), "i", "")); err != nil {
				return false, err
			}
			compiled[[2]string{pattern, flags}] = m
		}
		matches, err := m.like(b, []datum.Value{datum.TextOf(text)})
		return matches.Bool(), err
	}
}

// IsPlainPath reports whether pg_json_path_query, which earlier releases have too, accepts a path.
func IsPlainPath(path string) bool {
	_, err := jsonPathQuery(nil, []datum.Value{datum.TextOf("null"), datum.TextOf(path)})
	return err == nil
}
