package pgfunc

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func jsonPathSignatures() []Signature {
	const (
		call  = "($1, $2, $3, $4)"
		items = "CAST(CAST(pg_jsonb_path_query" + call + " AS TEXT[]) AS JSONB[])"
		plain = "CAST(CAST(pg_json_path_query($*) AS TEXT[]) AS JSONB[])"
		found = "(pg_json_array_length(pg_json_path_query($*)) > 0)"
	)
	var o overloadSet
	add := func(name, result string, kind Kind, general, plain string) {
		optional, silent := ", jsonb?, bool?) ", "false"
		if isOperatorName(name) {
			optional, silent = ") ", "true"
		}
		emit := withPath(spelled(general, "CAST('{}' AS JSONB)", silent), plain)
		o.add(name, "jsonpath", Signature{Declaration: "(jsonb, T" + optional + result, Kind: kind, Emit: emit})
		if plain != "" { // earlier releases had no type for paths
			o.add(name, "text", Signature{Declaration: "(jsonb, T) " + result, Kind: kind, Emit: emit})
		}
	}
	add("jsonb_path_query", "jsonb", SetReturning, items, plain)
	add("jsonb_path_query_array", "jsonb", Scalar, "to_jsonb("+items+")", "to_jsonb("+plain+")")
	add("jsonb_path_query_first", "jsonb", Scalar, "pg_$n"+call, "pg_json_path_first($*)")
	for name := range strings.FieldsSeq("@? jsonb_path_exists") {
		add(name, "bool", Scalar, "pg_jsonb_path_exists"+call, found)
	}
	for name := range strings.FieldsSeq("@@ jsonb_path_match") {
		add(name, "bool", Scalar, "pg_jsonb_path_match"+call, "")
	}
	return o
}

// withPath keeps the translation of the paths that earlier releases accept, because definitions store it.
func withPath(general emitter, plain string) emitter {
	return func(e *Env, c Call) (Result, error) {
		if path := c.Args[1].Constant; path != nil {
			if plain != "" && len(c.Args) == 2 && pgeval.IsPlainPath(*path) {
				return e.spell(plain, c)
			}
			if _, err := e.parseLiteral(*path, pgvalue.Builtin(pgvalue.JSONPath)); err != nil {
				return Result{}, err
			}
		}
		return general(e, c)
	}
}
