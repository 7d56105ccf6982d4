package rowapi

import (
	"context"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// This file finds rows by a key other than the stored one: by _key after an added primary key has replaced it,
// and by a primary key that ignores case.

// locate implements rowjson.Drafter.Locate. It runs a query, so privileges, policies and indexes apply.
func (s *Handler) locate(ctx context.Context, t *catalog.Table, user datum.Value, places []int, values []datum.Value) ([]datum.Value, error) {
	var names, tests []string
	for _, place := range t.Schema().Key {
		names = append(names, t.Schema().Columns[place].Name)
	}
	if t.Kind == catalog.User {
		if caller, _ := identity.FromContext(ctx); user.IsNull() {
			user = datum.TextOf(caller.Name)
		}
		places, values = append([]int{0}, places...), append([]datum.Value{user}, values...)
	}
	for i, place := range places {
		c, format := t.Schema().Columns[place], "%s = $%d"
		if c.Type.IgnoresCase() {
			format = "lower(%s) = lower($%d)"
		}
		tests = append(tests, fmt.Sprintf(format, sqlquote.Ident(c.Name), i+1))
	}
	table := sqlquote.Ident(t.Namespace) + "." + sqlquote.Ident(t.Name)
	r := query.Request{SQL: "SELECT " + sqlquote.Idents(names) + " FROM " + table + " WHERE " + strings.Join(tests, " AND ") + " LIMIT 1", Params: values}
	if err := s.Log.NewCatchUp().Wait(ctx); err != nil {
		return nil, err
	}
	var found result.Buffer
	if err := s.Engine.Run(ctx, r, &found); err != nil || len(found.Tables[0].Rows) == 0 {
		return nil, err
	}
	return found.Tables[0].Rows[0], nil
}

// locateFolded is locate for the segments of a path, which may begin with the user.
func (s *Handler) locateFolded(ctx context.Context, t *catalog.Table, places []int, segments []string, inBase64 bool) ([]datum.Value, error) {
	var user datum.Value
	if t.Kind == catalog.User && len(segments) > len(places) {
		user, segments = datum.TextOf(segments[0]), segments[1:]
	}
	values, err := parseColumns(t, places, segments, inBase64)
	if err != nil {
		return nil, err
	}
	return s.locate(ctx, t, user, places, values)
}

// formerKeyIn returns the user and the _key that a path may have. A primary key that is a UUID
// takes precedence, because each of its misses would otherwise cost a query.
func formerKeyIn(t *catalog.Table, segments []string) (user, former datum.Value, ok bool) {
	key := t.Schema().Key
	if t.Kind == catalog.User {
		key = key[1:]
		if len(segments) == 2 {
			user, segments = datum.TextOf(segments[0]), segments[1:]
		}
	}
	if _, ok := t.FormerKey(); !ok || len(segments) != 1 || len(key) == 1 && t.Schema().Columns[key[0]].Type.Kind == datum.UUID {
		return user, former, false
	}
	former, err := datum.CastInput(datum.TextOf(segments[0]), datum.Type{Kind: datum.UUID})
	return user, former, err == nil
}
