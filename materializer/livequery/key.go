package livequery

import (
	"cmp"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Columns of system.live_queries.
const (
	columnID    = 0
	columnOwner = 3
)

// Key returns the key of the row that stores a user's new live query with a name.
func Key(owner, name string) string {
	if owner == rights.Root {
		return name
	}
	return owner + "/" + name
}

// Name returns the name or id by which the owner knows the live query with a key.
func Name(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }

// IsAnonymous reports whether the caller has not signed in. All such callers have the same user
// name, so that name does not show which of them owns a live query.
func IsAnonymous(c identity.Caller) bool { return c.Name == "" || c.Name == rights.Anonymous }

// CheckScope returns an error if the caller's token is not for live queries in a schema. Such a token
// does not change the stored queries of its user there.
func CheckScope(c identity.Caller, schema string) error {
	if s := c.Login.Scope; s == nil || s.Covers(schema) && (s.Access == 0 || s.Access&identity.Subscribe != 0) {
		return nil
	}
	return problem.New(problem.Forbidden, "the token is not for this live query").
		WithHint("it needs SUBSCRIBE in the schema of the query's table")
}

// CheckScopes is CheckScope for a query with the given schemas and names, which are empty if unknown.
func CheckScopes(c identity.Caller, names [][2]string) (err error) {
	if len(names) == 0 {
		return CheckScope(c, "")
	}
	for _, name := range names {
		err = cmp.Or(err, CheckScope(c, name[0]))
	}
	return err
}

// Row returns the row with a key, or nil.
func Row(v *materializer.View, key string) (*materializer.KeyedRow, error) {
	encoded, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(key)})
	if err != nil {
		return nil, err
	}
	row, err := v.Row(v.Catalog().TableByID(catalog.SystemLiveQueries), 0, encoded)
	if problem.Is(err, problem.KeyNotFound) {
		return nil, nil //nolint:nilnil // as documented
	}
	if err != nil {
		return nil, fmt.Errorf("read live query %s: %w", key, err)
	}
	return &row, nil
}

// Own returns the row of the caller's live query with a name or id, or nil. Root gets any row that
// has the name as its key.
func Own(v *materializer.View, c identity.Caller, name string) (*materializer.KeyedRow, error) {
	for _, key := range []string{Key(c.Name, name), name} {
		row, err := Row(v, key)
		if err != nil || row != nil && (row.Row.Column(columnOwner).Str() == c.Name || c.Admin && c.Name == rights.Root) {
			return row, err
		}
	}
	return nil, nil //nolint:nilnil // as documented
}

// Find is Own, except that an administrator also gets another user's live query: as "owner/name", or
// by its name if only one user has that name.
func Find(v *materializer.View, c identity.Caller, name string) (*materializer.KeyedRow, error) {
	row, err := Own(v, c, name)
	if row != nil || err != nil || !c.Admin {
		return row, err
	}
	if row, err = Row(v, name); row != nil || err != nil {
		return row, err
	}
	if row, err = Row(v, Name(name)); err != nil || row != nil && row.Row.Column(columnOwner).Str()+"/"+Name(name) == name {
		return row, err // its key lacks the owner
	}
	var found string
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemLiveQueries), 0, storage.Range{}) {
		if err != nil {
			return nil, fmt.Errorf("read stored live queries: %w", err)
		}
		switch key := row.Row.Column(columnID).Str(); {
		case Name(key) != name:
		case found != "":
			return nil, problem.New(problem.DuplicateLiveQuery, "several users have a live query named %q", name).
				WithHint("put the owner before the name, as in '%s'", found)
		default:
			found = strings.Clone(key)
		}
	}
	return Row(v, found)
}
