package lake

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/manual/page"
)

const root = "../../.."

// reader is a process of testdata/reader.py.
type reader struct {
	engine   string
	requests *json.Encoder
	replies  *json.Decoder
}

// lake is a server and the readers that are attached to it.
type lake struct {
	*server
	readers []*reader
}

func (s *server) attach(token string) *lake {
	l := &lake{server: s}
	for engine := range strings.SplitSeq(cmp.Or(os.Getenv("LAKE_ENGINES"), "pyiceberg,duckdb"), ",") {
		l.readers = append(l.readers, s.startReader(engine, token))
	}
	return l
}

func (s *server) startReader(engine, token string) *reader {
	t := s.t
	home, err := filepath.Abs(root)
	must(t, err)
	python := filepath.Join(home, cmp.Or(os.Getenv("LAKE_PYTHON"), ".tools/lake"), "bin/python")
	cmd := exec.CommandContext(t.Context(), python, filepath.Join(home, "test/compat/lake/testdata/reader.py"), engine)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = t.TempDir(), t.Output(), fixture.Patience
	// An engine that ignores the catalog's settings still contacts only this server, which refuses it.
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "TZ=UTC", "KALAM_URL=" + s.URL, "KALAM_TOKEN=" + token,
		"AWS_ENDPOINT_URL=" + s.URL, "AWS_ACCESS_KEY_ID=none", "AWS_SECRET_ACCESS_KEY=none", "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true",
		"SPARK_LOCAL_IP=127.0.0.1", "PYSPARK_PYTHON=" + python,
	}
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Cancel = in.Close
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run make lake-readers", err)
	}
	t.Cleanup(func() { cmd.Wait() })
	return &reader{engine: engine, requests: json.NewEncoder(in), replies: json.NewDecoder(out)}
}

func (l *lake) ask(r *reader, request map[string]any) (reply string) {
	l.t.Helper()
	must(l.t, r.requests.Encode(request))
	must(l.t, r.replies.Decode(&reply))
	return reply
}

// limitations has a part of the error for each table that an engine does not read exactly.
// docs/reference/lake.md lists them.
var limitations = map[string]string{
	"spark app.timelists": "Unsupported logical type: TIME_MICROS",
}

// compare checks what each engine reads from a snapshot, or from the current one if id is 0.
func (l *lake) compare(table string, id int64, where, expected string) {
	l.t.Helper()
	for _, r := range l.readers {
		got := l.ask(r, map[string]any{"table": table, "snapshot": id, "where": where, "expected": expected})
		want := limitations[r.engine+" "+table]
		if r.engine == "clickhouse" && id != 0 {
			want = "No snapshot found"
		}
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			l.t.Errorf("%s, %s: %s", r.engine, expected, cmp.Or(got, "the limitation no longer exists"))
		}
	}
}

func (s snapshot) query(table, where string) string {
	return fmt.Sprintf("SELECT * FROM %s AS OF POSITION '%s' WHERE %s", table, s.Summary["kalam.position"], where)
}

// check compares the current snapshot, which must have the given number of rows, with its position.
func (l *lake) check(table string, rows int, conditions ...string) snapshot {
	l.t.Helper()
	s := l.load(table)
	if n := l.sql("SELECT count(*) AS n FROM (" + s.query(table, "true") + ")")["n"]; n != strconv.Itoa(rows) {
		l.t.Errorf("%s returns %s rows, want %d", s.query(table, "true"), n, rows)
	}
	for _, where := range append(conditions, "true") {
		l.compare(table, 0, where, s.query(table, where))
	}
	return s
}

func TestReaderStyle(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"ruff check --no-cache", "ruff format --no-cache --diff",
		"mypy --strict --no-site-packages --ignore-missing-imports --cache-dir " + os.DevNull,
	} {
		words := strings.Fields(command + " testdata/reader.py")
		if out, err := exec.Command(root+"/.tools/python/bin/"+words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}

// TestReaders starts from the data of the first release, whose lists lack field IDs.
func TestReaders(t *testing.T) {
	t.Parallel()
	s := start(t, fixture.Unpack(t, "first-release"))
	l := s.attach(s.analyst("app"))
	for _, part := range []struct {
		name string
		test func(*lake)
	}{
		{"types", (*lake).testTypes},
		{"missing types", (*lake).testMissingTypes},
		{"changes", (*lake).testChanges},
		{"vectors", (*lake).testLargeVectors},
		{"schemas", (*lake).testSchemas},
		{"kinds", (*lake).testKinds},
		{"compaction", (*lake).testCompaction},
		{"direct", (*lake).testDirect}, // its purges need all storages, and testBucket leaves one that is stopped
		{"bucket", (*lake).testBucket},
		{"upgrade", (*lake).testUpgrade},
	} {
		t.Run(part.name, func(t *testing.T) {
			s.t = t
			part.test(l)
		})
	}
	s.t = t
	l.testManual(page.RunBy(t, root, "docs/guides/lake.md"))
}

// typed creates a table with a column for each of columns, which are a type and two values.
func (l *lake) typed(table string, columns [][3]string, conditions ...string) {
	l.t.Helper()
	var definitions, low, high string
	for i, c := range columns {
		definitions += fmt.Sprintf(", c%d %s", i, c[0])
		low += fmt.Sprintf(", CAST(%s AS %s)", c[1], c[0])
		high += fmt.Sprintf(", CAST(%s AS %s)", c[2], c[0])
	}
	l.job(fmt.Sprintf(`CREATE TABLE %[1]s (id INT PRIMARY KEY%[2]s);
		INSERT INTO %[1]s VALUES (1%[3]s), (2%[4]s), (3%[3]s); INSERT INTO %[1]s (id) VALUES (4); FLUSH TABLE %[1]s`, table, definitions, low, high))
	// Repeated values get another encoding.
	l.job(fmt.Sprintf(`INSERT INTO %[1]s SELECT r.i, t.* EXCLUDE (id) FROM %[1]s t, range(10, 210) r(i) WHERE t.id = 1 + r.i %% 4;
		UPDATE %[1]s SET c0 = NULL WHERE id = 10; DELETE FROM %[1]s WHERE id = 3; FLUSH TABLE %[1]s`, table))
	l.check(table, 203, conditions...)
}

func (l *lake) testTypes() {
	scalars := [][3]string{
		{"SMALLINT", "-32768", "32767"},
		{"TEXT", "''", "'żółw 🐢'"},
		{"DATE", "'1901-02-03'", "'2200-12-31'"},
		{"TIMESTAMP", "'1969-12-31 23:59:59.999999'", "'2200-01-02 03:04:05.678901'"},
		{"TIMESTAMPTZ", "'1950-01-01 00:00:00+02'", "'2026-03-01 12:00:00.000001-08'"},
		{"BOOLEAN", "false", "true"},
		{"INTEGER", "-2147483648", "2147483647"},
		{"BIGINT", "'-9223372036854775808'", "9223372036854775807"},
		{"REAL", "'-Infinity'", "0.1"},
		{"DOUBLE", "'NaN'", "1e308"},
		{"DECIMAL(9,2)", "-9999999.99", "0.01"},
		{"DECIMAL(18,4)", "-0.0001", "99999999999999.9999"},
		{"DECIMAL(38,10)", "'-9999999999999999999999999999.9999999999'", "1.5"},
		{"BLOB", "''", `'\xff'`},
		{"UUID", "'00112233-4455-6677-8899-aabbccddeeff'", "'ffffffff-0000-4000-8000-000000000001'"},
	}
	l.typed("app.scalars", scalars, "c0 < 0", "c1 > 'z'", "c2 > '2100-01-01'", "c7 > 0")
	lists := [][3]string{{"INT[][]", "[[1, NULL], [2]]", "[[3]]"}}
	for _, c := range scalars {
		lists = append(lists, [3]string{c[0] + "[]", fmt.Sprintf("[CAST(%[2]s AS %[1]s), NULL, CAST(%[3]s AS %[1]s)]", c[0], c[1], c[2]), "[]"})
	}
	l.typed("app.lists", lists)
	l.typed("app.documents", [][3]string{
		{"JSON", `'{"a":[1,null]}'`, "'7'"},
		{"JSON[]", "[CAST('7' AS JSON), NULL]", "[]"},
		{"JSONB", `'{"b":1.50,"a":[1,null]}'`, "'null'"},
	})
	l.sql("CREATE TYPE app.level AS ENUM ('low', 'high')")
	l.typed("app.strings", [][3]string{
		{"app.level", "'low'", "'high'"},
		{"app.level[]", "['high', NULL]", "[]"},
		{"INTERVAL", "'-1 year 2 days 00:00:00.000001'", "'36 hours'"},
	}, "c0 = 'high'", "c2 = '36:00:00'")
}

// missingTypes has code for each type that an engine lacks even without Iceberg, and a part of the error.
var missingTypes = map[string][2]string{
	"spark":      {`from pyspark.sql import SparkSession; SparkSession.active().sql("SELECT CAST(NULL AS TIME)")`, `Unsupported data type "TIME"`},
	"clickhouse": {`import chdb; chdb.query("SELECT CAST(NULL AS Nullable(Array(Int32)))")`, "cannot be inside Nullable"},
}

func (l *lake) testMissingTypes() {
	times := [3]string{"TIME", "'00:00:00'", "'23:59:59.999999'"}
	l.typed("app.times", [][3]string{times}, "c0 IS NOT NULL")
	l.typed("app.timelists", [][3]string{times, {"TIME[]", "[TIME '01:02:03.000004', NULL]", "[]"}})
	l.sql("CREATE MATERIALIZED VIEW app.timetexts AS SELECT id, CAST(c0 AS TEXT) AS c0, CAST(c1 AS TEXT[]) AS c1 FROM app.timelists")
	l.await("SELECT count(*) = 203 FROM app.timetexts")
	l.job("FLUSH TABLE app.timetexts")
	l.check("app.timetexts", 203)
	for _, r := range l.readers {
		if c, ok := missingTypes[r.engine]; ok {
			if got := l.ask(r, map[string]any{"code": c[0]}); !strings.Contains(got, c[1]) {
				l.t.Errorf("%s: %q", c[0], got)
			}
		}
	}
}

// testLargeVectors has a first vector of over 600 bytes, which DuckDB misreads in a shared Puffin file.
func (l *lake) testLargeVectors() {
	for _, sql := range []string{
		"CREATE TABLE app.vectors (id INT PRIMARY KEY, v INT); INSERT INTO app.vectors SELECT range, 0 FROM range(1000)",
		"UPDATE app.vectors SET v = 1 WHERE id % 2 = 0", "UPDATE app.vectors SET v = 2 WHERE id = 0",
	} {
		l.job(sql + "; FLUSH TABLE app.vectors")
	}
	l.check("app.vectors", 1000)
}

func (l *lake) testChanges() {
	const table, flush = "app.changes", "; FLUSH TABLE app.changes"
	l.sql(`CREATE TABLE app.changes (id BIGINT PRIMARY KEY, n INT NOT NULL, body TEXT, made TIMESTAMP, x DOUBLE) WITH (partitions = 3, sharding = 'hash');
		INSERT INTO app.changes SELECT i, i % 7, 'row ' || i, make_timestamp(i * 1000003), i / 3.0 FROM range(1000) r(i)`)
	l.check(table, 1000)
	l.job("UPDATE app.changes SET n = -1 WHERE id % 3 = 0; UPDATE app.changes SET n = -2 WHERE id % 6 = 0" + flush)
	first := l.check(table, 1000)
	l.job("DELETE FROM app.changes WHERE id % 10 = 0; INSERT INTO app.changes (id, n) VALUES (20, 99)" + flush)
	l.sql("DELETE FROM app.changes WHERE id > 500") // not flushed
	l.check(table, 901, "id = 20", "id = 30", "n < 0")
	l.compare(table, first.ID, "true", first.query(table, "true"))
	l.job("DELETE FROM app.changes" + flush)
	l.check(table, 0)
}

func (l *lake) testSchemas() {
	l.job(`CREATE TABLE app.altered (id INT PRIMARY KEY, a SMALLINT, b REAL, c DECIMAL(5,1), d INT, e TEXT);
		INSERT INTO app.altered SELECT i, i, i / 10.0, i, i, 'old' FROM range(20) r(i); FLUSH TABLE app.altered`)
	for i, step := range []struct {
		changes  string
		rewrites bool
	}{
		{"ADD COLUMN f TEXT; RENAME COLUMN e TO g; ADD COLUMN e INT", false},
		{"ALTER COLUMN a TYPE BIGINT", false},
		{"ADD COLUMN h TEXT DEFAULT 'it''s'; ADD COLUMN i BIGINT DEFAULT 7; ADD COLUMN j BOOLEAN DEFAULT true; ALTER COLUMN i SET DEFAULT 8", true},
		{"ALTER COLUMN b TYPE DOUBLE; ALTER COLUMN c TYPE DECIMAL(30,3); ALTER COLUMN d TYPE TEXT", true},
		{"DROP COLUMN g; ADD COLUMN g TEXT", true},
	} {
		const compactions = `SELECT count(*) AS n FROM system.jobs WHERE kind = 'compact' AND "table" = 'altered'`
		before := l.sql(compactions)["n"]
		for change := range strings.SplitSeq(step.changes, ";") {
			l.sql("ALTER TABLE app.altered " + change)
		}
		l.check("app.altered", 20+i)
		if rewritten := l.sql(compactions)["n"] != before; rewritten != step.rewrites {
			l.t.Errorf("%s: rewritten is %t", step.changes, rewritten)
		}
		l.job(fmt.Sprintf("INSERT INTO app.altered (id) VALUES (100 + %d); UPDATE app.altered SET a = 50 WHERE id = %[1]d; FLUSH TABLE app.altered", i))
		l.check("app.altered", 21+i, "a > 15")
	}
}

func (l *lake) testKinds() {
	l.job(`CREATE TABLE app.clicks (page TEXT NOT NULL, n INT) WITH (type = 'stream');
		INSERT INTO app.clicks VALUES ('a', 1), ('a', 1), ('b', NULL); FLUSH TABLE app.clicks`)
	l.check("app.clicks", 3)
	l.sql(`CREATE TABLE app.sales (id INT PRIMARY KEY, shop INT); INSERT INTO app.sales SELECT i, i % 5 FROM range(50) r(i);
		CREATE MATERIALIZED VIEW app.totals AS SELECT shop, count(*) AS n FROM app.sales GROUP BY shop;
		CREATE MATERIALIZED VIEW app.shops AS SELECT shop FROM app.sales;
		DELETE FROM app.sales WHERE shop = 0 OR id = 1`)
	for view, rows := range map[string]int{"app.totals": 4, "app.shops": 39} {
		l.await(fmt.Sprintf("SELECT count(*) = %d FROM %s", rows, view))
		l.job("FLUSH TABLE " + view)
		l.check(view, rows)
	}
}

// testCompaction reads a snapshot whose files have been replaced, after a restart, which removes
// unused files and empties the caches.
func (l *lake) testCompaction() {
	const table = "app.bounded"
	l.job(`CREATE TABLE app.bounded (id INT PRIMARY KEY, n INT) WITH (history = '1 second');
		INSERT INTO app.bounded SELECT i, 0 FROM range(100) r(i); UPDATE app.bounded SET n = 1 WHERE id < 50;
		CREATE TABLE app.earlier (PRIMARY KEY (id)) AS SELECT * FROM app.bounded; FLUSH TABLE app.bounded`)
	first := l.load(table)
	l.sql("UPDATE app.bounded SET n = 2 WHERE id % 2 = 0; DELETE FROM app.bounded WHERE id >= 90")
	time.Sleep(1200 * time.Millisecond) // the changes leave the history
	l.job("COMPACT TABLE app.bounded")
	l.await("SELECT sum(rows) = 160 FROM system.data_files WHERE path LIKE '%app.bounded%'")
	l.crash()
	l.check(table, 90)
	l.compare(table, first.ID, "true", "SELECT * FROM app.earlier")
}

// testBucket reads files that are not cached, also after the storage has failed and stalled.
func (l *lake) testBucket() {
	const table = "app.remote"
	proxy := s3test.Start(l.t).NewProxy()
	defer proxy.Close()
	restart := func(f s3test.Fault) {
		l.Kill()
		must(l.t, os.RemoveAll(filepath.Join(l.options.Data, "cache")))
		proxy.Set(f)
		must(l.t, l.start())
	}
	l.sql(s3test.CreateStorage("bucket", proxy.Endpoint, "lake"))
	l.job(`CREATE TABLE app.remote (id INT PRIMARY KEY, n INT) WITH (storage = 'bucket');
		INSERT INTO app.remote SELECT i, 0 FROM range(100) r(i); DELETE FROM app.remote WHERE id % 4 = 0; FLUSH TABLE app.remote`)
	first := l.check(table, 75)
	l.job("UPDATE app.remote SET n = 1 WHERE id < 50; DELETE FROM app.remote WHERE id = 1; COMPACT TABLE app.remote")
	l.load(table)

	restart(s3test.Unavailable)
	if reply := l.request(http.StatusServiceUnavailable, "GET "+tablePath(table)); !strings.Contains(reply, "unavailable") {
		l.t.Errorf("without the storage: %s", reply)
	}
	restart(s3test.Stall) // after a failure, a stalled probe would make the request fail without trying
	ended := l.stallLoad(proxy, table)
	l.job("INSERT INTO app.remote VALUES (0, 0); CREATE TABLE app.nearby (id INT PRIMARY KEY); INSERT INTO app.nearby VALUES (1); FLUSH TABLE app.nearby")
	l.load("app.nearby")

	restart(s3test.None)
	<-ended
	l.check(table, 74, "n = 1")
	l.compare(table, first.ID, "true", first.query(table, "true"))
}

// stallLoad returns when a request for a table waits for the storage. The channel receives its result.
func (l *lake) stallLoad(proxy *s3test.Proxy, table string) <-chan error {
	stalled, ended := make(chan struct{}), make(chan error, 1)
	notify := sync.OnceFunc(func() { close(stalled) })
	proxy.Choose(func(r *http.Request) s3test.Fault {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, ".parquet") {
			notify()
		}
		return s3test.Stall
	})
	go func() { ended <- l.loadUntil(l.t.Context(), table) }()
	select {
	case <-stalled:
	case err := <-ended:
		l.t.Fatalf("the request did not reach the storage: %v", err)
	}
	return ended
}

func (l *lake) testUpgrade() {
	l.sql("GRANT SELECT ON shop.items TO analyst")
	l.compare("shop.items", 0, "true", l.load("shop.items").query("shop.items", "true"))
	l.await(`SELECT count(*) > 0 FROM system.jobs WHERE kind = 'compact' AND "table" = 'items'`)
}

// testManual runs the example under the heading that names each engine.
func (l *lake) testManual(blocks []page.Block) {
	l.job(`CREATE TABLE app.orders (id BIGINT PRIMARY KEY, total DECIMAL(10,2)); INSERT INTO app.orders VALUES (1, 47.11); FLUSH TABLE app.orders`)
	examples := map[string]string{}
	for _, b := range blocks {
		examples[strings.ToLower(b.Heading)] = strings.ReplaceAll(b.Text, "http://localhost:2900", l.URL)
	}
	for _, r := range l.readers {
		if out := l.ask(r, map[string]any{"code": examples[r.engine]}); !strings.Contains(out, "47.11") {
			l.t.Errorf("the example for %s prints %s", r.engine, out)
		}
	}
}
