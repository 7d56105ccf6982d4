package query

import (
	"strconv"
	"strings"
	"testing"
)

func TestReadersFollowAWiderType(t *testing.T) {
	t.Parallel()
	eachFollowMode(t, func(f *followTwins) {
		f.alter("ALTER TABLE @.orders ALTER n TYPE BIGINT", true)
		f.compare()
		f.alter("ALTER TABLE @.orders ALTER id TYPE BIGINT, ALTER customer TYPE BIGINT", false)
	}, "small", "large", "groups")
}

func TestReadersFollowAConversion(t *testing.T) {
	t.Parallel()
	eachFollowMode(t, func(f *followTwins) {
		f.alter("ALTER TABLE @.orders ALTER n TYPE SMALLINT USING n::SMALLINT", false)
		f.compare()
		f.alter("ALTER TABLE @.orders ALTER customer TYPE SMALLINT USING customer::SMALLINT", false)
		f.compare()
		f.alter("ALTER TABLE @.orders ALTER id TYPE SMALLINT USING id::SMALLINT", false)
	}, "small", "large")
}

func TestQueueGetsTheWritesAroundATypeChange(t *testing.T) {
	t.Parallel()
	for _, spillRows := range []int{1000, 1} {
		s := openStack(t)
		s.spillAt(spillRows)
		s.exec(`CREATE TABLE prices (id INT PRIMARY KEY, euros INT); CREATE TABLE names (id INT PRIMARY KEY, name TEXT);
			INSERT INTO names SELECT i, 'n' || i FROM range(9) r(i); INSERT INTO prices VALUES (1, 1), (2, 2);
			CREATE QUEUE q AS SELECT id, name, euros, euros + 1 AS more FROM prices JOIN names USING (id); DELETE FROM q WHERE id = 1`)
		s.exec(`BEGIN; INSERT INTO prices VALUES (3, 3); ALTER TABLE prices ALTER euros TYPE BIGINT USING euros * 100;
			INSERT INTO prices VALUES (4, 5000000000); ALTER TABLE names ALTER id TYPE BIGINT; COMMIT`)
		s.expectRows("SELECT id, name, euros, more FROM q ORDER BY id", "2 | n2 | 200 | 3\n3 | n3 | 300 | 301\n4 | n4 | 5000000000 | 5000000001\n")
		s.exec("BEGIN; ALTER TABLE prices ALTER euros TYPE DECIMAL(30,2); ROLLBACK; INSERT INTO prices VALUES (5, 5)")
		s.expectRows("SELECT euros FROM q WHERE id = 5", "5\n")
		s.verifyAll()
	}
}

func TestStreamsAndSchedulesFollowATypeChange(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups).withSystemClock()
		s.exec(`CREATE TABLE other (id INT) WITH (type = 'stream'); CREATE TABLE t (id INT, at TIMESTAMPTZ DEFAULT now()) WITH (type = 'stream');
			CREATE MATERIALIZED VIEW v WITH (budget = 8) AS SELECT id FROM other UNION ALL SELECT id FROM t;
			CREATE QUEUE later WITH (budget = 60) AS SELECT id FROM t WHERE at + INTERVAL '5 milliseconds' <= now();
			CREATE QUEUE onward AS SELECT id FROM v; CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n, max(id) AS top FROM v`)
		rows := s.whileWriting(func() { s.exec("ALTER TABLE t ALTER id TYPE BIGINT; INSERT INTO t (id) VALUES (5000000000)") })
		want := strings.ReplaceAll("@ | @ | 5000000000\n", "@", s.exec("SELECT count(*)::TEXT FROM t").rows[0][0])
		for _, reader := range []string{"v", "later", "onward"} {
			s.awaitRows("SELECT count(*), count(DISTINCT id), max(id) FROM "+reader, want)
		}
		s.expectRows("SELECT n - 1, top FROM total", strconv.Itoa(rows)+" | 5000000000\n")
		s.verifyAll()
	}
}

func TestViewIsReplacedIfItsKeyIsStoredDifferently(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE USER ann; CREATE TABLE t (id INT PRIMARY KEY, zip INT); INSERT INTO t VALUES (1, 10), (2, 10);
		CREATE MATERIALIZED VIEW m AS SELECT zip, count(*) AS n FROM t GROUP BY zip; GRANT SELECT ON m TO ann;
		CREATE VIEW plain AS SELECT zip, n FROM m; CREATE MATERIALIZED VIEW top AS SELECT zip FROM plain WHERE n = 1;
		CREATE MATERIALIZED VIEW slow WITH (refresh = '1 hour') AS SELECT zip FROM t WHERE id = 1;
		ALTER TABLE t ALTER zip TYPE TEXT USING 'z' || zip; INSERT INTO t VALUES (3, 'zz')`)
	s.expectRows("SELECT * FROM plain ORDER BY zip", "z10 | 2\nzz | 1\n")
	s.expectRows("SELECT top.zip, slow.zip FROM top, slow", "zz | z10\n")
	s.expectRows("EXECUTE AS USER ann (SELECT n FROM m WHERE zip = 'zz')", "1\n")
	s.verifyAll()
}

func TestChangesThatReadersCannotFollow(t *testing.T) {
	t.Parallel()
	const untraceable = "without losing or repeating rows"
	for name, c := range map[string]struct{ before, change, want string }{
		"volatile": {"CREATE QUEUE q AS SELECT id FROM t WHERE n IS NOT NULL", "n TYPE TEXT USING uuid_v7()::TEXT", untraceable},
		"job":      {"CREATE QUEUE q AS SELECT n FROM t; INSERT INTO t VALUES (9, 99999); DELETE FROM t WHERE id = 9", "n TYPE SMALLINT USING n", untraceable},
		"order":    {"CREATE QUEUE q WITH (ordered_by = 'n') AS SELECT n FROM t", "n TYPE INT USING n * 2", untraceable},
		"view":     {"CREATE MATERIALIZED VIEW m AS SELECT n FROM t GROUP BY n; CREATE QUEUE q AS SELECT n FROM m", "n TYPE TEXT USING n", untraceable},
		"final": {
			`CREATE TABLE e (id INT, at TIMESTAMPTZ) WITH (type = 'stream');
			CREATE MATERIALIZED VIEW m WITH (lateness = '1 minute') AS SELECT date_trunc('hour', at) AS hour, sum(n) AS n FROM e JOIN t USING (id) GROUP BY 1;
			INSERT INTO e VALUES (1, '2001-01-01'); INSERT INTO e VALUES (1, '2001-01-01 10:00')`,
			"n TYPE BIGINT", "rows that have expired or are final",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openStack(t)
			s.exec("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1);" + c.before)
			s.expectRefusal("ALTER TABLE t ALTER "+c.change, c.want)
			s.expectRows("SELECT typeof(n), n FROM t", "INTEGER | 1\n")
		})
	}
}
