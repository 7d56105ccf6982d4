package differential

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/query"
)

// schemaRules generates definitions and statements. @ is a table, and ^ the one that it refers to.
// No statement has an outcome that depends on the order in which it visits rows.
var schemaRules = map[string][]string{
	"table": {"CREATE TABLE @ (id INT {key}, u INT, e TEXT, r INT {default}, UNIQUE {nulls} (u), UNIQUE (id, u), g INT GENERATED ALWAYS AS (id * 2) STORED)"},
	"key":   {"PRIMARY KEY", "PRIMARY KEY", "NOT NULL UNIQUE"}, "default": {"", "", "DEFAULT 1"}, "nulls": {"", "", "NULLS NOT DISTINCT"},
	"unique": {
		"CREATE UNIQUE INDEX ON @ (lower(e))", "CREATE UNIQUE INDEX ON @ (e) WHERE id > 2", "ALTER TABLE @ ADD UNIQUE (e, u)",
		"ALTER TABLE @ ADD CHECK (e <> 'c')",
	},
	"foreign": {"ALTER TABLE @ ADD CONSTRAINT fk FOREIGN KEY (r) REFERENCES ^ ({target}) ON DELETE {action} ON UPDATE {action} {timing}"},
	"target":  {"id", "u"}, "action": {"RESTRICT", "NO ACTION", "CASCADE", "CASCADE", "SET NULL"},
	"timing": {"", "DEFERRABLE", "DEFERRABLE INITIALLY DEFERRED"},
	"n":      {"1", "2", "3", "4", "5"}, "null": {"{n}", "{n}", "NULL"}, "text": {"'a'", "'A'", "'b'", "NULL", "NULL"},
	"insert": {"INSERT INTO @ (id, u, e, r) VALUES ({n}, {null}, {text}, {null})", "INSERT INTO @ (id, u) VALUES ({n}, {n})"},
	"write": {
		"{insert}", "{insert} RETURNING *", "{insert} ON CONFLICT DO NOTHING", "{insert} ON CONFLICT ({target}) DO NOTHING",
		"{insert} ON CONFLICT ({target}) DO UPDATE SET e = excluded.e, r = excluded.r RETURNING *",
		"UPDATE @ SET {target} = {n} WHERE id = {n}", "UPDATE @ SET r = {null} WHERE id > {n}", "UPDATE @ SET e = {text} WHERE u = {n}",
		"UPDATE @ SET e = 'c' WHERE id = {n}", // Kalam's dialect does not check a row that ON CONFLICT discards
		"DELETE FROM @ WHERE id = {n} RETURNING id", "DELETE FROM @ WHERE u > {n}",
	},
	"change": {"{unique}", "{foreign}", "{foreign}", "ALTER TABLE @ DROP CONSTRAINT fk"},
	"end":    {"COMMIT", "COMMIT", "ROLLBACK"}, "undo": {"SAVEPOINT s", "ROLLBACK TO s", "SET CONSTRAINTS ALL {when}"}, "when": {"DEFERRED", "IMMEDIATE"},
}

var ruleName = regexp.MustCompile(`\{\w+\}`)

// randomSchema runs the same statements on three tables in Kalam and PostgreSQL.
type randomSchema struct {
	*testing.T
	*rand.Rand
	ours, theirs session
	prefix       string
	parents      [3]int
	script       []string
}

func (s *randomSchema) expand(text string) string {
	return ruleName.ReplaceAllStringFunc(text, func(name string) string {
		choices := schemaRules[strings.Trim(name, "{}")]
		return s.expand(choices[s.IntN(len(choices))])
	})
}

// run reports whether the statement has succeeded.
func (s *randomSchema) run(table int, text string) bool {
	sql := strings.NewReplacer("@", fmt.Sprint(s.prefix, table), "^", fmt.Sprint(s.prefix, s.parents[table])).Replace(s.expand(text))
	got, want := s.ours(sql), s.theirs(sql)
	if withoutMessage(got) != withoutMessage(want) {
		s.Fatalf("%s;\n%s\nKalam: %s\nPostgreSQL: %s", strings.Join(s.script, ";\n"), sql, got, want)
	}
	if !strings.HasPrefix(sql, "SELECT") {
		s.script = append(s.script, sql+" /* "+withoutMessage(want)+" */")
	}
	return !strings.Contains(want, messageMark)
}

func (s *randomSchema) transaction() {
	s.run(0, "BEGIN; SAVEPOINT s")
	for i := range 1 + s.IntN(8) {
		text := "{write}; SAVEPOINT s"
		if n := s.IntN(6); n == 0 && i == 0 { // PostgreSQL refuses it while checks are pending
			text = "{change}"
		} else if n < 4 {
			text = []string{"{undo}", "{write}", "{write}", "SELECT * FROM @"}[n]
		}
		if !s.run(s.IntN(3), text) {
			s.run(0, "ROLLBACK TO s")
		}
	}
	s.run(0, "{end}")
}

func TestRandomConstraints(t *testing.T) {
	t.Parallel()
	compareConstraints(t, startServer(t), 12)
}

func TestRandomConstraintsInLargeTransactions(t *testing.T) {
	t.Parallel()
	compareConstraints(t, startServerAt(t, feature.Latest, func(o *query.Options) { o.SpillRows = 1 }), 5)
}

func compareConstraints(t *testing.T, server *server, rounds int) {
	rng, pg := seed.Rand(t), pgtest.Start(t)
	for round := range seed.Count(t, rounds) {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			s := &randomSchema{T: t, Rand: rng, ours: server.session(t), theirs: postgresSession(t, pg), prefix: fmt.Sprintf("t%d_", round)}
			for table := range s.parents {
				s.parents[table] = s.IntN(table + 1)
				s.run(table, "{table}; {unique}; {foreign}")
			}
			for range 80 {
				if n := s.IntN(20); n < 5 {
					s.transaction()
				} else if s.run(s.IntN(3), []string{"{change}", "{write}"}[min(n-5, 1)]); n < 15 {
					continue
				}
				for table := range s.parents {
					s.run(table, "SELECT * FROM @ WHERE id > 0")
				}
			}
		})
	}
}
