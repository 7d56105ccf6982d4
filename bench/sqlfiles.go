package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

//go:embed sql
var sqlFiles embed.FS

// loadStep is the number of rows of one INSERT of a load.
const loadStep = 20_000

// statement is a statement of a file in the directory sql.
type statement struct {
	name   string
	params []string
	sql    string
}

// statementHeader matches the optional line "-- name: parameter ...".
var statementHeader = regexp.MustCompile(`(?m)^-- ([a-z0-9-]+):(.*)\n`)

// readStatements returns the statements of an embedded file, which must exist.
func readStatements(path string) (all []statement) {
	text, err := sqlFiles.ReadFile("sql/" + path)
	if err != nil {
		panic(err)
	}
	for sql := range strings.SplitSeq(strings.TrimSuffix(string(text), ";\n"), ";\n") {
		s := statement{sql: sql}
		if header := statementHeader.FindStringSubmatch(sql); header != nil {
			s.name, s.params = header[1], strings.Fields(header[2])
			_, s.sql, _ = strings.Cut(sql, header[0])
		}
		all = append(all, s)
	}
	return all
}

// loadSQL runs schema.sql once, and each statement of load.sql for all ranges of rows.
func (r *oltpRun) loadSQL(ctx context.Context, db *database) error {
	rows := r.oltp.rows
	run := func(file string, step int) error {
		for _, s := range readStatements(r.tables + "/" + file) {
			for from := 0; from < rows; from += step {
				variables := strings.NewReplacer(":rows", strconv.Itoa(rows), ":from", strconv.Itoa(from), ":to", strconv.Itoa(min(from+step, rows)))
				if err := db.conn.Exec(ctx, variables.Replace(s.sql)).Close(); err != nil {
					return fmt.Errorf("%w\n%s", err, s.sql)
				}
			}
		}
		return nil
	}
	if err := run("schema.sql", rows); err != nil {
		return err
	}
	if db.name != postgreSQL {
		return run("load.sql", loadStep)
	}
	// PostgreSQL would spend most of the load on checks of foreign keys.
	role := func(name string) error { return db.conn.Exec(ctx, "SET session_replication_role = "+name).Close() }
	return errors.Join(role("replica"), run("load.sql", loadStep), role("origin"))
}
