package integration

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func definitionFlagCases(s *served) map[string]flagCase {
	types := func(more ...string) []string {
		return append([]string{"types", "--url", s.url, "--lang", "go"}, more...)
	}
	return map[string]flagCase{
		"kalam dump --url":      {[]string{"dump", "--url", s.url}, `CREATE SCHEMA "app"`},
		"kalam dump --ca":       {[]string{"dump", "--url", s.url, "--ca", "none.pem"}, "none.pem: no such file"},
		"kalam dump --user":     {[]string{"dump", "--url", s.as("ann:x"), "--user", "eve"}, "the password is wrong"},
		"kalam types --url":     {types(), "type AppTRow struct"},
		"kalam types --ca":      {types("--ca", "none.pem"), "none.pem: no such file"},
		"kalam types --user":    {types("--url", s.as("ann:x"), "--user", "eve"), "the password is wrong"},
		"kalam types --lang":    {types("--lang", "ts"), "export type AppTRow"},
		"kalam types --package": {types("--package", "store"), "package store"},
		"kalam types --schema":  {types("--schema", "none"), `schema "none" has no table`},
	}
}

// succeed runs a command on the server, and returns its output and its warnings.
func (s *served) succeed(stdin string, args ...string) (out, warnings string) {
	s.t.Helper()
	out, warnings, code := command(s.t, stdin, append(args, "--url", s.url)...)
	if code != 0 {
		s.t.Fatalf("kalam %s: %s", args, warnings)
	}
	return out, warnings
}

func TestDump(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Compaction.History = limit.Duration(time.Hour) // must not affect the loaded tables
	original, loaded := start(t, testConfig(t.TempDir())), start(t, c)
	empty, _ := original.succeed("", "dump")
	loaded.succeed(empty, "sql")
	store := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(store.Close)
	original.sql(s3test.CreateStorage("lake", store.URL, "dump") + `; ALTER STORAGE lake SET (url_style = 'path')`)

	original.succeed("", "sql", "--namespace", "app", "-c", "CREATE SCHEMA app", "-f", "testdata/definitions.sql")
	script, warnings := original.succeed("", "dump")
	original.want(warnings, `the keys of storage "lake" are omitted`)
	original.want(script, store.URL+`', region = 'us-east-1', url_style = 'path')`)
	if strings.Count(warnings, "\n") != 1 || strings.Contains(script, "PASSWORD") {
		t.Errorf("%s\n%s", warnings, script)
	}
	loaded.succeed(strings.Replace(script, "(url = ", "(access_key_id = 'a', secret_access_key = 'b', url = ", 1), "sql")
	if again, _ := loaded.succeed("", "dump"); again != script {
		t.Errorf("the first dump is\n%s\nand the second\n%s", script, again)
	}
	original.want(script, `ON "app"."notes" ("body", "_user")`)
	checkOptionsAreDumped(original, script)
	compareCatalogs(original, loaded)
	compareBehavior(original, loaded)
}

// checkOptionsAreDumped requires each option that the server lists in its errors. A new option must
// be added to testdata/definitions.sql and to query/describe/dump.
func checkOptionsAreDumped(s *served, script string) {
	for _, sql := range []string{
		`CREATE TABLE x (id INT PRIMARY KEY) WITH (x = 1)`, `CREATE ROLE x WITH (x = 1)`,
		`CREATE MATERIALIZED VIEW x WITH (x = 1) AS SELECT 1`, `CREATE QUEUE x WITH (x = 1) AS SELECT 1`,
	} {
		var refused wire.ErrorReply
		must(s.t, json.Unmarshal([]byte(s.statement(sql)), &refused))
		s.want(refused.Error.Hint, "the options are")
		// force is not stored, and the transcript changing_views covers start.
		list := regexp.MustCompile(`the options are|\(.*?\)|,|\b(and|force|start)\b`).ReplaceAllString(refused.Error.Hint, " ")
		for option := range strings.FieldsSeq(list) {
			if !regexp.MustCompile(`\b` + option + ` = `).MatchString(script) {
				s.t.Errorf("the dump lacks the option %s", option)
			}
		}
	}
}

// compareCatalogs compares the stored definitions, which finds what both dumps omit.
func compareCatalogs(original, loaded *served) {
	for _, sql := range []string{
		`SELECT json_merge_patch(definition, '{"id": null, "versions": null, "checks": null, "created": null, "indexes": null,
			"policies_since": null, "revision": null, "former_names": null, "topic": {"config": {"retention.ms": null}},
			"derived": {"last": null, "salt": null, "active": {"number": null, "query": null, "home": null, "uses": null,
			"plan": null, "sources": null, "views": null, "added": null}}, "options": {"history": null}}') FROM system.tables`,
		`SELECT definition->'checks' FROM system.tables WHERE name = 'checked'`,
		`FROM system.columns`, `FROM information_schema.columns`, `FROM information_schema.column_privileges`, `FROM system.dependencies`,
		`SELECT * EXCLUDE (created) FROM system.indexes`, `SELECT * EXCLUDE (created) FROM system.roles`,
		`SELECT role, member FROM system.role_members`, `SELECT role, privileges FROM system.grants`,
	} {
		rows := func(s *served) []string { return strings.Split(s.sql(sql+" ORDER BY ALL", "--format", "ndjson"), "\n") }
		want, got := rows(original), rows(loaded)
		for i := range min(len(want), len(got)) { // both end with an empty line
			if got[i] != want[i] {
				loaded.t.Errorf("%s: got %s, want %s", sql, got[i], want[i])
				break
			}
		}
	}
}

func compareBehavior(original, loaded *served) {
	for _, s := range []*served{original, loaded} {
		s.sql(`INSERT INTO items (id, name) VALUES (1, 'lobby'), (2, 'tea'); INSERT INTO members VALUES ('lobby', 'ann'), ('attic', 'bob');
			INSERT INTO messages VALUES (1, 'lobby', 'a'), (2, 'attic', 'b'), (100, 'lobby', 'c'); INSERT INTO notes (id) VALUES (1);
			INSERT INTO events (cart) VALUES ('c'); INSERT INTO defaults (id) VALUES (1); REFRESH MATERIALIZED VIEW periodic`, "--namespace", "app")
		s.wantAnswer(executeAs("bob", `SELECT id, body FROM app.messages`), `[[2,"b"]]`)
		s.wantAnswer(executeAs("bob", `INSERT INTO app.messages VALUES (3, 'attic', 'x')`), "forbidden")
		s.wantAnswer(`ALTER TABLE app.messages DROP COLUMN room`, "dependent_objects")
		s.wantAnswer(`FROM app.captured`, `[["ann"]]`)
		s.wantAnswer(`SELECT id, name FROM app.jobs ORDER BY 1`, `[[1,"lobby"],[2,"tea"]]`)
	}
	for table := range strings.FieldsSeq(`default.a_view app.defaults app.messages app.members app.events app.items app.z_items app.joined
		app.z_copy app.pairs app.a_counts app.mine app.totals app.open_totals app.periodic app.whoami
		app.whole app.twice app.qualified app.qualified_join`) {
		sql := "FROM " + table + " ORDER BY ALL"
		original.want(original.answer(sql), "[[")
		for _, sql := range []string{sql, executeAs("ann", sql), executeAs("bob", sql)} {
			loaded.wantAnswer(sql, original.answer(sql))
		}
	}
}

func TestShowCreate(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE INDEX ix ON t (n); CREATE TOPIC news;
		CREATE VIEW v AS SELECT a.*, a._offset AS o FROM t a JOIN t b USING (id);
		CREATE MATERIALIZED VIEW m AS SELECT id FROM t; CREATE QUEUE q AS SELECT id FROM t;
		CREATE USER ann; CREATE USER bob; GRANT SELECT ON t, v, m, q, kafka.news TO ann`)
	for object, forReaders := range map[string]bool{
		"TABLE t": true, "INDEX ix": true, "TOPIC news": true, "VIEW v": false, "MATERIALIZED VIEW m": false, "QUEUE q": false,
	} {
		sql, noun := "SHOW CREATE "+object, object[:strings.LastIndex(object, " ")]
		want := s.answer(sql)
		s.want(want, `[["CREATE `+noun)
		if !forReaders {
			want = "forbidden"
		}
		s.wantAnswer(executeAs("ann", sql), want)
		missing := strings.ReplaceAll(s.statement(executeAs("bob", sql+"_missing")), "_missing", "")
		s.want(s.statement(executeAs("bob", sql)), missing)
	}
	s.wantAnswer(executeAs("ann", `SHOW CREATE ALL`), "forbidden")
	s.wantAnswer(`SHOW CREATE QUEUE t`, "unsupported")
	s.wantAnswer(`SHOW CREATE TABLE system.tables`, "unsupported")
	s.sql(`ALTER VIEW v OWNER TO ann; ALTER TABLE t ADD COLUMN later INT`)
	s.want(s.answer(executeAs("ann", `SHOW CREATE TABLE v`)), "CREATE VIEW")
	_, warnings := s.succeed("", "dump")
	s.want(warnings, "the query of default.v cannot be restated")
}
