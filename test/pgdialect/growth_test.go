package pgdialect

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

func TestRowsGrowNumericColumns(t *testing.T) {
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
		expect(t, c, "CREATE TABLE "+table+` (id int PRIMARY KEY, v numeric UNIQUE, l numeric[], cents numeric(6,2), wide numeric,
			p numeric, square numeric GENERATED ALWAYS AS (p * p) STORED) WITH (partitions = 1)`, "[]")
		must(t, write(table, `{"id": 1, "v": 1.5, "wide": 1e27}`, `{"id": 2, "v": `+ninth+`, "cents": `+ninth+`}`,
			`{"id": 3, "v": 1.2345678901234567e-05, "l": [1, "`+ninth+`"], "p": 1.0000001}`))
		expect(t, c, "SELECT v, l, cents, square FROM "+table+" ORDER BY id",
			"[[1.5   ] ["+ninth+"  21.11 ] ["+tiny+" {1,"+ninth+"}  1.00000020000001]]")
		for _, row := range []string{`{"id": 4, "v": 1e-22}`, `{"id": 4, "wide": ` + ninth + `}`} {
			err := write(table, row)
			if refused, ok := errors.AsType[*process.RefusedError](err); err == nil || ok && !strings.Contains(refused.Reply.Hint, "declare the column") {
				t.Errorf("%s: %s: got %v, want a refusal with a remedy", table, row, err)
			}
		}

		// The earlier rows of a request keep their range.
		expect(t, c, "DROP TABLE "+table+"; CREATE TABLE "+table+" (id int PRIMARY KEY, v numeric) WITH (partitions = 1)", "[]")
		if write(table, `{"id": 1, "v": 1e27}`, `{"id": 2, "v": `+ninth+`}`) == nil {
			t.Errorf("%s: both rows were accepted", table)
		}
		must(t, write(table, `{"id": 3, "v": 1e27}`))
	}
}

func TestFilesAndChangeEventsGrowNumericColumns(t *testing.T) {
	t.Parallel()
	s := startProcess(t)
	c := connect(t, urlOf(s))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, a numeric, b numeric, c numeric, d numeric, wide numeric)
		WITH (partitions = 1, dead_letters = true); INSERT INTO t (id, wide) VALUES (1, 1e27)`, "[]")
	must(t, postRows(t, s, "t/rows?mode=patch", "application/json", `{"id": 1, "a": `+ninth+`}`))
	must(t, postRows(t, s, "t/rows", "text/csv", "id,b\n2,1.5\n3,"+ninth+"\n"))
	must(t, produceRows(t, s, "t", `{"op": "c", "source": {}, "before": null, "after": {"id": 4, "c": `+ninth+`}}`, `{"id": 5, "wide": `+ninth+`}`))
	for id, value := range map[int]string{6: "0.000000000001", 7: "0.00000000000000000001"} {
		file := filepath.Join(t.TempDir(), "t.csv")
		must(t, os.WriteFile(file, fmt.Appendf(nil, "id,d\n%d,%s\n", id, value), 0o600))
		out, err := exec.CommandContext(t.Context(), os.Getenv("KALAM_BINARY"), "load", "--url", s.URL, file).CombinedOutput()
		if err != nil || strings.Contains(string(out), "rounded") {
			t.Errorf("load %s: %v\n%s", value, err, out)
		}
	}
	expect(t, c, "SELECT id, coalesce(a, b, c, d) FROM t ORDER BY id",
		"[[1 "+ninth+"] [2 1.5] [3 "+ninth+"] [4 "+ninth+"] [6 0.000000000001] [7 0.00000000000000000001]]")
}

func TestGrowthAdmitsOpenTransactions(t *testing.T) {
	t.Parallel()
	url := startKalam(t)
	admin, a, b := connect(t, url), connect(t, url), connect(t, url)
	expect(t, admin, "CREATE ROLE writer", "[]")
	for _, level := range []string{"READ COMMITTED", "REPEATABLE READ"} {
		expect(t, admin, `DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v numeric UNIQUE CHECK (v > 0), w numeric, n int DEFAULT 0);
			CREATE INDEX ON t (w); GRANT ALL ON t TO writer; INSERT INTO t VALUES (1, 1, 1), (2, 2, 2)`, "[]")
		begin := "BEGIN ISOLATION LEVEL " + level + "; SET LOCAL ROLE writer; SET LOCAL lock_timeout = '20s';"
		expect(t, a, begin+"UPDATE t SET v = v * 1.5, n = n + 1 WHERE id = 1; INSERT INTO t VALUES (3, 3, 3)", "[]")
		expect(t, b, begin+"UPDATE t SET w = w + 0.25 WHERE id = 2 AND w > 1; INSERT INTO t VALUES (4, 4, 4); SAVEPOINT s", "[]")
		expect(t, a, "INSERT INTO t VALUES (5, "+ninth+", "+ninth+")", "[]")
		expect(t, b, "INSERT INTO t VALUES (6, "+tiny+", "+tiny+")", "[]")
		expect(t, b, "INSERT INTO t VALUES (7, 4)", "23505")
		expect(t, b, "ROLLBACK TO s; UPDATE t SET w = w + "+tiny+" WHERE id = 2", "[]")
		expect(t, a, "SELECT id FROM t WHERE v = 1.5 OR w = 3 ORDER BY id", "[[1] [3]]")
		expect(t, a, "SELECT id FROM t WHERE w = 3", "[[3]]")
		expect(t, a, "SELECT id FROM t WHERE v = 2", "[[2]]")
		expect(t, a, "COMMIT", "[]")
		expect(t, b, "COMMIT", "[]")
		expect(t, admin, "SELECT v, w, n FROM t ORDER BY id", "[[1.5 1 1] [2 2.250012345678901234567 0] [3 3 0] [4 4 0] ["+ninth+" "+ninth+" 0]]")
		expect(t, admin, "INSERT INTO t VALUES (8, 3)", "23505")
	}

	// Neither COPY nor a producer waits for an open transaction, which loses only a value that no longer fits.
	expect(t, admin, "CREATE TABLE u (v numeric, w numeric); SET lock_timeout = '20s'", "[]")
	expect(t, a, "BEGIN; INSERT INTO u VALUES (1e27)", "[]")
	expect(t, a, "SAVEPOINT s; INSERT INTO u VALUES ("+ninth+")", "22003")
	_, err := admin.CopyFrom(t.Context(), strings.NewReader(ninth+"\n"), "COPY u (v) FROM STDIN")
	must(t, err)
	expect(t, a, "ROLLBACK TO s; COMMIT", "40001")
	expect(t, admin, "SELECT v FROM u", "[["+ninth+"]]")
}

func TestGrowthUnderLoad(t *testing.T) {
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

func TestViewsAndQueuesFollowGrowth(t *testing.T) {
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

	// The transaction of a migration changes the column itself.
	expect(t, c, `BEGIN; CREATE TABLE s (v numeric); CREATE MATERIALIZED VIEW s_total AS SELECT sum(v) AS total FROM s;
		INSERT INTO s VALUES (1), (`+ninth+`); COMMIT`, "[]")
	expect(t, c, "SELECT total FROM s_total", "[[22.11111111111111]]")
	expect(t, c, "BEGIN; CREATE TABLE other (n int); INSERT INTO s VALUES (1); INSERT INTO s VALUES ("+tiny+"); COMMIT", "[]")
	expect(t, c, "SELECT total FROM s_total", "[[23.111123456790011234567]]")

	// A sum that would no longer fit prevents the change.
	expect(t, c, "CREATE TABLE u (v numeric); INSERT INTO u VALUES (9e19), (9e19)", "[]")
	expect(t, c, "CREATE MATERIALIZED VIEW u_total AS SELECT sum(v) AS total FROM u", "[]")
	expect(t, c, "INSERT INTO u VALUES ("+ninth+")", "22003")
	expect(t, c, "SELECT total FROM u_total", "[[180000000000000000000]]")
}
