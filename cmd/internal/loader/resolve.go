package loader

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// resolve returns the schema and the table that an option names. namespace is the default schema.
func (j *job) resolve(ctx context.Context, qualified, namespace string) (_, table string, err error) {
	table = qualified
	if schema, rest, ok := strings.Cut(qualified, "."); ok {
		table = rest
		if namespace, err = j.resolveName(ctx, "schema", schema, `SELECT schema_name FROM information_schema.schemata`); err != nil {
			return "", "", err
		}
	}
	table, err = j.resolveName(ctx, "table", table, `SELECT name FROM system.tables WHERE namespace = $1`, namespace)
	return namespace, table, err
}

// resolveName returns the name that the user means, among those that query lists. A name in double
// quotes is exact. Another one is folded to lower case, as in SQL, if it exists only in that form.
func (j *job) resolveName(ctx context.Context, kind, given, query string, params ...string) (string, error) {
	if len(given) > 2 && given[0] == '"' && given[len(given)-1] == '"' {
		return sqlquote.Unquote(given), nil
	}
	lower := strings.ToLower(given)
	found, err := j.sql(ctx, query, params...)
	if err != nil {
		return "", err
	}
	names := slices.Concat(found...)
	other := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, given) })
	switch exact, folded := slices.Contains(names, given), slices.Contains(names, lower); {
	case !exact && !folded && other >= 0:
		fmt.Fprintf(j.Out, "note: the %s %s is not %s; write the name with its capitals for that one\n", kind, sqlquote.Ident(given), sqlquote.Ident(names[other]))
	case lower == given:
	case exact && folded:
		fmt.Fprintf(j.Out, "note: the %s %s is used, not %s; write the name in lower case for that one\n", kind, sqlquote.Ident(given), name(lower))
	case folded:
		return lower, nil
	case !exact:
		fmt.Fprintf(j.Out, "note: the %s %s keeps its capitals, so SQL and kalam export need the double quotes\n", kind, sqlquote.Ident(given))
	}
	return given, nil
}
