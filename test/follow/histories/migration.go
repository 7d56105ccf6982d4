package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	deadlockDetected  = "40P01"
	notNullViolation  = "23502"
	noReplicaIdentity = "55000"
	syntaxError       = "42601"
)

//go:embed identity.sql
var identityBlock string

type migration struct{ name, sql string }

// readMigrations reads the files that match a pattern, or the *.sql of a directory, in the order of
// their names. As in Diesel, the hyphens of a date do not count.
func readMigrations(pattern string) (all []migration, _ error) {
	if info, err := os.Stat(pattern); err == nil && info.IsDir() {
		pattern = filepath.Join(pattern, "*.sql")
	}
	paths, err := filepath.Glob(pattern)
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no file matches %q", pattern)
	}
	for _, path := range paths {
		sql, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		name := filepath.Base(strings.TrimSuffix(path, "/up.sql"))
		all = append(all, migration{name, string(sql)})
	}
	slices.SortStableFunc(all, func(a, b migration) int {
		return strings.Compare(strings.ReplaceAll(a.name, "-", ""), strings.ReplaceAll(b.name, "-", ""))
	})
	return all, nil
}

var word = regexp.MustCompile(`\w+`)

// words returns the words of a migration in lower case, among them the names of its tables.
func words(sql string) map[string]bool {
	set := map[string]bool{}
	for _, w := range word.FindAllString(strings.ToLower(sql), -1) {
		set[w] = true
	}
	return set
}

// migrator applies migrations in a session of its own, because they change its settings.
type migrator struct {
	source conn

	repaired, removed int // the migrations that failed on generated data, and the rows deleted for them
}

// apply sends a migration as one query. That makes it one transaction, and yet permits a single
// statement such as CREATE INDEX CONCURRENTLY. It removes the rows on which the migration fails.
func (m *migrator) apply(ctx context.Context, sql string) error {
	err := m.source.exec(ctx, sql)
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok && blamesData(failure) {
		m.repaired++
	}
	identifying := false
	for err != nil {
		failure, ok := errors.AsType[*pgconn.PgError](err)
		switch {
		case ok && failure.Code == noReplicaIdentity && !identifying:
			identifying = true
			sql = withIdentities(sql)
		case ok && blamesData(failure):
			if err := m.repair(ctx, sql, failure); err != nil {
				return err
			}
		default:
			return err
		}
		err = m.source.exec(ctx, sql)
	}
	return nil
}

// blamesData reports whether an error is of a class that rows cause: cardinality, data, integrity, a
// limit, or an exception that a function has raised.
func blamesData(failure *pgconn.PgError) bool {
	switch failure.Code[:2] {
	case "21", "22", "23", "54", "P0":
		return true
	}
	// The input functions of ltree and tsvector report syntax errors, which have no position in a query.
	return failure.Code == syntaxError && failure.Position == 0 && failure.InternalPosition == 0
}

// withIdentities extends a migration that updates a table while that has no key. An event trigger,
// which exists only within the transaction, sets the replica identity after each statement.
func withIdentities(sql string) string {
	return `CREATE FUNCTION histories.identify() RETURNS event_trigger LANGUAGE plpgsql AS ` + literal(identityBlock) + `;
		CREATE EVENT TRIGGER histories_identify ON ddl_command_end EXECUTE FUNCTION histories.identify();
		` + sql + `
		; DROP EVENT TRIGGER histories_identify; DROP FUNCTION histories.identify()`
}

// identify gives REPLICA IDENTITY FULL to the tables that have no replica identity.
func identify(ctx context.Context, source conn) error {
	return source.exec(ctx, "DO "+literal(identityBlock))
}
