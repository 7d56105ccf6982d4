package postgrescompat

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
)

// smallSpill makes every filled table of move/shop.sql need a large transaction.
const smallSpill = "KALAM_LIMITS_TRANSACTION_SPILL_ROWS=100"

// checksums describes the rows, constraints and sequences of move/shop.sql.
func (s *server) checksums() (all string) {
	const separator = "end of table"
	tables := []string{"customers", "visits", "sales.orders", "sales.lines", "sales.refunds", "sales.priced", "sales.totals", "sales.notes"}
	script := "SET timezone = 'UTC';"
	for _, table := range tables {
		script += "COPY (SELECT * FROM " + table + ") TO STDOUT;\n\\echo " + separator + "\n"
	}
	parts := strings.Split(s.psql(script+`SELECT last_value FROM customers_id_seq; SELECT last_value FROM sales.orders_id_seq;
		SELECT conname, contype, obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conrelid >= 16384 AND contype <> 'n' ORDER BY 1;
		SELECT indexname FROM pg_indexes WHERE schemaname IN ('public', 'sales') ORDER BY 1; SELECT policyname FROM pg_policies`), separator)
	for i, table := range tables {
		rows := slices.Sorted(strings.Lines(parts[i]))
		all += fmt.Sprintf("%s %d %x\n", table, len(rows), sha256.Sum256([]byte(strings.Join(rows, ""))))
	}
	return all + parts[len(tables)]
}

// runWithSource runs a command of the guide whose target is s.
func (s *server) runWithSource(source *server, command string) {
	s.t.Helper()
	s.run("env", "SOURCE="+source.url(), "TARGET="+s.url(), "bash", "-euo", "pipefail", "-c", command)
}

func (s *server) wantStoredKeys(tables ...string) {
	s.t.Helper()
	for _, table := range tables {
		got := s.native("EXPLAIN SELECT 1 FROM " + table + " WHERE _key = '00000000-0000-0000-0000-000000000000'")
		if !regexp.MustCompile(`unknown_column|"index _key_`).MatchString(got) { // _key may remain as a column with a secondary index
			s.t.Errorf("%s has a hidden key: %s", table, got)
		}
	}
}

func TestMoveFromPostgreSQL(t *testing.T) {
	t.Parallel()
	original, returned := startPostgres(t), startPostgres(t)
	original.psql(`\i move/shop.sql`)
	want, guide := original.checksums(), page.RunBy(t, root, "docs/guides/move-from-postgresql.md")
	piped, parallel := guide[0].Text, guide[1].Text
	for name, command := range map[string]string{"psql": piped, "psql -1": strings.Replace(piped, "psql", "psql -1", 1), "pg_restore -j": parallel} {
		for _, groups := range []string{"1", "3"} {
			returned.step(name+" with groups="+groups, func(returned *server) {
				s := startKalamWith(returned.t, smallSpill, "KALAM_CLUSTER_GROUPS="+groups)
				s.runWithSource(original, command)
				s.equal(s.checksums(), want)
				s.runWithSource(original, guide[2].Text)
				s.wantStoredKeys("customers", "sales.orders", "sales.lines", "sales.refunds")
				returned.psql("DROP SCHEMA IF EXISTS sales CASCADE; DROP TABLE IF EXISTS customers, visits")
				returned.runWithSource(s, command)
				s.equal(returned.checksums(), want)
			})
		}
	}
}

func TestDumpOfAViewThatGroupsByAKey(t *testing.T) {
	t.Parallel()
	s, returned := startKalam(t), startPostgres(t)
	s.psql(`CREATE TABLE t (id int PRIMARY KEY, name varchar(9), price numeric(8,2)); INSERT INTO t VALUES (1, 'a', 1.25);
		CREATE VIEW v AS SELECT id, name, price, sum(price), count(*), max(name), avg(price)::numeric(6,1) FROM t GROUP BY id`)
	returned.runWithSource(s, `pg_dump -O -x "$SOURCE" | psql -Xq -v ON_ERROR_STOP=1 "$TARGET"`)
	s.equal(returned.psql("TABLE v"), s.psql("TABLE v"))
	again := startKalam(t)
	again.psql(s.run("pg_dump", "-O"))
	s.equal(again.psql("TABLE v"), s.psql("TABLE v"))
}

func TestDumpHasQueuesAndStreams(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.native(`CREATE TABLE orders (id INT PRIMARY KEY, customer INT); CREATE TABLE customers (id INT PRIMARY KEY, email TEXT);
		CREATE TABLE clicks (n INT) WITH (type = 'stream'); CREATE MATERIALIZED VIEW large AS SELECT n FROM clicks WHERE n > 1;
		CREATE QUEUE mails WITH (lease = '1 hour', ordered_by = 'email') AS SELECT o.id, c.email FROM orders o JOIN customers c ON c.id = o.customer;
		CREATE QUEUE alerts WITH (start = 'now') AS SELECT n FROM large; CREATE VIEW waiting AS SELECT count(*) AS n FROM mails;
		CREATE MATERIALIZED VIEW copied AS SELECT id FROM orders; CREATE QUEUE fresh AS SELECT id FROM copied; COMMENT ON TABLE fresh IS 'new';
		INSERT INTO customers VALUES (1, 'a'); INSERT INTO orders VALUES (1, 1); INSERT INTO clicks VALUES (1), (2)`)
	for name, command := range map[string]string{
		"psql":          `pg_dump "$SOURCE" | psql -Xq -v ON_ERROR_STOP=1 "$TARGET"`,
		"psql -1":       `pg_dump "$SOURCE" | psql -1 -Xq -v ON_ERROR_STOP=1 "$TARGET"`,
		"twice":         `for i in 1 2; do pg_dump --clean --if-exists "$SOURCE" | psql -Xq -v ON_ERROR_STOP=1 "$TARGET"; done`,
		"pg_restore -j": `d=$(mktemp -d); pg_dump -Fc -f "$d/dump" "$SOURCE"; pg_restore -e -j 3 -d "$TARGET" "$d/dump"; rm -r "$d"`,
	} {
		s.step(name, func(s *server) {
			again := startKalam(s.t)
			again.runWithSource(s, command)
			again.psql("INSERT INTO orders VALUES (2, 1); INSERT INTO clicks VALUES (3)")
			s.equal(again.psql("SELECT id, email FROM mails; SELECT n FROM alerts; SELECT sum(n) FROM large; TABLE waiting; SELECT id FROM fresh"),
				s.psql("SELECT 2, 'a'; SELECT 3; SELECT 5; SELECT 1; SELECT 2"))
			s.equal(again.psql("SELECT reloptions FROM pg_class WHERE relname = 'mails'"), s.psql("SELECT reloptions FROM pg_class WHERE relname = 'mails'"))
		})
	}
	s.runWithSource(s, `{ psql -Xc 'TRUNCATE clicks' "$SOURCE" 2>&1 || true; } | grep 'is a stream'`) // it has rows
	startPostgres(t).runWithSource(s, `PGOPTIONS='-c kalam.table_options=off' pg_dump -O -x -T waiting "$SOURCE" | psql -Xq -v ON_ERROR_STOP=1 "$TARGET"`)
}

func TestLargeRewrites(t *testing.T) {
	t.Parallel()
	original, s := startPostgres(t), startKalamWith(t, smallSpill)
	original.psql(`\i move/shop.sql`)
	s.psql(original.run("pg_dump", "-O"))
	s.equal(s.psql(`\i move/rewrite.sql`), original.psql(`\i move/rewrite.sql`))
	original.psql("REFRESH MATERIALIZED VIEW sales.totals; REFRESH MATERIALIZED VIEW sales.notes")
	s.equal(s.checksums(), original.checksums())
	s.wantStoredKeys("visits", "copied")
}

func TestDumpsOfATableThatKeepsItsHiddenKey(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql("CREATE TABLE t (id int); ALTER TABLE t ADD PRIMARY KEY (id) INCLUDE (_key)")
	if dump := s.dump(); !strings.Contains(dump, "PRIMARY KEY (id);") {
		t.Error(dump)
	}
	if dump := s.native(`CREATE TABLE u (id INT); CREATE VIEW v AS SELECT _key AS k FROM u; ALTER TABLE u ADD PRIMARY KEY (id);
		SHOW CREATE TABLE u`); !strings.Contains(dump, "INCLUDE") {
		t.Error(dump)
	}
	s.psql("DROP VIEW v; ALTER TABLE u DROP COLUMN _key")
	s.wantStoredKeys("u")
}

func TestDumpHasSchedules(t *testing.T) {
	t.Parallel()
	s, again := startKalam(t), startKalam(t)
	s.psql(`SELECT cron.schedule('gone', '@yearly', 'SELECT 1'), cron.schedule('kept', '@yearly', 'SELECT 2'), cron.schedule('@monthly', 'SELECT 3');
		SELECT cron.unschedule('gone'), cron.alter_job(3, active => false)`)
	again.psql(s.run("pg_dump"))
	s.equal(again.psql("TABLE cron.job ORDER BY jobid"), s.psql("TABLE cron.job ORDER BY jobid"))
}
