package sqlapi

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
)

// functionOf returns the function that a request calls, or nil. It appends the named arguments to w.Params.
func functionOf(w *wire.SQLRequest) (*query.Function, error) {
	switch hasSQL := strings.TrimSpace(w.SQL) != ""; {
	case !hasSQL && w.Function == "":
		return nil, problem.New(problem.BadRequest, "sql is missing").WithHint(`send {"sql": "SELECT 1"}`)
	case hasSQL && (w.Function != "" || w.Args != nil):
		return nil, problem.New(problem.BadRequest, "a request has either sql, or function and args").WithHint("the values of $1, $2, ... are in params")
	case hasSQL:
		return nil, nil
	}
	f := &query.Function{Name: w.Function, Arguments: make([]string, len(w.Params))}
	if schema, name, ok := strings.Cut(w.Function, "."); ok {
		f.Schema, f.Name = schema, name
	}
	for _, name := range slices.Sorted(maps.Keys(w.Args)) {
		if name == "" {
			return nil, problem.New(problem.BadRequest, "an argument in args has no name")
		}
		f.Arguments, w.Params = append(f.Arguments, name), append(w.Params, w.Args[name])
	}
	return f, nil
}
