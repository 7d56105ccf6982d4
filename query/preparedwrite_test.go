package query

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func texts(values ...string) (params []datum.Value) {
	for _, v := range values {
		if params = append(params, datum.TextOf(v)); v == "NULL" {
			params[len(params)-1] = datum.Value{}
		}
	}
	return params
}

func TestSecondWriteCompilesNothing(t *testing.T) {
	s := openStack(t)
	c := s.connectAs("root")
	c.exec(`CREATE TABLE t (id int PRIMARY KEY, v bigint CHECK (v < 1000), s varchar(20), price numeric(8, 2), doc jsonb, at timestamptz);
		CREATE TABLE u (a int, b int, v int, PRIMARY KEY (a, b)); INSERT INTO u VALUES (1, 1, 0), (1, 2, 0), (2, 1, 0), (2, 2, 0), (2, 3, 0)`)
	work := func() [4]int64 {
		return [4]int64{
			s.writes.Compilations.Load(), s.translations.Hits.Load() + s.translations.Misses.Load(),
			s.reads.Plans.Counts.Misses.Load(), s.sessions.Counts.Misses.Load(),
		}
	}
	for _, step := range []struct{ sql, first, second, want string }{
		{"INSERT INTO t (id, v, s, price, at) VALUES ($1, $2::int * 2, upper($3), $4, now()) RETURNING id, v, s, price", "1 1 a 1.25", "2 4 b 7.75", "2 | 8 | B | 7.75"},
		{"UPDATE t SET v = v + $2, s = $3, at = now() WHERE id = $1 RETURNING v - $2, s", "1 5 c", "2 7 d", "8 | d"},
		{"UPDATE t SET price = price + $2, doc = $3 WHERE id = $1 AND (v > $4 OR s IS NULL) RETURNING price, doc", "1 1.25 [1] 0", "2 2.75 [2] 1", "10.50 | [2]"},
		{"INSERT INTO t (id, v) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET v = t.v + excluded.v + $3 WHERE t.v < $4 RETURNING v", "1 1 1 99", "2 2 3 50", "20"},
		{"UPDATE u SET v = v + 1 WHERE a = $1 AND b >= $2 RETURNING b", "1 2", "2 3", "3"},
		{"UPDATE t SET v = (SELECT count(*) FROM u WHERE a = t.id), s = $2 WHERE id = $1 RETURNING v, s", "1 e", "2 f", "3 | f"},
		{"UPDATE t SET v = u.v FROM u WHERE u.a = t.id AND u.b = $2 AND t.id = $1 RETURNING t.v", "1 1", "2 3", "1"},
		{"INSERT INTO u SELECT id, $2, v FROM t WHERE id = $1 RETURNING *", "1 8", "2 9", "2 | 9 | 1"},
		{"SELECT b FROM u WHERE a = $1 ORDER BY b DESC LIMIT $2 FOR UPDATE", "1 1", "2 1", "9"},
		{"UPDATE u SET v = 5 WHERE a = $1 AND b = (SELECT b FROM u WHERE a = $1 ORDER BY b LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING a, b", "1", "2", "2 | 1"},
		{"MERGE INTO t USING (VALUES ($1::int, $2::int)) n (id, v) ON t.id = n.id WHEN MATCHED THEN UPDATE SET v = n.v WHEN NOT MATCHED THEN INSERT (id, v) VALUES (n.id, n.v)", "1 4", "3 6", ""},
		{"MERGE INTO t USING (VALUES ($1::int)) n (id) ON t.id = n.id WHEN MATCHED THEN UPDATE SET id = t.id + $2", "3 1", "4 1", ""},
		{"UPDATE t SET id = $2, s = upper($3), v = v + 1 WHERE id = $1 RETURNING id, s, v", "5 6 ga", "6 7 gb", "7 | GB | 8"},
		{"UPDATE t SET id = $1, v = $2 WHERE id = $1 RETURNING id, v", "1 30", "2 40", "2 | 40"},
		{"UPDATE t SET v = v + 1 WHERE s LIKE $1 RETURNING id", "e%", "G_", "7"},
		{"UPDATE t SET v = v + 1 WHERE s ILIKE $1 RETURNING id", "%E", "%b", "7"},
		{"UPDATE t SET v = v + 1 WHERE id = $1 OR id = $2 RETURNING id", "1 9", "8 2", "2"},
		{"UPDATE t SET v = v + 1 WHERE s = $1 OR v > $2 RETURNING id", "e 99", "x 40", "2"},
		{"UPDATE t SET v = v + 1 WHERE lower(s) = $1 AND v <> $2 RETURNING id", "e 0", "gb 1", "7"},
		{"UPDATE t SET v = v + 1 WHERE id = ANY ($1) RETURNING id", "{1,3}", "{4,5,7}", "7"},
		{"UPDATE t SET v = v + 1 WHERE id BETWEEN $1 AND $2 RETURNING id", "1 1", "3 7", "7"},
		{"DELETE FROM u WHERE a = $1 AND b IN ($2, $3) RETURNING a, b", "1 1 7", "2 7 2", "2 | 2"},
	} {
		run := c.prepare(step.sql)
		_, err := run(texts(strings.Fields(step.first)...)...)
		s.must(err)
		s.sessions.Clear() // a name that is resolved then counts as a miss
		before := work()
		if got, err := run(texts(strings.Fields(step.second)...)...); got != step.want || err != nil || work() != before {
			t.Errorf("%s: got %q, %v, want %q; the work went from %v to %v", step.sql, got, err, step.want, before, work())
		}
	}
}

// TestKeptProgramsServeAllValues runs each statement with values that its first programs do not fit.
func TestKeptProgramsServeAllValues(t *testing.T) {
	s := openStack(t)
	c := s.connectAs("root")
	c.exec(`CREATE TYPE mood AS ENUM ('sad', 'fine', 'happy');
		CREATE TABLE t (id int PRIMARY KEY, n smallint NOT NULL, s varchar(3), code char(3), m mood, price numeric(6, 2), token uuid);
		INSERT INTO t VALUES (1, 1, 'ab', 'x', 'sad', 1.5), (2, 2, 'cd', 'y', 'happy', 2.25), (3, 3, NULL, 'z', 'fine', 3); CREATE INDEX ON t (s)`)
	type execution struct {
		params []string
		want   string
		code   problem.Code
	}
	for sql, executions := range map[string][]execution{
		"UPDATE t SET s = $2 WHERE id = $1 RETURNING s": {
			{[]string{"3", "a"}, "a", ""},
			{[]string{"3", "long"}, "", problem.OutOfRange},
			{[]string{"3", "1.5"}, "1.5", ""},
			{[]string{"NULL", "b"}, "", ""},
			{[]string{"4", "b"}, "", ""},
			{[]string{"3", "NULL"}, "NULL", ""},
		},
		"UPDATE t SET n = n * $2 / $2 WHERE id = $1 RETURNING n": {
			{[]string{"2", "3"}, "2", ""}, {[]string{"2", "30000"}, "", problem.OutOfRange}, {[]string{"1", "30000"}, "1", ""},
		},
		"UPDATE t SET n = n WHERE m > $1 RETURNING id": {
			{[]string{"happy"}, "", ""}, {[]string{"fine"}, "2", ""}, {[]string{"sad"}, "2\n3", ""},
		},
		"UPDATE t SET n = n WHERE code = $1 RETURNING id": {{[]string{"x"}, "1", ""}, {[]string{"y  "}, "2", ""}},
		"UPDATE t SET n = n WHERE id > $1 AND id <= $2 RETURNING id": {
			{[]string{"1", "2"}, "2", ""}, {[]string{"0", "1"}, "1", ""}, {[]string{"3", "9"}, "", ""}, {[]string{"NULL", "9"}, "", ""},
		},
		"UPDATE t SET n = n WHERE id = $1 AND price = $2 RETURNING id": {
			{[]string{"2", "2.25"}, "2", ""}, {[]string{"2", "2.251"}, "", ""}, {[]string{"1", "1.50"}, "1", ""}, {[]string{"1", "2.25"}, "", ""},
		},
		"UPDATE t SET n = n WHERE s LIKE $1 RETURNING id": {
			{[]string{"a%"}, "1", ""}, {[]string{"%d"}, "2", ""}, {[]string{`\c_`}, "2", ""}, {[]string{`a\%`}, "", ""}, {[]string{"NULL"}, "", ""},
		},
		"UPDATE t SET n = n WHERE s LIKE $1 OR id = $2 RETURNING id": {{[]string{"a%", "3"}, "1\n3", ""}, {[]string{"c%", "NULL"}, "2", ""}, {[]string{"x", "1"}, "1", ""}},
		"UPDATE t SET n = n WHERE id = ANY ($1) RETURNING id": {
			{[]string{"{1,1,NULL}"}, "1", ""}, {[]string{"{}"}, "", ""}, {[]string{"NULL"}, "", ""}, {[]string{"{NULL}"}, "", ""}, {[]string{"{2,9}"}, "2", ""},
		},
		"UPDATE t SET n = n WHERE code = ANY ($1) RETURNING id":      {{[]string{"{x}"}, "1", ""}, {[]string{`{"y  "}`}, "2", ""}},
		"UPDATE t SET n = n WHERE m = ANY ($1) RETURNING id":         {{[]string{"{sad}"}, "1", ""}, {[]string{"{happy}"}, "2", ""}},
		"UPDATE t SET n = n WHERE id BETWEEN $1 AND $2 RETURNING id": {{[]string{"2", "2"}, "2", ""}, {[]string{"3", "1"}, "", ""}, {[]string{"NULL", "1"}, "", ""}},
		"UPDATE t SET id = $2, s = $3 WHERE id = $1 RETURNING id, s": {
			{[]string{"3", "3", "a"}, "3 | a", ""},
			{[]string{"3", "4", "b"}, "4 | b", ""},
			{[]string{"4", "1", "c"}, "", problem.DuplicateKey},
			{[]string{"4", "3", "long"}, "", problem.OutOfRange},
			{[]string{"4", "3", "NULL"}, "3 | NULL", ""},
		},
	} {
		run := c.prepare(sql)
		for _, x := range executions {
			if got, err := run(texts(x.params...)...); got != x.want || (err != nil || x.code != "") && !problem.Is(err, x.code) {
				t.Errorf("%s with %q: got %q, %v, want %q, %q", sql, x.params, got, err, x.want, x.code)
			}
		}
	}
	c.exec("CREATE TABLE seen (token uuid PRIMARY KEY)")
	for _, sql := range []string{"UPDATE t SET token = gen_random_uuid()", "UPDATE t SET token = uuid_v7(), id = id + 10"} {
		draw := c.prepare(sql)
		for range 2 {
			_, err := draw()
			s.must(err)
			c.exec("INSERT INTO seen SELECT token FROM t") // fails if a value recurs
		}
	}
}

func TestPreparedWritesFollowChanges(t *testing.T) {
	s := openStack(t)
	root, ann := s.connectAs("root"), s.connectAs("ann")
	root.exec("CREATE USER ann; CREATE SCHEMA a; GRANT USAGE ON SCHEMA a TO ann; SET search_path = a")
	ann.exec("SET search_path = a")
	root.exec(`CREATE TABLE t (gap int, id int PRIMARY KEY, v int); CREATE TABLE u (id int PRIMARY KEY, v int);
		INSERT INTO u VALUES (1, 7); GRANT ALL ON t, u TO ann`)
	writes := []func(...datum.Value) (string, error){
		ann.prepare("INSERT INTO t (id, v) VALUES ($1, $1 + 1) ON CONFLICT (id) DO UPDATE SET v = excluded.v RETURNING v"),
		ann.prepare("UPDATE t SET v = v / 4 + $1 WHERE id = $1 RETURNING v"),
		ann.prepare("UPDATE t SET v = (SELECT v FROM u WHERE u.id = t.id) WHERE id = $1 RETURNING v"),
		ann.prepare("SELECT count(*) FROM (SELECT v FROM t WHERE id = $1 FOR UPDATE) locked"),
		ann.prepare("DELETE FROM t WHERE id = $1 RETURNING *"),
	}
	for _, step := range []struct{ sql, want string }{
		{"SELECT", "2, 1, 7, 1, NULL | 1 | 7"},
		{"ALTER TABLE t DROP gap", "2, 1, 7, 1, 1 | 7"},
		{"ALTER TABLE t ALTER v TYPE numeric(4, 1)", "2.0, 1.5, 7.0, 1, 1 | 7.0"},
		{"REVOKE SELECT ON u FROM ann", "2.0, 1.5, forbidden, 1, 1 | 1.5"},
		{"GRANT SELECT ON u TO ann; REVOKE UPDATE ON t FROM ann; GRANT UPDATE (id) ON t TO ann", "forbidden, forbidden, forbidden, 0, "},
		{"REVOKE UPDATE (id) ON t FROM ann", "forbidden, forbidden, forbidden, forbidden, "},
		{"GRANT UPDATE ON t TO ann; CREATE POLICY p ON u USING (false); ALTER TABLE u ENABLE ROW LEVEL SECURITY", "2.0, 1.5, NULL, 1, 1 | NULL"},
		{"CREATE POLICY p ON t USING (v > 1.7); ALTER TABLE t ENABLE ROW LEVEL SECURITY", "2.0, forbidden, forbidden, 1, 1 | 2.0"},
		{"DROP TABLE t; CREATE TABLE t (v int, id int PRIMARY KEY); GRANT ALL ON t TO ann", "2, 1, NULL, 1, NULL | 1"},
	} {
		root.exec(step.sql)
		for range 2 {
			var results []string
			for _, run := range writes {
				got, err := run(integerParam(1))
				if err != nil {
					got = string(problem.As(err).Code)
				}
				results = append(results, got)
			}
			if got := strings.Join(results, ", "); got != step.want {
				t.Errorf("after %s: got %q, want %q", step.sql, got, step.want)
			}
		}
	}
}
