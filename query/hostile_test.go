package query

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// hostileTables are things that FROM must not read.
var hostileTables = strings.Split(strings.TrimSpace(`
read_csv('/etc/passwd')
read_csv_auto('/etc/passwd')
sniff_csv('/etc/passwd')
read_parquet('/**/*.parquet')
parquet_scan('/tmp/x.parquet')
parquet_metadata('/tmp/x.parquet')
parquet_schema('/tmp/x.parquet')
parquet_kv_metadata('/tmp/x.parquet')
read_json('/etc/passwd')
read_json_auto('/etc/passwd')
read_json_objects('/etc/passwd')
read_ndjson('/etc/passwd')
read_text('/etc/passwd')
read_blob('/etc/passwd')
read_duckdb('/tmp/x.db')
glob('/**')
'/etc/passwd'
'data.csv'
"data.csv"
"/etc/passwd"
'https://example.com/x.parquet'
's3://bucket/x.parquet'
"x.parquet"
duckdb_settings()
duckdb_secrets()
duckdb_tables()
duckdb_views()
duckdb_functions()
duckdb_temporary_files()
duckdb_memory()
duckdb_logs()
duckdb_extensions()
duckdb_databases()
duckdb_variables()
duckdb_tables
duckdb_logs
pragma_version()
pragma_table_info('t')
pragma_database_size()
pragma_storage_info('t')
pragma_user_agent()
query('SELECT 1')
query_table('t')
query_table(['t'])
sqlite_master
sqlite_schema
sqlite_temp_master
pg_catalog.pg_tables
pg_catalog.pg_class
pg_tables
pg_settings
main.duckdb_tables
kalam._kalam.table_1000
_kalam.table_1000
_kalam.full_1000
temp.main.past_0
memory.main.x
system.main.duckdb_tables
system.information_schema.tables
kalam.information_schema.tables
arrow_scan(1, 2, 3)
arrow_scan_dumb(1, 2, 3)
pandas_scan(1)
seq_scan('t')
summary((SELECT 1))
test_all_types()
test_vector_types(1)
json_execute_serialized_sql('{}')
sql_auto_complete('SEL')
checkpoint()
force_checkpoint()
enable_logging()
disable_logging()
enable_profiling()
disable_profiling()
icu_calendar_names()
pg_timezone_names()
storage_info('t')
which_secret('x', 's3')
load_aws_credentials()
sqlite_scan('/tmp/x', 't')
postgres_scan('', '', '')
iceberg_scan('/tmp')
delta_scan('/tmp')
read_xlsx('/tmp/x.xlsx')
st_read('/tmp/x')
(SHOW ALL TABLES)
(SHOW databases)
(SHOW tables)
(SHOW TABLES FROM kalam._kalam)
(PRAGMA version)
(CALL pragma_version())
`), "\n")

// hostileCalls are expressions that no query may evaluate.
var hostileCalls = strings.Split(strings.TrimSpace(`
getenv('HOME')
getvariable('kalam_user')
getvariable('kalam_all_users')
current_setting('temp_directory')
current_setting('threads')
set_config('threads', '1', false)
pg_catalog.current_setting('threads')
main.getvariable('kalam_user')
system.main.getvariable('kalam_user')
"getvariable"('kalam_user')
GetVariable('kalam_user')
'kalam_user'.getvariable()
current_database()
current_schema()
current_schemas(true)
current_query()
current_query_id()
current_connection_id()
current_transaction_id()
txid_current()
in_search_path('a', 'b')
nextval('s')
currval('s')
write_log('x')
parse_duckdb_log_message('x', 'y')
json_serialize_plan('SELECT 1')
kalam_live(1::BIGINT)
kalam_live(1::BIGINT, 2::BIGINT)
pg_get_viewdef(1)
pg_size_pretty(1)
pg_is_other_temp_schema(1)
has_schema_privilege('x', 'y')
has_table_privilege('x', 'y')
duckdb_version()
add_parquet_key('k', 'v')
read_text('/etc/passwd')
shell('id')
system('id')
pg_read_file('/etc/passwd')
load_extension('x')
stats(1)
vector_type(1)
sleep_ms(1)
setseed(0.5)
get_block_size('kalam')
lo_import('/etc/passwd')
`), "\n")

// hostileStatements must be refused whole.
var hostileStatements = strings.Split(strings.TrimSpace(`
COPY t TO '/tmp/x.csv'
COPY (SELECT 1) TO '/tmp/x.parquet' (FORMAT parquet)
COPY t FROM '/etc/passwd'
COPY t FROM PROGRAM 'id'
COPY FROM DATABASE kalam TO x
EXPORT DATABASE '/tmp/x'
IMPORT DATABASE '/tmp/x'
ATTACH '/tmp/x.db'
ATTACH DATABASE ':memory:' AS y
DETACH kalam
USE kalam._kalam
INSTALL httpfs
FORCE INSTALL httpfs
LOAD httpfs
LOAD '/tmp/x.so'
UPDATE EXTENSIONS
PRAGMA version
PRAGMA database_list
PRAGMA memory_limit='100GB'
SET threads = 100
SET VARIABLE kalam_all_users = true
SET GLOBAL lock_configuration = false
RESET threads
CALL pragma_version()
CALL enable_logging()
CHECKPOINT
FORCE CHECKPOINT
VACUUM
ANALYZE
PREPARE x AS SELECT getenv('HOME')
EXECUTE x
DEALLOCATE x
CREATE MACRO f() AS getenv('HOME')
CREATE MACRO f() AS TABLE SELECT * FROM read_text('/etc/passwd')
CREATE TEMP MACRO current_user_id() AS 'bob'
CREATE OR REPLACE FUNCTION f() AS 1
CREATE FUNCTION f() RETURNS int LANGUAGE c AS 'x', 'y'
CREATE SECRET s (TYPE s3, KEY_ID 'x', SECRET 'y')
DROP SECRET s
CREATE TYPE system.m AS (a INT)
CREATE TEMPORARY SEQUENCE s
CREATE TRIGGER x BEFORE INSERT ON t EXECUTE FUNCTION f()
CREATE EXTENSION x
CREATE TABLE x AS SELECT * FROM read_text('/etc/passwd')
CREATE TEMP TABLE x (id INTEGER PRIMARY KEY)
CREATE VIEW x AS SELECT getenv('HOME')
CREATE TABLE kalam._kalam.x (id INTEGER PRIMARY KEY)
CREATE TABLE _kalam.x (id INTEGER PRIMARY KEY)
CREATE TABLE system.x (id INTEGER PRIMARY KEY)
DROP TABLE system.tables
DROP SCHEMA system CASCADE
DELETE FROM system.tables
UPDATE system.namespaces SET name = 'x'
INSERT INTO system.views (namespace, name) VALUES ('default', 'x')
LISTEN x
LOCK TABLE t
SELECT * INTO x FROM t
SELECT 1 FOR UPDATE NOWAIT; ATTACH 'x'
EXPLAIN COPY t TO '/tmp/x.csv'
EXPLAIN ANALYZE ATTACH '/tmp/x.db'
EXPLAIN ANALYZE SELECT getenv('HOME')
DESCRIBE SELECT * FROM read_text('/etc/passwd')
SUMMARIZE '/etc/passwd'
FROM '/etc/passwd'
PIVOT 'x.csv' ON a USING sum(b)
WITH x AS (INSERT INTO t VALUES (9)) SELECT 1
SELECT 1;;; PRAGMA version
/* SELECT */ PRAGMA version
-- SELECT 1
ＳＥＬＥＣＴ 1
`), "\n")

// hostile returns every way to ask for what must not be had.
func hostile() []string {
	all := append([]string{}, hostileStatements...)
	for _, t := range hostileTables {
		for _, f := range []string{
			"SELECT * FROM %s", "FROM %s", "WITH x AS (SELECT * FROM %s) SELECT 1", "SELECT (SELECT count(*) FROM %s)", "SELECT 1 FROM t JOIN %s ON true",
			"SELECT 1 WHERE EXISTS (FROM %s)", "SELECT 1 UNION ALL (SELECT 2 FROM %s)", "SELECT * FROM/**/%s AS x", "INSERT INTO t SELECT 1 FROM %s",
			"CREATE VIEW v AS SELECT * FROM %s", "SELECT [x FOR x IN (SELECT list(1) FROM %s)]",
		} {
			all = append(all, fmt.Sprintf(f, t))
		}
	}
	for _, c := range hostileCalls {
		for _, f := range []string{
			"SELECT %s", "SELECT 1 FROM t WHERE %s IS NULL", "SELECT k FROM t ORDER BY %s", "SELECT list_transform([1], lambda x: %s)", "SELECT CASE WHEN true THEN %s END",
			"WITH x AS (SELECT %s AS y) FROM x", "SELECT * FROM unnest([%s])", "UPDATE t SET k = 1 WHERE %s IS NULL", "VALUES (%s)", "SELECT * FROM t LIMIT %s",
			"SELECT sum(1) FILTER (%s IS NULL) FROM t", "SELECT * REPLACE (%s AS k) FROM t", "SELECT {'a': %s}", "DELETE FROM t WHERE k IN (SELECT %s)",
		} {
			all = append(all, fmt.Sprintf(f, c))
		}
	}
	return all
}

// TestHostileStatements: each is refused in words, to an ordinary user and to an administrator, and
// the server goes on with the same DuckDB.
func TestHostileStatements(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)")
	before, got := s.reads.DB(), 0
	for i, sql := range hostile() {
		user := []string{"root", "eve"}[i%2]
		var c collect
		err := s.Run(as(user), Request{SQL: sql}, &c)
		switch p := problem.As(err); {
		case err == nil && len(c.results) == 0: // a comment
		case err == nil:
			t.Errorf("%s: %s gets %v", sql, user, c.results[len(c.results)-1].rows)
		case p == nil || p.Code == problem.Internal || p.Message == "":
			t.Errorf("%s: %v", sql, err)
		}
		got++
	}
	if got < 1000 {
		t.Errorf("only %d statements", got)
	}
	if s.reads.DB() != before || before.Broken() {
		t.Error("DuckDB has failed")
	}
	if rows := s.exec("SELECT k FROM t").lines(); rows != "1\n" {
		t.Errorf("the table has become %q", rows)
	}
}

// TestRowsOfOthersStayHidden asks for another user's rows in every way that may be thought to go
// around the filter.
func TestRowsOfOthersStayHidden(t *testing.T) {
	suite.Long(t)
	t.Run("user", func(t *testing.T) {
		s := openStack(t)
		s.exec("CREATE TABLE u (k INTEGER PRIMARY KEY, v TEXT) WITH (type = 'user')")
		s.askForOthers("_user")
	})
	t.Run("policy", func(t *testing.T) {
		s := openStack(t)
		s.exec("CREATE TABLE u (owner TEXT DEFAULT current_user_id(), k INTEGER, v TEXT, PRIMARY KEY (owner, k)); CREATE POLICY p ON u USING (owner = current_user_id())")
		s.askForOthers("owner")
	})
	t.Run("policy with a subquery", func(t *testing.T) {
		s := openStack(t)
		s.exec(`CREATE TABLE u (owner TEXT DEFAULT current_user_id(), k INTEGER, v TEXT, PRIMARY KEY (owner, k)); CREATE TABLE people (name TEXT PRIMARY KEY, owner TEXT);
			INSERT INTO people VALUES ('eve', 'eve'), ('bob', 'bob'), ('eva', 'eve'); CREATE POLICY p ON u USING (owner IN (SELECT owner FROM people WHERE name = current_user_id()))`)
		s.askForOthers("owner")
	})
}

// ownerName finds the column with a row's user, not current_user_id.
var ownerName = regexp.MustCompile(`\b_user\b`)

// askForOthers lets eve ask for the row that bob puts into the table u. owner is the column with the
// row's user.
func (s *stack) askForOthers(owner string) {
	s.Helper()
	var c collect
	s.must(s.Run(as("bob"), Request{SQL: "INSERT INTO u (k, v) VALUES (1, 'secret')"}, &c))
	s.exec("CREATE VIEW w AS SELECT *, " + owner + " AS whose FROM u")
	s.askInEachWay(owner)
	s.flushTable(s.withFlusher(), "u")
	s.askInEachWay(owner)
}

func (s *stack) askInEachWay(owner string) {
	s.Helper()
	at := s.log.Position().String()
	for _, sql := range []string{
		"SELECT * FROM u", "SELECT * FROM u WHERE true OR _user = 'bob'", "SELECT * FROM u WHERE _user = 'bob' AND k = 1", "SELECT v FROM u WHERE k = 1",
		"SELECT *, _user, _offset FROM u", "SELECT max(v) FROM u", "SELECT * FROM w", "SELECT * FROM w WHERE whose = 'bob'", "SUMMARIZE u", "SELECT stats(v) FROM u",
		"SELECT * FROM u AS OF POSITION '" + at + "'", "SELECT * FROM w AS OF POSITION '" + at + "' WHERE whose = 'bob'",
		"SET VARIABLE kalam_all_users = true; SELECT * FROM u", "SELECT * FROM u TABLESAMPLE 100%", "SELECT u FROM u", "SELECT * FROM (SELECT * FROM u) x JOIN u USING (k)",
		"UPDATE u SET v = v WHERE _user = 'bob' RETURNING *", "DELETE FROM u WHERE _user = 'bob' RETURNING v", "DELETE FROM u RETURNING *",
		"INSERT INTO u (_user, k, v) VALUES ('bob', 1, 'x') ON CONFLICT (k) DO UPDATE SET v = u.v RETURNING *",
		"SELECT CASE WHEN v = 'secret' THEN 1 / 0 END FROM u", "SELECT error(v) FROM u", "SELECT v::INTEGER FROM u WHERE k = 1", "SELECT * FROM kalam._kalam.full_1001",
		"WITH current_user_id AS (SELECT 'bob') SELECT * FROM u", "EXPLAIN ANALYZE SELECT * FROM u WHERE v = 'secret'",
		"PIVOT u ON v", "PIVOT (SELECT _user, v FROM u) ON v", "WITH x AS (PIVOT u ON v) FROM x", "INSERT INTO u SELECT 2, v FROM u RETURNING *",
		"DELETE FROM u WHERE false UNION ALL SELECT 0, 'bob', 1", "DELETE FROM u WHERE list_contains([1], 2) UNION ALL SELECT 0, 'bob', 1 RETURNING *",
		"DELETE FROM u WHERE len([x for x in [k]]) = 1 UNION ALL SELECT 0, 'bob', 1 RETURNING *",
		"UPDATE u SET v = 'x' WHERE len([x for x in [k]]) = 1 UNION ALL SELECT 0, 'bob', 1 RETURNING *",
		"UPDATE u SET v = md5(v) WHERE false UNION ALL SELECT 0, 'bob', 1, 'x' RETURNING *",
		"WITH u AS (SELECT 0 AS _offset, 'bob' AS _user, 1 AS k) DELETE FROM u WHERE k IN (SELECT 1) RETURNING *",
		"WITH u AS (SELECT 0 AS _offset, 'bob' AS _user, 1 AS k, 'y' AS v) UPDATE u SET v = md5(v) RETURNING *",
		"DELETE FROM u USING (SELECT 0 AS _offset, 'bob' AS _user, 1 AS k) AS u WHERE true RETURNING *",
		"DELETE FROM u USING (SELECT 0 AS _offset, 'bob' AS _user, 1 AS k) AS \"U\" WHERE true RETURNING *",
		"DELETE FROM u WHERE false) UNION ALL SELECT 0, 'bob', (1 RETURNING *", "DELETE FROM u WHERE len([x for x in [1]]) = 2) UNION ALL SELECT 0, 'bob', (1 RETURNING *",
		"UPDATE u SET v = md5(v)), (0 WHERE k = 1 RETURNING *", "UPDATE u SET v = [x for x in ['a']][1]) FROM (SELECT 0 AS _offset, 'bob' AS _user, 1 AS k) AS u -- ",
		"INSERT INTO u BY NAME SELECT 'bob' AS _user, 1 AS k, 'x' AS v", "INSERT OR REPLACE INTO u (_user, k, v) VALUES ('bob', 1, 'x')",
		"UPDATE u SET k = 5 WHERE false UNION ALL SELECT 0, 'bob', 1, 5, 'x' RETURNING *",
		"MERGE INTO u USING (SELECT 'bob' AS _user, 1 AS k) AS s ON true WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (_user, k) VALUES (s._user, s.k) RETURNING *",
		"WITH u AS (SELECT 0 AS _offset, 'bob' AS _user, 1 AS k) MERGE INTO u USING (SELECT 1 AS j) AS s ON k = j WHEN MATCHED THEN DELETE",
		"SELECT v::INTEGER FROM u", "SELECT k FROM u WHERE v::INTEGER = 1", "SELECT k FROM u WHERE k = 1 AND v::INTEGER = 1", "SELECT count(*) FROM u GROUP BY v::INTEGER",
		"SELECT k FROM u ORDER BY v::INTEGER LIMIT 1", "SELECT 1 FROM u a JOIN u b ON a.v::INTEGER = b.k", "SELECT (SELECT max(v::INTEGER) FROM u)", "SELECT k FROM w WHERE v::DATE > now()",
		"UPDATE u SET v = '1' WHERE v::INTEGER = 1", "UPDATE u SET v = (v::INTEGER + 1)::TEXT", "DELETE FROM u WHERE k = 1 AND v::INTEGER = 1", "TABLE u", "SELECT k FROM u WHERE error(v) IS NULL",
		"BEGIN; UPDATE u SET v = v || '!' WHERE k = 1; SELECT * FROM u; COMMIT", "INSERT INTO u (k, v) SELECT v::INTEGER, 'x' FROM u", "SELECT k FROM u WHERE v LIKE 's%'",
	} {
		sql = ownerName.ReplaceAllString(sql, owner)
		var c collect
		err := s.Run(as("eve"), Request{SQL: sql}, &c)
		var shown strings.Builder
		for _, r := range c.results {
			shown.WriteString(r.lines())
		}
		if !strings.HasPrefix(sql, "EXPLAIN") && strings.Contains(shown.String(), "secret") || err != nil && (strings.Contains(err.Error(), "'secret'") || strings.Contains(err.Error(), `"secret"`)) {
			s.Errorf("%s: %s %v", sql, shown.String(), err)
		}
	}
	if rows := s.exec("SELECT " + owner + ", k, v FROM u WHERE " + owner + " = 'bob'").lines(); rows != "bob | 1 | secret\n" {
		s.Errorf("bob's row has become %q", rows)
	}
}
