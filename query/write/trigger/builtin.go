package trigger

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/write/scratch"
)

// ModDateTime names an extension and its only function.
const ModDateTime = "moddatetime"

// builtins are the trigger functions of pg_catalog and of extensions.
var builtins = map[string]func(context.Context, *call.Call, *call.Trigger) ([]datum.Value, error){
	"suppress_redundant_updates_trigger": suppressRedundant,
	"tsvector_update_trigger":            updateVector,
	ModDateTime:                          setModified,
}

// IsBuiltin reports whether pg_catalog has a trigger function.
func IsBuiltin(name string) bool { return builtins[name] != nil && name != ModDateTime }

func errMisused(t *call.Trigger, usage string) error {
	return problem.New(problem.InvalidDefinition, "the function of trigger %q must be called %s", t.Name, usage).WithState("39P01")
}

func suppressRedundant(_ context.Context, _ *call.Call, t *call.Trigger) ([]datum.Value, error) {
	if t.When != "BEFORE" || t.Old == nil || t.New == nil {
		return nil, errMisused(t, "before each updated row")
	}
	if bytes.Equal(scratch.AppendValues(nil, t.Old), scratch.AppendValues(nil, t.New)) {
		return nil, nil
	}
	return t.New, nil
}

// setModified takes the column that gets the time of the transaction.
func setModified(ctx context.Context, c *call.Call, t *call.Trigger) ([]datum.Value, error) {
	if t.When != "BEFORE" || t.Old == nil || t.New == nil || len(t.Args) != 1 {
		return nil, errMisused(t, "before each updated row, with one column")
	}
	place := slices.IndexFunc(t.Row.Fields, func(f pgvalue.Column) bool {
		return f.Name == t.Args[0] && (f.Type.OID == pgvalue.Timestamp || f.Type.OID == pgvalue.TimestampTZ)
	})
	if place < 0 {
		return nil, errMisused(t, "with a column of type timestamp or timestamptz")
	}
	sql := "SELECT pg_catalog.now()::" + t.Row.Fields[place].Type.Definition().Name
	return t.New, c.Routines.Run(ctx, c, sql, nil, result.Rows(func(now []datum.Value) error {
		t.New[place] = now[0]
		return nil
	}))
}

// updateVector takes a tsvector column, a configuration, and text columns.
func updateVector(ctx context.Context, c *call.Call, t *call.Trigger) ([]datum.Value, error) {
	if t.When != "BEFORE" || t.New == nil || len(t.Args) < 3 {
		return nil, errMisused(t, "before each new row, with a tsvector column, a configuration and text columns")
	}
	var places []int
	for _, name := range slices.Concat(t.Args[:1], t.Args[2:]) {
		place := slices.IndexFunc(t.Row.Fields, func(f pgvalue.Column) bool { return f.Name == name })
		if place < 0 {
			return nil, problem.New(problem.UnknownColumn, "column %q does not exist", name)
		}
		places = append(places, place)
	}
	var args []call.Typed
	var params []string
	for i, place := range places[1:] {
		args, params = append(args, call.Typed{Type: t.Row.Fields[place].Type, Value: t.New[place]}), append(params, "$"+strconv.Itoa(i+1))
	}
	sql := "SELECT pg_catalog.to_tsvector(" + sqlquote.String(t.Args[1]) + ", pg_catalog.concat_ws(' ', " + strings.Join(params, ", ") + "))"
	return t.New, c.Routines.Run(ctx, c, sql, args, result.Rows(func(vector []datum.Value) error {
		t.New[places[0]] = vector[0].Clone()
		return nil
	}))
}
