package pgdialect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/process"
)

// These numbers need 14 and 21 decimal places.
const (
	ninth = "21.11111111111111"
	tiny  = "0.000012345678901234567"
)

func postRows(t *testing.T, s *process.Server, path, contentType, body string) error {
	client := process.Client{URL: s.URL}
	return client.Call(t.Context(), "POST", "/v1/tables/default/"+path, contentType, strings.NewReader(body), nil, new(json.RawMessage))
}

func produceRows(t *testing.T, s *process.Server, table string, rows ...string) error {
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default."+table), kgo.ManualFlushing())
	must(t, err)
	defer producer.Close()
	var first kgo.FirstErrPromise
	for _, row := range rows {
		producer.Produce(t.Context(), kgo.StringRecord(row), first.Promise())
	}
	must(t, producer.Flush(t.Context()))
	return first.Err()
}

func TestRowsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	s := startProcess(t)
	c := connect(t, urlOf(s))
	writers := map[string]func(table string, rows ...string) error{
		"http": func(table string, rows ...string) error {
			return postRows(t, s, table+"/rows", "application/json", "["+strings.Join(rows, ",")+"]")
		},
		"kafka": func(table string, rows ...string) error { return produceRows(t, s, table, rows...) },
	}
	for table, write := range writers {
		expect(t, c, "CREATE TABLE "+table+` (id int PRIMARY KEY, v numeric UNIQUE, l numeric[], cents numeric(6,2),
			p numeric, square numeric GENERATED ALWAYS AS (p * p) STORED) WITH (partitions = 1)`, "[]")
		must(t, write(table, `{"id": 1, "v": 1.50}`, `{"id": 2, "v": `+ninth+`, "cents": `+ninth+`}`,
			`{"id": 3, "v": 1.2345678901234567e-05, "l": [1, "`+ninth+`"], "p": 1.0000001}`, `{"id": 4, "v": 1e27}`, `{"id": 5, "v": 1e-30}`))
		expect(t, c, "SELECT v, l, cents, square FROM "+table+" ORDER BY id",
			"[[1.50   ] ["+ninth+"  21.11 ] ["+tiny+" {1,"+ninth+"}  1.00000020000001] [1"+strings.Repeat("0", 27)+"   ] [0."+strings.Repeat("0", 29)+"1   ]]")
		for _, row := range []string{`{"id": 6, "v": 1e-1001}`, `{"id": 6, "v": 1e28}`, `{"id": 6, "v": ` + ninth + `0}`} {
			if write(table, row) == nil {
				t.Errorf("%s: %s was accepted", table, row)
			}
		}
	}
}

func TestFilesAndChangeEventsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	s := startProcess(t)
	c := connect(t, urlOf(s))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, a numeric, b numeric, c numeric, d numeric) WITH (partitions = 1);
		INSERT INTO t (id) VALUES (1)`, "[]")
	must(t, postRows(t, s, "t/rows?mode=patch", "application/json", `{"id": 1, "a": `+ninth+`}`))
	must(t, postRows(t, s, "t/rows", "text/csv", "id,b\n2,1.5\n3,"+ninth+"\n"))
	must(t, produceRows(t, s, "t", `{"op": "c", "source": {}, "before": null, "after": {"id": 4, "c": `+ninth+`}}`))
	long := "0." + strings.Repeat("1234567890", 4) + "1"
	for id, value := range map[int]string{6: "0.000000000001", 7: long} {
		file := filepath.Join(t.TempDir(), "t.csv")
		must(t, os.WriteFile(file, fmt.Appendf(nil, "id,d\n%d,%s\n", id, value), 0o600))
		out, err := exec.CommandContext(t.Context(), os.Getenv("KALAM_BINARY"), "load", "--url", s.URL, file).CombinedOutput()
		if err != nil || strings.Contains(string(out), "rounded") {
			t.Errorf("load %s: %v\n%s", value, err, out)
		}
	}
	expect(t, c, "SELECT id, coalesce(a, b, c, d) FROM t ORDER BY id",
		"[[1 "+ninth+"] [2 1.5] [3 "+ninth+"] [4 "+ninth+"] [6 0.000000000001] [7 "+long+"]]")
}

// A long value takes no lock, and leaves the definition and the range of its column as they are.
func TestLongValueConcernsNobodyElse(t *testing.T) {
	t.Parallel()
	url := startKalam(t)
	admin, a, b := connect(t, url), connect(t, url), connect(t, url)
	expect(t, admin, "CREATE ROLE writer; SET lock_timeout = '20s'", "[]")
	for _, level := range []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"} {
		expect(t, admin, `DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v numeric UNIQUE CHECK (v > 0), w numeric);
			CREATE INDEX ON t (w); GRANT ALL ON t TO writer; INSERT INTO t VALUES (1, 1, 1), (2, 2, 2);
			ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (v > 0.00001)`, "[]")
		const versions = "SELECT count(*) FROM system.schema_history"
		before := valueOf(t, admin, versions)
		begin := "BEGIN ISOLATION LEVEL " + level + "; SET LOCAL ROLE writer; SET LOCAL lock_timeout = '20s';"
		expect(t, a, begin+"UPDATE t SET v = v * 1.5 WHERE id = 1; INSERT INTO t VALUES (3, 1e27, 3)", "[]")
		expect(t, b, begin+"INSERT INTO t VALUES (4, "+ninth+", "+ninth+"); SAVEPOINT s", "[]")
		expect(t, b, "INSERT INTO t VALUES (5, "+ninth+")", "23505")
		expect(t, b, "ROLLBACK TO s; INSERT INTO t VALUES (5, 0.00000999999999999)", "42501")
		expect(t, b, "ROLLBACK TO s; UPDATE t SET w = w + "+tiny+" WHERE id = 2 RETURNING w", "[[2.000012345678901234567]]")
		expect(t, admin, "INSERT INTO t VALUES (6, "+tiny+", "+tiny+")", "[]")
		expect(t, a, "COMMIT", "[]")
		expect(t, b, "COMMIT", "[]")
		expect(t, admin, "SELECT v, w FROM t ORDER BY id",
			"[[1.5 1] [2 2.000012345678901234567] [1"+strings.Repeat("0", 27)+" 3] ["+ninth+" "+ninth+"] ["+tiny+" "+tiny+"]]")
		expect(t, admin, versions, "[["+before+"]]")
	}
}

// The first long value of a column makes the other sessions translate their statements again.
func TestFirstLongValuesUnderLoad(t *testing.T) {
	t.Parallel()
	const writers, columns = 6, 8
	url := startKalam(t)
	c := connect(t, url)
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, n numeric DEFAULT 0)", "[]")
	for i := range columns {
		expect(t, c, fmt.Sprintf("ALTER TABLE t ADD v%d numeric", i), "[]")
	}
	var group sync.WaitGroup
	var commits atomic.Int64
	for id := range writers {
		own := connect(t, url)
		expect(t, own, fmt.Sprintf("INSERT INTO t VALUES (%d)", id), "[]")
		group.Go(func() {
			for i := range 10 * columns {
				value := "1.5"
				if i%10 == 9 {
					value = ninth
				}
				for _, sql := range []string{"BEGIN", "UPDATE t SET n = n + 1 WHERE id = %[1]d", "UPDATE t SET v%[2]d = %[3]s WHERE id = %[1]d", "COMMIT"} {
					if strings.Contains(sql, "%") {
						sql = fmt.Sprintf(sql, id, i/10, value)
					}
					if _, err := own.Exec(t.Context(), sql).ReadAll(); err != nil {
						t.Errorf("%s: %s %v", sql, pgtest.SQLState(err), err)
						return
					}
				}
				commits.Add(1)
			}
		})
	}
	group.Wait()
	expect(t, c, "SELECT sum(n), min(v0), max(v7) FROM t", fmt.Sprintf("[[%d %s %s]]", commits.Load(), ninth, ninth))
}

func TestViewsAndQueuesKeepDigits(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	for _, sql := range []string{
		"CREATE TABLE t (id int PRIMARY KEY, k int, v numeric)",
		"INSERT INTO t VALUES (1, 1, 1.5), (2, 1, 2), (3, 2, 4)",
		"CREATE VIEW positive AS SELECT id, k, v FROM t WHERE v > 0",
		"CREATE MATERIALIZED VIEW totals AS SELECT k, sum(v) AS total, max(coalesce(v, 0)) AS most FROM positive GROUP BY k",
		"CREATE UNIQUE INDEX ON totals (k)",
		"CREATE VIEW large AS SELECT k, total FROM totals WHERE total > 4",
		"CREATE MATERIALIZED VIEW groups AS SELECT count(*) AS n FROM totals",
		"CREATE MATERIALIZED VIEW amounts AS SELECT v, count(*) AS n FROM t GROUP BY v",
		"CREATE MATERIALIZED VIEW hourly WITH (refresh = '1 hour') AS SELECT sum(v) AS total FROM positive",
		"CREATE QUEUE jobs AS SELECT id, v FROM t WHERE v > 1.75",
		"CREATE ROLE reader; GRANT SELECT ON totals, large TO reader",
		"DELETE FROM jobs WHERE id = 2",
		"INSERT INTO t VALUES (4, 1, " + ninth + ")",
	} {
		expect(t, c, sql, "[]")
	}
	expect(t, c, "SELECT * FROM totals ORDER BY k", "[[1 24.61111111111111 "+ninth+"] [2 4 4]]")
	expect(t, c, "SELECT total FROM hourly", "[[7.5]]")
	expect(t, c, "BEGIN; DELETE FROM t WHERE id = 1; UPDATE t SET v = v + "+tiny+" WHERE id = 2; COMMIT", "[]")
	expect(t, c, "SET ROLE reader; SELECT * FROM large", "[[1 23.111123456790011234567]]")
	expect(t, c, "RESET ROLE; SELECT n FROM groups", "[[2]]")
	expect(t, c, "SELECT v FROM amounts ORDER BY v", "[[2.000012345678901234567] [4] ["+ninth+"]]")
	expect(t, c, "SELECT id, v = 4 OR v = "+ninth+" FROM jobs WHERE id > 2 ORDER BY id", "[[3 t] [4 t]]")
	expect(t, c, "SELECT count(*) FROM jobs WHERE v = 2", "[[0]]")
	expect(t, c, "REFRESH MATERIALIZED VIEW hourly", "[]")
	expect(t, c, "SELECT total FROM hourly", "[[27.111123456790011234567]]")

	// A large sum can come before or after the first long value.
	for _, values := range [][2]string{{"1e25", ninth}, {ninth, "1e25"}} {
		expect(t, c, `DROP TABLE IF EXISTS u CASCADE; CREATE TABLE u (k int, v numeric);
			CREATE MATERIALIZED VIEW u_total AS SELECT k, sum(v) AS total FROM u GROUP BY k`, "[]")
		for k, v := range values {
			expect(t, c, fmt.Sprintf("INSERT INTO u VALUES (%d, %s)", k, v), "[]")
		}
		expect(t, c, "SELECT total FROM u_total ORDER BY total", "[["+ninth+"] [1"+strings.Repeat("0", 25)+"]]")
	}
}

// The digits survive a flush, a compaction and a crash, in every type of table and in a second Raft group.
func TestOwnDigitsInEveryTable(t *testing.T) {
	t.Parallel()
	options := process.Options{Binary: os.Getenv("KALAM_BINARY"), Data: t.TempDir(), Env: []string{"KALAM_CLUSTER_GROUPS=2"}}
	s, err := process.Start(t.Context(), options)
	must(t, err)
	t.Cleanup(func() { s.Kill() })
	c := connect(t, urlOf(s))
	tables := map[string]string{
		"shared": "(id int PRIMARY KEY, v numeric)",
		"far.t":  "(id int PRIMARY KEY, v numeric)",
		"own":    "(id int PRIMARY KEY, v numeric) WITH (type = 'user')",
		"flow":   "(id int, v numeric) WITH (type = 'stream')",
		"events": "(id int, version bigint, v numeric, PRIMARY KEY (id, version)) WITH (type = 'events')",
	}
	check := func() {
		t.Helper()
		for name := range tables {
			expect(t, c, "SELECT v FROM "+name+" ORDER BY id", "[[1.50] ["+ninth+"] [21.1111111111] [-"+tiny+"]]")
			expect(t, c, "SELECT id, sum(v) OVER (ORDER BY v) FROM "+name+" WHERE v > 21.1111111111 OR v < 0 ORDER BY id",
				"[[2 21.111098765432208765433] [4 -"+tiny+"]]")
		}
	}
	expect(t, c, "CREATE SCHEMA far WITH (group = 2)", "[]")
	for name, definition := range tables {
		expect(t, c, "CREATE TABLE "+name+" "+definition, "[]")
		expect(t, c, "INSERT INTO "+name+" (id, v) VALUES (1, 1.50), (2, "+ninth+"), (3, 21.1111111111), (4, -"+tiny+")", "[]")
	}
	check()
	for _, verb := range []string{"FLUSH", "COMPACT"} {
		for name := range tables {
			valueOf(t, c, verb+" TABLE "+name)
		}
		awaitFlushes(t, c)
		check()
	}
	s.Kill()
	s, err = process.Start(t.Context(), options)
	must(t, err)
	c = connect(t, urlOf(s))
	check()
}

// The replicas of release 0.4 cannot read own digits.
func TestOwnDigitsBeforeUpgrade(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t, "KALAM_CLUSTER_MAX_FEATURE_VERSION=11"))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, v numeric); INSERT INTO t VALUES (1, 1.50), (2, 1e27)", "[]")
	for _, write := range []string{"INSERT INTO t VALUES (3, " + ninth + ")", "UPDATE t SET v = v + " + ninth + " WHERE id = 1"} {
		if _, err := c.Exec(t.Context(), write).ReadAll(); err == nil {
			t.Errorf("%s was accepted", write)
		}
	}
	expect(t, c, "SELECT v FROM t ORDER BY id", "[[1.5] [1"+strings.Repeat("0", 27)+"]]")
}

// A construct that has one scale for all rows fails instead of storing a rounded value.
func TestLongValueIsNotStoredRounded(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, v numeric, l numeric[]); CREATE TABLE u (LIKE t);
		INSERT INTO t VALUES (1, 1e-25); SET enable_indexscan = off`, "[]")
	for _, write := range []string{
		"INSERT INTO u SELECT id, l[1] FROM (SELECT id, array_agg(v) OVER () AS l FROM t) q",
		"WITH x AS (UPDATE t SET l = '{" + tiny + "}' RETURNING *) INSERT INTO u SELECT * FROM x",
	} {
		expect(t, c, write, "22003")
	}
	expect(t, c, "SELECT count(*) FROM u", "[[0]]")
}

func TestDigitsInDuckDB(t *testing.T) {
	for _, name := range []string{"owndigits", "viewdigits", "passeddigits"} {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("testdata/" + name + ".txt")
			must(t, err)
			file := filepath.Join(t.TempDir(), name)
			must(t, os.WriteFile(file, append([]byte("SET enable_indexscan = off\n"), text...), 0o600))
			compareStatements(t, file)
		})
	}
}

// DuckDB has one scale for the elements of an array.
func TestLongValueIsNotRoundedInAnArray(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, v numeric); INSERT INTO t VALUES (1, 1e-25), (2, 1.5); SET enable_indexscan = off", "[]")
	for _, query := range []string{
		"SELECT unnest(l) FROM (SELECT ARRAY[1.5 / (70000 - 69999 * (id - 1))] AS l FROM t WHERE id = %d) q",
		"SELECT (array_append(ARRAY[1.0], 1.5 / (70000 - 69999 * (id - 1))))[2] FROM t WHERE id = %d",
		"SELECT l[1] FROM (SELECT array_agg(v) AS l FROM t WHERE id = %d) q",
		"SELECT (r).v FROM (SELECT t AS r FROM t WHERE id = %d) q",
	} {
		expect(t, c, fmt.Sprintf(query, 1), "22003")
		expect(t, c, fmt.Sprintf(query, 2), "[[1.5]]")
	}
	expect(t, c, "SELECT percentile_disc(ARRAY[0.1]) WITHIN GROUP (ORDER BY id / 70000.0) FROM t", "22003")
	expect(t, c, "RESET enable_indexscan; SELECT id / 70000.0 = ANY (l), l[1] FROM (SELECT id, ARRAY[id / 70000.0] AS l FROM t WHERE id = 1) q",
		"[[t 0.000014285714285714285714]]")
}

func TestWritesInKalamsDialectKeepDigits(t *testing.T) {
	s := startTriggered(t)
	small := "0." + strings.Repeat("0", 24) + "1"
	s.expect(`CREATE TABLE n (id INT PRIMARY KEY, v NUMERIC, f DOUBLE); CREATE TABLE m (id INT PRIMARY KEY, v NUMERIC);
		INSERT INTO n VALUES (1, 1e-25, 2.5e-12), (2, 0.1e0 + 0.2e0, 123456.0625e0), (3, 1e20, NULL)`, "results.#", "3")
	expect(t, s.conn, "SELECT v FROM n WHERE id < 3 ORDER BY id", "[["+small+"] [0.3]]")

	const inDuckDB = "SET enable_indexscan = off; "
	for _, write := range []string{
		"INSERT INTO m SELECT id, v + 1 FROM n",
		"INSERT INTO m SELECT * FROM (SELECT id, v FROM n) q",
		"INSERT INTO m SELECT 1, sum(v) FROM n",
		"CREATE TABLE copied AS SELECT id, -v AS v FROM n",
	} {
		s.expect(inDuckDB+write, "", small+" has more than")
	}
	s.expect(inDuckDB+"INSERT INTO m SELECT id, v FROM n WHERE v > 0 ORDER BY v", "results.1.row_count", "3")
	s.expect(inDuckDB+"UPDATE m SET v = n.v * 2 FROM n WHERE n.id = m.id", "", small+" has more than")
	s.expect(inDuckDB+"UPDATE m SET v = n.v * 2 FROM n WHERE n.id = m.id AND n.id = 2", "results.1.row_count", "1")
	s.expect(inDuckDB+"INSERT INTO m SELECT id + 10, round(v, 2) FROM n WHERE id = 1", "results.1.row_count", "1")
	s.expect(inDuckDB+"INSERT INTO m SELECT id + 20, f FROM n WHERE id = 1", "results.1.row_count", "1")
	expect(t, s.conn, "SELECT id, v FROM m WHERE id <> 3 AND v <> 0 ORDER BY id", "[[1 "+small+"] [2 0.6] [21 0.0000000000025]]")
	s.expect(inDuckDB+"CREATE TABLE copied AS SELECT * FROM n", "results.#", "2")
	expect(t, s.conn, "SELECT v FROM copied WHERE id = 1", "[["+small+"]]")

	s.expect("UPDATE n SET v = f WHERE id < 3; UPDATE n SET v = 1e-25 WHERE id = 3", "results.#", "2")
	expect(t, s.conn, "SELECT v FROM n ORDER BY id", "[[0.0000000000025] [123456.0625] ["+small+"]]")
}

// Release 0.4 cannot apply the functions that keep all digits, and its definitions keep their results.
func TestEarlierDefinitionsKeepRounding(t *testing.T) {
	t.Parallel()
	options := process.Options{Binary: os.Getenv("KALAM_BINARY"), Data: t.TempDir(), Env: []string{"KALAM_CLUSTER_MAX_FEATURE_VERSION=11"}}
	s, err := process.Start(t.Context(), options)
	must(t, err)
	t.Cleanup(func() { s.Kill() })
	const rounded = "0.00001428571428571429"
	c := connect(t, urlOf(s))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, a numeric, b numeric CHECK (a / b <> `+rounded+` OR id = 1));
		INSERT INTO t VALUES (1, 1, 70000); CREATE VIEW plain AS SELECT a / b AS q FROM t`, "[]")
	expect(t, c, "CREATE MATERIALIZED VIEW kept AS SELECT id, a / b AS q FROM t", "[]")
	expect(t, c, "CREATE MATERIALIZED VIEW above AS SELECT q FROM plain", "[]")
	expect(t, c, "CREATE INDEX by_ratio ON t ((a / b)); CREATE DOMAIN visible AS numeric CHECK (VALUE / 7e20 > 0)", "[]")
	s.Kill()
	options.Env = nil
	s, err = process.Start(t.Context(), options)
	must(t, err)
	c = connect(t, urlOf(s))
	expect(t, c, "CREATE TABLE probe (v numeric)", "[]")
	for c.Exec(t.Context(), "INSERT INTO probe VALUES ("+ninth+")").Close() != nil { // until the cluster is upgraded
		must(t, c.Exec(t.Context(), "SELECT pg_sleep(0.02)").Close())
	}
	expect(t, c, "ALTER TABLE t RENAME a TO dividend", "[]")
	expect(t, c, "INSERT INTO t VALUES (2, 1, 70000)", "23514")
	expect(t, c, "UPDATE t SET dividend = 2, b = 140000", "[]")
	expect(t, c, "SELECT q FROM kept", "[["+rounded+"]]")
	expect(t, c, "SELECT q FROM above", "[["+rounded+"]]")
	expect(t, c, "SELECT 0.001::visible", "23514")
	expect(t, c, "CREATE INDEX by_inverse ON t ((b / dividend))", "[]")
	expect(t, c, "SELECT id FROM t WHERE dividend / b = "+rounded, "[[1]]")
	expectIndex(t, c, "SELECT id FROM t WHERE dividend / b = 0.25", "by_ratio")
	expectIndex(t, c, "SELECT id FROM t WHERE b / dividend = 4", "by_inverse")
	expect(t, c, "SELECT definition LIKE '%dividend / %' FROM pg_matviews WHERE matviewname = 'kept'", "[[t]]")
	expect(t, c, "SELECT q FROM plain", "[[0.000014285714285714285714]]")
}

// A live query that was opened before the first long value compares its parameter exactly.
func TestLiveQueryMeetsItsFirstLongValue(t *testing.T) {
	t.Parallel()
	url := startKalam(t)
	c, live := connect(t, url), connect(t, url)
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, v numeric) WITH (partitions = 1)", "[]")
	expect(t, live, "BEGIN", "[]")
	params := [][]byte{[]byte("0.30000000000000004")}
	must(t, live.ExecParams(t.Context(), "DECLARE c CURSOR FOR SUBSCRIBE TO SELECT id, v FROM t WHERE v >= $1", params, nil, nil, nil).Read().Err)
	must(t, live.Exec(t.Context(), "FETCH ALL c WITH (timeout = '0s')").Close())
	expect(t, c, "INSERT INTO t VALUES (1, 0.3), (2, 0.30000000000000001), (3, 0.30000000000000004), (4, 7)", "[]")
	var events string
	for !strings.Contains(events, " 4 7") {
		results, err := live.Exec(t.Context(), "FETCH 1 c WITH (timeout = '120s')").ReadAll()
		if must(t, err); len(results[0].Rows) == 0 {
			break
		}
		events += fmt.Sprintf("%s", results[0].Rows)
	}
	if strings.Count(events, "insert") != 2 || !strings.Contains(events, " 3 0.30000000000000004") {
		t.Errorf("got %s", events)
	}
}

// A live query has the rows of its SELECT, whether it is maintained, or executed again in Go or in DuckDB.
func TestLiveQueriesHaveAllDigits(t *testing.T) {
	t.Parallel()
	s := startProcess(t)
	c := connect(t, urlOf(s))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, k int, a numeric, b numeric(12,2)); CREATE VIEW ratio AS SELECT id, a / b AS q FROM t;
		INSERT INTO t VALUES (1, 1, 1, 70000), (2, 1, 2, 3), (3, 2, 0.0000000001, 7777777777.13), (4, 2, 1e19, 0.07), (5, 3, NULL, 1)`, "[]")
	for _, query := range []string{
		"SELECT id, a / b, a / b * 1.19 AS gross, sqrt(b / 7e20), round(1 / b, 2) FROM t WHERE a / b / b > 0",
		"SELECT id, a / b FROM t ORDER BY a / b LIMIT 3",
		"SELECT k, avg(a / b), max(a / b), sum(a / b) FROM t GROUP BY k",
		"SELECT a / b AS q, a / b + 1 AS next, count(*) FROM t GROUP BY 1",
		"SELECT id, q FROM ratio WHERE q < 1",
		"SELECT x.id, x.a / y.b FROM t x JOIN t y ON y.id = x.k",
		"SELECT id, a / b * 1.19 AS gross, percent_rank() OVER (ORDER BY id) FROM t",
		"SELECT a / b FROM t UNION SELECT 1",
	} {
		selected := c.ExecParams(t.Context(), query, nil, nil, nil, nil).Read()
		must(t, selected.Err)
		var got, want []string
		for _, row := range selected.Rows {
			want = append(want, fmt.Sprintf("%s", row))
		}
		results, err := c.Exec(t.Context(), "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE TO "+query+"; FETCH "+strconv.Itoa(len(want))+" c; COMMIT").ReadAll()
		must(t, err)
		for _, row := range results[2].Rows {
			got = append(got, fmt.Sprintf("%s", row[2:]))
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%s\n got %s\nwant %s", query, got, want)
		}
	}

	for _, from := range []string{"t", "t JOIN ratio USING (id)"} { // other clients get a DECIMAL
		var reply json.RawMessage
		client := process.Client{URL: s.URL}
		query := url.Values{"dialect": {"postgres"}, "sql": {"SELECT a / b AS q FROM " + from + " WHERE id = 1"}}
		must(t, client.Call(t.Context(), "GET", "/v1/subscribe?poll=0&"+query.Encode(), "", nil, nil, &reply))
		if !bytes.Contains(reply, []byte(`"DECIMAL(38,20)"`)) || !bytes.Contains(reply, []byte(`"q":"0.000014285714285714285714"`)) {
			t.Errorf("%s: got %s", from, reply)
		}
	}
}
