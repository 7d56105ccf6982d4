package pgeval

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/textsearch"
)

// The functions of text search hold vectors, queries and configurations as text. Kalam's dialect calls
// them by PostgreSQL's names, so only further overloads have the prefix pg_.

func vectorFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("to_tsvector(TEXT, TEXT?) TEXT", configured(func(c *textsearch.Config, m textsearch.Meter, text string) (textsearch.Vector, error) {
			return c.Vector(m, text), nil
		})),
		define("pg_to_tsvector(TEXT, JSON) TEXT", documentVector),
		define("pg_json_to_tsvector(TEXT, JSON, JSON) TEXT", documentVector),
		define("pg_array_to_tsvector(LIST) TEXT", arrayVector),
		ofVector("tsvector_concat(TEXT, TEXT) TEXT", func(x textsearch.Vector, v []datum.Value) (datum.Value, error) {
			y, err := textsearch.ParseVector(v[1].Str())
			return printed(x.Concat(y), err)
		}),
		ofVector("setweight(TEXT, TEXT, LIST?) TEXT", setWeight),
		ofVector("pg_strip(TEXT) TEXT", func(x textsearch.Vector, _ []datum.Value) (datum.Value, error) {
			for i := range x {
				x[i].Positions = nil
			}
			return printed(x, nil)
		}),
		ofVector("pg_ts_delete(TEXT, ANY) TEXT", func(x textsearch.Vector, v []datum.Value) (datum.Value, error) {
			return printed(slices.DeleteFunc(x, namedIn(v[1])), nil)
		}),
		ofVector("pg_ts_filter(TEXT, LIST) TEXT", filterWeights),
		ofVector("pg_tsvector_length(TEXT) INTEGER", func(x textsearch.Vector, _ []datum.Value) (datum.Value, error) {
			return datum.IntOf(datum.Integer, int64(len(x))), nil
		}),
		ofVector("pg_tsvector_column(TEXT, TEXT) JSON", vectorColumn),
		define("pg_ts_lexize(TEXT, TEXT) JSON", lexize),
		define("pg_unaccent(TEXT, TEXT?) TEXT", unaccent),
	}
}

func meterOf(b *meter.Budget) textsearch.Meter {
	return func(steps int) bool { return b == nil || b.Take(datum.Cost{Steps: int64(steps)}) }
}

func printed[T fmt.Stringer](x T, err error) (datum.Value, error) {
	if err != nil {
		return datum.Value{}, err
	}
	return datum.TextOf(x.String()), nil
}

// configured returns a function of an optional configuration and a text.
func configured[T fmt.Stringer](f func(*textsearch.Config, textsearch.Meter, string) (T, error)) builtin.Evaluator {
	return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		c, err := textsearch.ConfigNamed(choose(len(v) > 1, v[0].Str(), textsearch.English.Name))
		if err != nil {
			return datum.Value{}, err
		}
		return printed(f(c, meterOf(b), v[len(v)-1].Str()))
	}
}

// ofVector passes f its parsed first argument.
func ofVector(declaration string, f func(textsearch.Vector, []datum.Value) (datum.Value, error)) builtin.Extension {
	return define(declaration, func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		x, err := textsearch.ParseVector(v[0].Str())
		if err != nil {
			return datum.Value{}, err
		}
		return f(x, v)
	})
}

// documentVector indexes the strings of a JSON document, or the kinds of values in the third argument.
func documentVector(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	c, err := textsearch.ConfigNamed(v[0].Str())
	kinds := map[string]bool{}
	for _, flag := range gjson.Parse(optionalText(v, 2, `"string"`)).Array() {
		kind := strings.ToLower(flag.Str)
		if !slices.Contains([]string{"string", "numeric", "boolean", "key", "all"}, kind) {
			err = invalid("22023", "wrong flag in flag array: %s", problem.Shorten(flag.Raw))
		}
		kinds[kind] = true
	}
	if err != nil {
		return datum.Value{}, err
	}
	var texts []string
	eachScalar(v[1].Str(), func(kind, text string) {
		if kinds[kind] || kinds["all"] {
			texts = append(texts, text)
		}
	})
	return printed(c.Vector(meterOf(b), texts...), nil)
}

// eachScalar visits the keys and the scalars of a valid document, except for null.
func eachScalar(document string, visit func(kind, text string)) {
	const spaces = " \t\r\n"
	for {
		document = strings.TrimLeft(document, spaces+"{}[],:")
		x := gjson.Parse(document)
		if x.Raw == "" {
			return
		}
		document = strings.TrimLeft(document[len(x.Raw):], spaces)
		switch {
		case x.Type == gjson.String:
			visit(choose(strings.HasPrefix(document, ":"), "key", "string"), x.Str)
		case x.Type != gjson.Null:
			visit(choose(x.IsBool(), "boolean", "numeric"), x.Raw)
		}
	}
}

func arrayVector(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	var x textsearch.Vector
	for _, lexeme := range v[0].List() {
		if lexeme.IsNull() {
			return datum.Value{}, invalid("22004", "lexeme array may not contain nulls")
		} else if lexeme.String() == "" {
			return datum.Value{}, invalid("2200F", "lexeme array may not contain empty strings")
		}
		x = append(x, textsearch.Lexeme{Text: lexeme.String()})
	}
	return printed(textsearch.ParseVector(x.String()))
}

// namedIn returns a test for one text, or for those of a list.
func namedIn(texts datum.Value) func(textsearch.Lexeme) bool {
	named := map[string]bool{texts.RawString(): true}
	if texts.Kind() == datum.List {
		for _, text := range texts.List() {
			named[text.RawString()] = true
		}
	}
	return func(l textsearch.Lexeme) bool { return named[l.Text] }
}

func weightOf(label datum.Value) (textsearch.Weight, error) {
	w, ok := textsearch.WeightOf((label.RawString() + " ")[0])
	if !ok {
		return 0, invalid("22023", "unrecognized weight: %.10q", label.String())
	}
	return w, nil
}

func setWeight(x textsearch.Vector, v []datum.Value) (datum.Value, error) {
	w, err := weightOf(v[1])
	isNamed := namedIn(v[len(v)-1])
	for _, l := range x {
		if len(v) == 2 || isNamed(l) {
			for i := range l.Positions {
				l.Positions[i].Weight = w
			}
		}
	}
	return printed(x, err)
}

func filterWeights(x textsearch.Vector, v []datum.Value) (datum.Value, error) {
	kept := map[textsearch.Weight]bool{}
	for _, label := range v[1].List() {
		w, err := weightOf(label)
		if err != nil {
			return datum.Value{}, err
		}
		kept[w] = true
	}
	for i, l := range x {
		x[i].Positions = slices.DeleteFunc(l.Positions, func(p textsearch.Position) bool { return !kept[p.Weight] })
	}
	return printed(slices.DeleteFunc(x, func(l textsearch.Lexeme) bool { return len(l.Positions) == 0 }), nil)
}

// vectorColumn returns the column of unnest that the second argument names.
func vectorColumn(x textsearch.Vector, v []datum.Value) (datum.Value, error) {
	all := make([]any, len(x))
	for i, l := range x {
		var values []any
		for _, p := range l.Positions {
			values = append(values, choose[any](v[1].Str() == "weights", p.Weight.String(), p.At))
		}
		all[i] = choose[any](v[1].Str() == "lexeme", l.Text, values)
	}
	return marshaled(all)
}

func marshaled[T any](list []T) (datum.Value, error) {
	text, err := json.Marshal(append([]T{}, list...))
	return datum.JSONOf(string(text)), err
}

func lexize(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	name, stems := strings.CutSuffix(v[0].Str(), "_stem")
	c, err := textsearch.ConfigNamed(name)
	if err != nil || stems == (c.Name == "simple") {
		return datum.Value{}, unknownDictionary(v[0])
	}
	lexeme := c.Lexize(v[1].Str())
	return marshaled(choose(lexeme == "", nil, []string{lexeme}))
}
