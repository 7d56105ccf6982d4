package policy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
)

// conversionWorld starts a node on which ann can read the schema s.
func conversionWorld(t *testing.T, flags map[string]any) *world {
	t.Helper()
	flags["server.data"] = t.TempDir()
	w := &world{node: launch(t, flags, nil), token: token("")}
	w.admin("CREATE ROLE editor")
	w.useReadableSchema("s")
	return w
}

func (w *world) useReadableSchema(name string) {
	w.useNewSchema(name)
	w.admin("GRANT ALL ON SCHEMA " + name + " TO editor")
}

// inPostgres runs statements of PostgreSQL's dialect as root, and returns the code of their error.
func (w *world) inPostgres(sql string) string {
	w.t.Helper()
	var reply sqlReply
	_, body := w.request("", http.MethodPost, "/v1/sql", w.body(sql, map[string]any{"dialect": "postgres"}))
	must(w.t, json.Unmarshal(body, &reply))
	if reply.Error == nil {
		return ""
	}
	w.t.Log(sql, reply.Error.Message)
	return reply.Error.Code
}

func (w *world) adminRows(sql string) string {
	w.t.Helper()
	return fmt.Sprintf("%s", w.admin(sql).Rows)
}

func (w *world) runJob(sql string) {
	w.t.Helper()
	w.admin(sql)
	w.awaitJobs()
	if failed := w.adminRows("SELECT error FROM system.jobs WHERE state = 'failed'"); failed != "[]" {
		w.t.Fatalf("%s: %s", sql, failed)
	}
}

// inEveryForm calls check while the history of the table t moves from where it is to data files of the
// newest schema. The purge matches nothing, but removes the changes from the log.
func (w *world) inEveryForm(check func(form string)) {
	w.t.Helper()
	check("as written")
	for _, sql := range []string{"FLUSH TABLE t", "COMPACT TABLE t", "PURGE FROM t WHERE false"} {
		w.runJob(sql)
		check("after " + sql)
	}
}

var markedBody = regexp.MustCompile(`"body":"([a-z]+)"`)

// replayedBodies returns the distinct values of t.body that ann gets from the earliest change up to "last".
func (w *world) replayedBodies() string {
	events, _ := w.pollFrom("SELECT body FROM t", "earliest", `"last"`)
	var all []string
	for _, m := range markedBody.FindAllStringSubmatch(events, -1) {
		all = append(all, m[1])
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

const (
	publicOrOwn   = "CREATE POLICY mine ON t USING (org IS NULL OR org = 1)"
	changedBodies = "SELECT string_agg(DISTINCT body, ' ' ORDER BY body) FROM CHANGES(t)"
)

func TestConvertedColumnKeepsItsPast(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	for i, c := range []struct{ table, flush, deletion string }{
		{"PRIMARY KEY (id, n))", "SELECT 1", "DELETE FROM t WHERE id < 4"},
		{"PRIMARY KEY (id, n))", "FLUSH TABLE t", "DELETE FROM t WHERE id < 4"},
		{"CHECK (n > 0)) WITH (type = 'stream')", "FLUSH TABLE t", "SELECT 1"},
		{"PRIMARY KEY (id, n)) WITH (type = 'events')", "SELECT 1", "SELECT 1"},
	} {
		w.useReadableSchema(fmt.Sprint("s", i))
		w.admin("CREATE TABLE t (id INT, n BIGINT, org BIGINT, body TEXT, " + c.table + "; " + publicOrOwn)
		before := w.admin("INSERT INTO t VALUES (1, 1, 1, 'own'), (2, 1, NULL, 'public'), (3, 1, 2, 'foreign'), (4, 1, 2, 'foreign')").Position
		w.admin(c.deletion)
		w.runJob(c.flush)
		if code := w.inPostgres("BEGIN; DROP POLICY mine ON t; ALTER TABLE t ALTER org TYPE int; " + publicOrOwn + "; COMMIT"); code != "" {
			t.Fatalf("%s: %s", c.table, code)
		}
		w.admin("INSERT INTO t VALUES (5, 1, 1, 'last')")
		w.inEveryForm(func(form string) {
			t.Log(c.table, c.flush, form)
			w.check(changedBodies, `[["last own public"]]`)
			w.check("SELECT id, org FROM t AS OF POSITION '"+before+"' ORDER BY id", "[[1 1] [2 null]]")
			if got := w.replayedBodies(); got != "last own public" {
				t.Errorf("ann has received %q", got)
			}
			if got := w.adminRows("SELECT count(*) FROM CHANGES(t) WHERE org = 2 AND id = 3 AND _op = 'insert'"); got != "[[1]]" {
				t.Errorf("root finds %s insertions of the foreign row", got)
			}
		})
		if warnings := w.admin("PURGE FROM t WHERE org = 2").Warnings; strings.Contains(fmt.Sprint(warnings), "conversion") {
			t.Errorf("the purge warns: %s", warnings)
		}
		w.awaitJobs()
		if got := w.adminRows(changedBodies); got != `[["last own public"]]` {
			t.Errorf("%s: the purge has left %s", c.table, got)
		}
	}
}

// TestPoliciesHideUnknownPast converts in a transaction that also writes, so that time alone does not
// separate the earlier versions from the later ones.
func TestPoliciesHideUnknownPast(t *testing.T) {
	t.Parallel()
	const convert, derive = "ALTER TABLE t ALTER org TYPE INT USING org", "; ALTER TABLE t ALTER org TYPE SMALLINT USING coalesce(org, 1)"
	previous := (feature.Conversions - 1).String()
	for name, c := range map[string]struct {
		flags           map[string]any
		foreign, change string
	}{
		"release 0.4":       {map[string]any{"cluster.max_feature_version": previous}, "2", convert},
		"large transaction": {map[string]any{"cluster.max_feature_version": previous, "limits.transaction_spill_rows": "2"}, "2", convert},
		"volatile":          {map[string]any{}, "2", convert + " || left(uuid()::TEXT, 0)"},
		"rejected":          {map[string]any{}, "abc", convert},
		"derived":           {map[string]any{}, "abc", convert + derive},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := conversionWorld(t, c.flags)
			w.admin("CREATE TABLE t (id INT PRIMARY KEY, org TEXT, body TEXT)")
			before := w.admin("INSERT INTO t VALUES (1, NULL, 'public'), (2, '" + c.foreign + "', 'deleted'), (3, '" + c.foreign + "', 'foreign')").Position
			w.runJob("FLUSH TABLE t")
			w.admin("DELETE FROM t WHERE id = 2")
			after := w.admin("BEGIN; UPDATE t SET body = 'interim' WHERE id = 3; UPDATE t SET org = '2' WHERE id = 3; " +
				c.change + "; " + publicOrOwn + "; COMMIT").Position
			w.admin("INSERT INTO t VALUES (4, NULL, 'later'); DELETE FROM t WHERE id = 4; INSERT INTO t VALUES (5, 1, 'last')")
			w.inEveryForm(func(form string) {
				t.Log(form)
				w.check(changedBodies, `[["last later public"]]`)
				w.check("SELECT body FROM t AS OF POSITION '"+before+"' WHERE id > 1", "[]")
				w.check("SELECT body FROM t AS OF POSITION '"+after+"'", `[["public"]]`)
				if got := w.replayedBodies(); got != "last later public" {
					t.Errorf("ann has received %q", got)
				}
				if got := w.adminRows("SELECT count(*) FROM t AS OF POSITION '" + before + "'"); got != "[[3]]" {
					t.Errorf("root sees %s rows", got)
				}
				if got := w.adminRows("EXPLAIN PURGE FROM t WHERE org = 2"); !strings.Contains(got, "could not be searched") {
					t.Errorf("the purge does not warn: %s", got)
				}
				if got := w.adminRows("EXPLAIN PURGE FROM t WHERE id > 1 AND coalesce(org, 1) = 1"); !strings.Contains(got, `"current rows deleted" "1"`) {
					t.Errorf("a purge matches unknown values: %s", got)
				}
			})
			w.admin("ALTER POLICY mine ON t USING (id = 2)") // it reads no unknown value
			w.check(changedBodies, `[["deleted"]]`)
			w.runJob("PURGE HISTORY FROM t WHERE true")
			if got := w.adminRows("EXPLAIN PURGE FROM t WHERE org = 2"); strings.Contains(got, "could not be searched") {
				t.Errorf("the purge warns of erased versions: %s", got)
			}
		})
	}
}

// TestRejectedValueHidesNoOtherVersion has real NULLs beside a value that the conversion rejects.
func TestRejectedValueHidesNoOtherVersion(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	for _, kind := range []string{"shared", "events"} {
		w.useReadableSchema("of_" + kind)
		w.admin("CREATE TABLE t (id INT, n BIGINT, org TEXT, body TEXT, PRIMARY KEY (id, n)) WITH (partitions = 1, type = '" + kind + "')")
		before := w.admin("INSERT INTO t VALUES (1, 1, NULL, 'public'), (2, 1, 'abc', 'foreign'), (3, 1, NULL, 'gone'), (4, 1, 'abc', 'foreign')").Position
		w.admin("DELETE FROM t WHERE id = 2")
		w.admin("BEGIN; DELETE FROM t WHERE id > 2; ALTER TABLE t ALTER org TYPE INT USING org; " + publicOrOwn + "; COMMIT")
		w.admin("INSERT INTO t VALUES (5, 1, 1, 'last')")
		w.inEveryForm(func(form string) {
			t.Log(kind, form)
			w.check("SELECT body FROM t AS OF POSITION '"+before+"' ORDER BY id", `[["public"] ["gone"]]`)
			w.check("SELECT id, _op FROM CHANGES(t) WHERE id BETWEEN 2 AND 4 ORDER BY _offset", `[[3 "insert"] [3 "delete"]]`)
			events, _ := w.pollFrom("SELECT body FROM t", "earliest", `"last"`)
			if strings.Count(events, `"public"`) != 1 || strings.Count(events, `"gone"`) != 2 || strings.Contains(events, "foreign") {
				t.Errorf("ann has received %s", events)
			}
			if got := w.adminRows("EXPLAIN PURGE FROM t WHERE org = 2"); !strings.Contains(got, `"2 past versions could not be searched`) {
				t.Errorf("the preview is %s", got)
			}
		})
	}
}

// TestManyRejectedValuesStayHidden has more of them than a conversion can record.
func TestManyRejectedValuesStayHidden(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin(`CREATE TABLE t (id INT PRIMARY KEY, org TEXT, body TEXT) WITH (partitions = 1);
		INSERT INTO t SELECT i, CASE WHEN i % 2 = 0 THEN 'abc' END, CASE WHEN i % 2 = 0 THEN 'foreign' ELSE 'public' END FROM range(1000) r(i) ORDER BY i`)
	w.admin("DELETE FROM t")
	w.admin("ALTER TABLE t ALTER org TYPE INT USING org; " + publicOrOwn + "; INSERT INTO t VALUES (1, 1, 'last')")
	w.inEveryForm(func(form string) {
		w.check(changedBodies, `[["last public"]]`)
		if got := w.replayedBodies(); got != "last public" {
			t.Errorf("%s: ann has received %q", form, got)
		}
	})
}

func TestUndropRowsAppliesUsingBesideRejectedValue(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	for i, job := range []string{"SELECT 1", "PURGE FROM t WHERE false"} {
		w.useReadableSchema(fmt.Sprint("s", i))
		w.admin("CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(10,2)); INSERT INTO t VALUES (1, 2.5), (2, NULL), (3, 99999999)")
		w.admin("UPDATE t SET price = 1.5 WHERE id = 3; DELETE FROM t; ALTER TABLE t ALTER price TYPE INT USING price * 100")
		w.runJob(job)
		if warnings := w.admin("UNDROP ROWS FROM t SINCE '2001-01-01'").Warnings; len(warnings) > 0 {
			t.Errorf("%s: the warnings are %q", job, warnings)
		}
		w.check("SELECT price FROM t ORDER BY id", "[[250] [null] [150]]")
	}
}

// TestPastBeforeBackfillIsUnknown converts a column to the values of another, which an update has prepared.
func TestPastBeforeBackfillIsUnknown(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin("CREATE TABLE t (id INT PRIMARY KEY, org TEXT, body TEXT); INSERT INTO t VALUES (1, 'ours', 'own'), (2, 'theirs', 'foreign'), (3, NULL, 'public')")
	w.admin("ALTER TABLE t ADD number INT; INSERT INTO t VALUES (4, 'theirs', 'foreign', NULL)")
	w.admin("UPDATE t SET number = CASE org WHEN 'ours' THEN 1 WHEN 'theirs' THEN 2 END")
	w.admin("ALTER TABLE t ALTER org TYPE INT USING number; ALTER TABLE t DROP number; " + publicOrOwn + "; INSERT INTO t VALUES (5, 1, 'last')")
	w.inEveryForm(func(form string) {
		t.Log(form)
		w.check(changedBodies, `[["last own public"]]`)
		if got := w.replayedBodies(); got != "last own public" {
			t.Errorf("ann has received %q", got)
		}
		if got := w.adminRows("EXPLAIN PURGE FROM t WHERE org = 7"); !strings.Contains(got, "could not be searched") {
			t.Errorf("the purge does not warn: %s", got)
		}
	})
}

// TestPastOfRestoredColumnIsUnknown also has a row from after the drop, whose NULL is real.
func TestPastOfRestoredColumnIsUnknown(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	for i, between := range []string{"SELECT 1", "FLUSH TABLE t"} {
		w.useReadableSchema(fmt.Sprint("s", i))
		w.admin("CREATE TABLE t (id INT PRIMARY KEY, org INT, body TEXT); INSERT INTO t VALUES (1, 1, 'own'), (2, 2, 'foreign'), (3, 2, 'deleted')")
		w.admin("DELETE FROM t WHERE id = 3; ALTER TABLE t DROP org; INSERT INTO t VALUES (4, 'public')")
		w.runJob(between)
		w.admin("UNDROP COLUMN org FROM t")
		after := w.admin(publicOrOwn + "; INSERT INTO t VALUES (5, 'last', 1)").Position
		w.inEveryForm(func(form string) {
			t.Log(between, form)
			w.check(changedBodies, `[["last own public"]]`)
			w.check("SELECT id FROM t AS OF POSITION '"+after+"' ORDER BY id", "[[1] [4] [5]]")
			if got := w.replayedBodies(); got != "last own public" {
				t.Errorf("ann has received %q", got)
			}
			if got := w.adminRows("EXPLAIN PURGE FROM t WHERE org = 2"); !strings.Contains(got, "could not be searched") {
				t.Errorf("the purge does not warn: %s", got)
			}
		})
	}
}

func TestChainOfConversions(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin("CREATE TABLE t (id INT PRIMARY KEY, price TEXT NOT NULL, factor INT) WITH (partitions = 1); INSERT INTO t VALUES (1, '1.5', 100)")
	w.runJob("FLUSH TABLE t")
	w.admin(`INSERT INTO t VALUES (2, '2.5', 10); DELETE FROM t;
		ALTER TABLE t ADD bonus INT DEFAULT 7; ALTER TABLE t RENAME factor TO scale; ALTER TABLE t ALTER scale TYPE BIGINT;
		ALTER TABLE t ALTER price TYPE INT USING price::DECIMAL(9,2) * scale + bonus; ALTER TABLE t DROP scale, DROP bonus;
		ALTER TABLE t ALTER price TYPE DECIMAL(12,1); ALTER TABLE t RENAME price TO cents;
		ALTER TABLE t ALTER cents TYPE TEXT USING cents::TEXT || '/' || id::TEXT; INSERT INTO t VALUES (3, 'last')`)
	w.inEveryForm(func(form string) {
		t.Log(form)
		w.check("SELECT cents, count(*) FROM CHANGES(t) WHERE id < 3 GROUP BY ALL ORDER BY ALL", `[["157.0/1" 2] ["32.0/2" 2]]`)
		events, _ := w.pollFrom("SELECT cents FROM t", "earliest", "last")
		for reader, got := range map[string]string{"live query": events, "Kafka": w.fetch("t")} {
			if !strings.Contains(got, "157.0/1") || reader != "Kafka" && !strings.Contains(got, "32.0/2") {
				t.Errorf("%s: %s", reader, got)
			}
		}
	})
	w.admin("UNDROP ROWS FROM t SINCE now() - INTERVAL '1 hour'")
	w.check("SELECT cents FROM t ORDER BY id", `[["157.0/1"] ["32.0/2"] ["last"]]`)
}

func TestUsingThatChangesOnlyThePast(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin(`CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); CREATE VIEW v AS SELECT b FROM t;
		INSERT INTO t VALUES (1, -1, -1); UPDATE t SET a = 2, b = 2; ALTER TABLE t ALTER a TYPE BIGINT USING abs(a)`)
	if warnings := w.admin("ALTER TABLE t ALTER b TYPE BIGINT USING abs(b)").Warnings; len(warnings) > 0 {
		t.Errorf("the warnings are %q", warnings)
	}
	w.check("SELECT a, b, typeof(b) FROM CHANGES(t) WHERE _op = 'insert'", `[[1 1 "BIGINT"]]`)
}

func TestConvertedKeyKeepsItsPast(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin("CREATE TABLE t (org INT PRIMARY KEY, body TEXT); INSERT INTO t VALUES (1, 'foreign'), (2, 'own'), (3, 'foreign')")
	w.runJob("FLUSH TABLE t")
	w.admin("DELETE FROM t WHERE org < 3")
	if code := w.inPostgres("ALTER TABLE t ALTER org TYPE smallint USING org - 1; " + publicOrOwn); code != "" {
		t.Fatal(code)
	}
	w.check("SELECT org, body, _op FROM CHANGES(t) ORDER BY _op", `[[1 "own" "delete"] [1 "own" "insert"]]`)
}

// TestConversionsAgreeOnEveryPath compares the rewritten rows of a table with those of streams, which are
// converted when they are read from the log or from a file.
func TestConversionsAgreeOnEveryPath(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin("CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TYPE answer AS ENUM ('glad', 'no')")
	var columns, values, actions []string
	for i, c := range []struct{ from, value, to string }{
		{"timestamp", "'2024-07-01 12:00:00.25'", "timestamptz"},
		{"timestamptz", "'infinity'", "date"},
		{"timestamptz", "'2024-01-01 23:30+00'", "time"},
		{"date", "'0044-03-15 BC'", "timestamp"},
		{"bigint", "-7", "smallint"},
		{"int", "1", "boolean USING @ = 1"},
		{"boolean", "true", "bigint USING @::int"},
		{"double precision", "0.1", "real"},
		{"real", "'NaN'", "text USING @ || '!'"},
		{"numeric(30,4)", "12345678901234567890.125", "numeric(25,2)"},
		{"text", "'1.500000000000000000001'", "numeric USING @::numeric"},
		{"text", "'1e-300'", "double precision USING @::float8"},
		{"text", "'1 mon 2 days 00:00:03.5'", "interval USING @::interval"},
		{"interval", "'-1 year 3 hours'", "text USING @::text || '!'"},
		{"text", "'0b6f7c1e-8f0a-4c57-9d55-3f1f4f0a9c11'", "uuid USING @::uuid"},
		{"uuid", "'0b6f7c1e-8f0a-4c57-9d55-3f1f4f0a9c11'", "varchar(8) USING left(@::text, 8)"},
		{"text", `'\x005c27ff'`, "bytea USING @::bytea"},
		{"bytea", `'\x005c27ff'`, "text USING encode(@, 'hex')"},
		{"text", `'{"b": 1.50, "a": [null]}'`, "jsonb USING @::jsonb"},
		{"text", `'{"b": 1.50,  "a": 1}'`, "json USING @::json"},
		{"jsonb", `'{"b": {"c": 1.50}}'`, "jsonb USING @ -> 'b'"},
		{"jsonb", `'"quoted"'`, "text USING @::text || '!'"},
		{"json", `'{"b":  2}'`, "int USING (@ ->> 'b')::int"},
		{"text", `'a, "b'' [c] \d'`, "text[] USING ARRAY[@, NULL, 'NULL', '', ' x ']"},
		{"text[]", `'{"a,b",NULL}'`, "text USING @[1]"},
		{"bigint[]", "'{1,NULL}'", "int[]"},
		{"bytea", `'\x005c27ff2c'`, "bytea[] USING ARRAY[@]"},
		{"jsonb", `'{"a": "x, y", "n": 1.50}'`, "jsonb[] USING ARRAY[@, '\"s\"']"},
		{"text", "'glad'", "mood USING @::mood"},
		{"mood", "'glad'", "answer USING @::text::answer"},
		{"int", "7", "char(4) USING @ || ' '"},
		{"text", "'10.0.0.1/32'", "inet USING @::inet"},
		{"text", "'x'", "int USING 7"},
	} {
		name := fmt.Sprint("c", i)
		columns, values = append(columns, name+" "+c.from), append(values, c.value)
		actions = append(actions, "ALTER "+name+" TYPE "+strings.ReplaceAll(c.to, "@", name))
	}
	for table, kind := range map[string]string{"rewritten": "shared", "logged": "stream", "t": "stream"} {
		create := fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, %s) WITH (type = '%s'); INSERT INTO %[1]s VALUES (1, %[4]s); INSERT INTO %[1]s (id) VALUES (2)",
			table, strings.Join(columns, ", "), kind, strings.Join(values, ", "))
		if code := w.inPostgres(create); code != "" {
			t.Fatal(code)
		}
		if table == "t" {
			w.runJob("FLUSH TABLE t")
		}
		if code := w.inPostgres("SET TIME ZONE 'Europe/Paris'; ALTER TABLE " + table + " " + strings.Join(actions, ", ")); code != "" {
			t.Fatal(code)
		}
	}
	want := w.adminRows("SELECT * FROM rewritten ORDER BY id")
	if !strings.Contains(want, "2024-07-01T10:00:00.25") {
		t.Errorf("the time zone of the session was not applied: %s", want)
	}
	w.inEveryForm(func(form string) {
		for _, table := range []string{"logged", "t"} {
			if got := w.adminRows("SELECT * FROM " + table + " ORDER BY id"); got != want {
				t.Errorf("%s %s:\n got %s\nwant %s", table, form, got, want)
			}
		}
	})
}

func TestConversionChecksAppendedRows(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	for _, kind := range []string{"stream", "events"} {
		w.useReadableSchema(kind)
		w.admin(`CREATE TABLE t (id INT, n BIGINT, a TEXT NOT NULL, b INT CHECK (b > 0), c TEXT, PRIMARY KEY (id, n)) WITH (type = '` + kind + `');
			INSERT INTO t VALUES (1, 1, '1', 1, 'abc')`)
		w.runJob("FLUSH TABLE t")
		w.admin("INSERT INTO t VALUES (1, 2, '01', 2, '2')")
		for _, step := range [][2]string{
			{"ALTER TABLE t ALTER c TYPE int USING c::int", "invalid_value"},
			{"ALTER TABLE t ALTER a TYPE text USING nullif(a, '1')", "not_null_violation"},
			{"ALTER TABLE t ALTER b TYPE int USING b - 1", "check_violation"},
			{"ALTER TABLE t ALTER c TYPE uuid USING gen_random_uuid()", "unsupported"},
			{"ALTER TABLE t ALTER id TYPE int USING id + 1", "unsupported"},
			{"BEGIN; INSERT INTO t VALUES (1, 3, 'x', 1, ''); ALTER TABLE t ALTER a TYPE int USING a::int; COMMIT", "invalid_value"},
			{"ALTER TABLE t ALTER c TYPE varchar(2)", ""}, // a width applies only to new rows
			{"BEGIN; INSERT INTO t VALUES (1, 3, '3', 3, ''); ALTER TABLE t ALTER a TYPE int USING a::int, ADD d int DEFAULT 4; COMMIT", ""},
			{"INSERT INTO t VALUES (1, 4, NULL, 1, '')", "not_null_violation"},
		} {
			if got := w.inPostgres(step[0]); got != step[1] {
				t.Errorf("%s: %s: got %q, want %q", kind, step[0], got, step[1])
			}
		}
		w.check("SELECT a, b, c, d FROM t ORDER BY n", `[[1 1 "abc" 4] [1 2 "2" 4] [3 3 "" 4]]`)
	}
}

func TestConversionKeepsKeysOfEvents(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin(`CREATE TABLE t (id INT, n BIGINT, a TEXT UNIQUE, b TEXT, PRIMARY KEY (id, n)) WITH (type = 'events'); CREATE INDEX by_b ON t (b);
		INSERT INTO t VALUES (1, 1, '1', '5'), (1, 2, '01', '6')`)
	for _, step := range [][2]string{
		{"ALTER TABLE t ALTER a TYPE int USING a::int", "duplicate_key"},
		{"ALTER TABLE t ALTER a TYPE int USING length(a), ALTER b TYPE int USING b::int", ""},
		{"INSERT INTO t VALUES (1, 3, 2, 7)", "duplicate_key"},
		{"INSERT INTO t VALUES (1, 3, 3, 7)", ""},
	} {
		if got := w.inPostgres(step[0]); got != step[1] {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
	w.check("SELECT n FROM t WHERE a = 2 UNION ALL SELECT n FROM t WHERE b = 6", "[[2] [2]]")
}

func TestIndexOfNewTableFollowsConversion(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{"storage.small_table_rows": "0"})
	w.admin(`BEGIN; CREATE TABLE t (id INT PRIMARY KEY, a TEXT); CREATE INDEX by_a ON t (a); INSERT INTO t VALUES (1, 'x'), (2, '2');
		UPDATE t SET a = '1' WHERE id = 1; ALTER TABLE t ALTER a TYPE INT USING a; COMMIT`)
	if plan := w.adminRows("EXPLAIN SELECT id FROM t WHERE a = 1"); !strings.Contains(plan, "by_a") {
		t.Errorf("the index is not used: %s", plan)
	}
	w.check("SELECT id FROM t WHERE a = 1", "[[1]]")
	w.check("SELECT id FROM t WHERE a = 2", "[[2]]")
}

func TestStreamsAreConvertedOnlyAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{"cluster.max_feature_version": (feature.Conversions - 1).String()})
	w.admin("CREATE TABLE t (a TEXT) WITH (type = 'stream'); INSERT INTO t VALUES ('1')")
	if refused := w.sql("", "ALTER TABLE t ALTER a TYPE INT USING a").Error; refused == nil || !strings.Contains(refused.Message, "feature version") {
		t.Errorf("the conversion of a stream: %v", refused)
	}
	w.check("SELECT a FROM t", `[["1"]]`)
}

// TestCostOfConversionsIsBounded doubles the work of a read with each statement.
func TestCostOfConversionsIsBounded(t *testing.T) {
	t.Parallel()
	w := conversionWorld(t, map[string]any{})
	w.admin(`CREATE TABLE t (a INT, b INT) WITH (type = 'stream'); INSERT INTO t VALUES (1, 1);
		CREATE TABLE keyed (id INT PRIMARY KEY, a INT, b INT); INSERT INTO keyed VALUES (1, 1, 1)`)
	var refusal string
	for i := range 12 {
		action := fmt.Sprintf(" ALTER %c TYPE int USING a + b", 'a'+i%2)
		w.admin("ALTER TABLE keyed" + action)
		if refusal == "" {
			refusal = w.inPostgres("ALTER TABLE t" + action)
		}
	}
	if refusal != "too_expensive" {
		t.Errorf("the stream has refused with %q", refusal)
	}
	w.check("SELECT a, b FROM t", "[[34 55]]")
	w.check("SELECT a, b FROM keyed", "[[233 377]]")
}
