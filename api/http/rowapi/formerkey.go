package rowapi

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// This file finds rows by _key after an added primary key has replaced it.

// locate implements rowjson.Drafter.Locate. It runs a query, so privileges, policies and indexes apply.
func (s *Handler) locate(ctx context.Context, t *catalog.Table, user, former datum.Value) ([]datum.Value, error) {
	var names []string
	for _, place := range t.Schema().Key {
		names = append(names, t.Schema().Columns[place].Name)
	}
	r := query.Request{
		SQL:    "SELECT " + sqlquote.Idents(names) + " FROM " + sqlquote.Ident(t.Namespace) + "." + sqlquote.Ident(t.Name) + " WHERE _key = $1",
		Params: []datum.Value{former},
	}
	if t.Kind == catalog.User {
		if caller, _ := identity.FromContext(ctx); user.IsNull() {
			user = datum.TextOf(caller.Name)
		}
		r.SQL, r.Params = r.SQL+" AND _user = $2", append(r.Params, user)
	}
	r.SQL += " LIMIT 1"
	if err := s.Log.NewCatchUp().Wait(ctx); err != nil {
		return nil, err
	}
	var found result.Buffer
	if err := s.Engine.Run(ctx, r, &found); err != nil || len(found.Tables[0].Rows) == 0 {
		return nil, err
	}
	return found.Tables[0].Rows[0], nil
}

// formerKeyIn returns the arguments of locate if a path may have a _key. A primary key that is a UUID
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
