package query

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// violated runs SQL that must violate a constraint, and returns the error.
func (s *stack) violated(user, sql, name string) *problem.Error {
	s.Helper()
	err := s.Run(as(user), Request{SQL: sql}, new(collect))
	if p := problem.As(err); p == nil || p.Constraint != name {
		s.Fatalf("%s: got %v, want a violation of %s", sql, err, name)
	}
	return problem.As(err)
}

func (s *stack) wantLines(sql, want string) {
	s.Helper()
	if got := s.exec(sql).lines(); got != want {
		s.Errorf("%s: got %q, want %q", sql, got, want)
	}
}

func TestKeysAreAddedOnline(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		s.exec(`CREATE SCHEMA a; CREATE TABLE a.t (id INT PRIMARY KEY, v INT, up INT); INSERT INTO a.t SELECT i, i, i % 100 FROM range(5000) r(i);
			INSERT INTO a.t VALUES (5000, 4999, -1)`)
		const add = "ALTER TABLE a.t ADD COLUMN n INT, ADD UNIQUE (v), ADD CHECK (id >= 0), ADD FOREIGN KEY (up) REFERENCES a.t (v) ON DELETE CASCADE"
		s.violated("", add, "t_v_key")
		s.exec("UPDATE a.t SET v = 5000 WHERE id = 5000")
		s.violated("", add, "t_up_fkey")
		s.wantLines("SHOW INDEXES FROM a.t", "")
		s.exec("DELETE FROM a.t WHERE id = 5000")
		done := make(chan error, 1)
		go func() { _, err := s.run(add); done <- err }()
		for i := 0; len(done) == 0; i++ {
			s.exec("UPDATE a.t SET v = v + 10000 WHERE id = $1", integerParam(100+i*37%4900))
		}
		s.must(<-done)
		s.violated("", "INSERT INTO a.t VALUES (6000, 7)", "t_v_key")
		s.violated("", "INSERT INTO a.t VALUES (7)", "t_pkey")
		s.violated("", "INSERT INTO a.t VALUES (-1)", "t_id_check")
		s.wantLines("DELETE FROM a.t WHERE v = 7; SELECT count(*) FROM a.t", "4950\n")
		if plan := s.exec("EXPLAIN SELECT id FROM a.t WHERE v = 8").lines(); !strings.Contains(plan, "index t_v_key") {
			t.Errorf("the constraint is not used:\n%s", plan)
		}
		s.verifyAll()
	}
}

func TestKeysShowNoHiddenRows(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY, e TEXT UNIQUE, n INT); INSERT INTO p VALUES (1, 'open', 0), (777, 'taken', 0);
		CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE SET NULL, note TEXT, CHECK (coalesce(p::TEXT, note)::INT > 0));
		INSERT INTO c VALUES (777, 1, 'x777'); CREATE POLICY few ON p USING (id < 10); CREATE POLICY few ON c USING (id < 10)`)
	for sql, name := range map[string]string{"INSERT INTO p VALUES (2, 'taken')": "p_e_key", "DELETE FROM p WHERE id = 1": ""} {
		p := s.violated("ann", sql, name)
		if all := s.violated("", sql, name); p.Conflict != nil || strings.Contains(p.Message, "777") || !strings.HasPrefix(all.Message, p.Message+": ") {
			t.Errorf("%s: ann gets %+v, root %+v", sql, p, all)
		}
	}
	ann := s.dialog("ann")
	for _, c := range [][2]string{
		{"INSERT INTO p VALUES (2, 'taken') ON CONFLICT (e) DO UPDATE SET n = 1 RETURNING id", "forbidden"},
		{"INSERT INTO p VALUES (2, 'taken') ON CONFLICT (e) DO NOTHING RETURNING id", ""},
		{"INSERT INTO p VALUES (2, 'open'), (3, 'new') ON CONFLICT (e) DO UPDATE SET n = 1 RETURNING id", "1\n3\n"},
		{"BEGIN; INSERT INTO p VALUES (2, 'open') ON CONFLICT (e) DO UPDATE SET n = p.n + 1 RETURNING n", "2\n"},
		{"INSERT INTO c VALUES (1, 3, '1'); DELETE FROM p WHERE id = 3; COMMIT; SELECT id FROM c WHERE p IS NULL", "1\n"},
	} {
		if got := ann(c[0]); got != c[1] {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
	s.exec("CREATE USER ann; CREATE SCHEMA own; GRANT CREATE ON SCHEMA own TO ann")
	if got := ann("CREATE TABLE own.t (id INT PRIMARY KEY)") + ann("ALTER TABLE own.t ADD FOREIGN KEY (id) REFERENCES p"); got != "forbidden" {
		t.Errorf("a reference to another's table: %q", got)
	}
}

func TestKeysOfUserTables(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY, e TEXT UNIQUE) WITH (type = 'user');
		CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE SET NULL) WITH (type = 'user')`)
	const fill = "INSERT INTO p VALUES (1, 'x') ON CONFLICT (e) DO NOTHING; INSERT INTO c VALUES (1, 1)"
	failed := s.dialog("ann")(fill)
	s.violated("ann", "INSERT INTO p VALUES (2, 'x')", "p_e_key")
	s.violated("bob", "INSERT INTO c VALUES (1, 1)", "c_p_fkey")
	if failed += s.dialog("bob")(fill + "; DELETE FROM p"); failed != "" {
		t.Fatal(failed)
	}
	s.violated("", "CREATE TABLE r (id INT PRIMARY KEY REFERENCES c) WITH (type = 'user'); INSERT INTO r (_user, id) VALUES ('ann', 1); PURGE FROM c WHERE id = 1", "r_id_fkey")
	s.wantLines("SELECT _user, p IS NULL FROM c ORDER BY 1", "ann | false\nbob | true\n")
}

func TestScriptsWithKeys(t *testing.T) {
	t.Parallel()
	s, hook := openHooked(t)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2);
		CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE SET NULL, v INT UNIQUE) WITH (partitions = 1);
		CREATE MATERIALIZED VIEW orphans AS SELECT id FROM c WHERE p IS NULL`)
	s.violated("", "BEGIN; INSERT INTO c VALUES (1, 3); INSERT INTO p VALUES (3); COMMIT", "c_p_fkey")
	for _, c := range []struct{ script, overtaker, want string }{
		{"INSERT INTO c VALUES (1, 1, 1); DELETE FROM p WHERE id = 1; INSERT INTO c VALUES (2, 2, 2) RETURNING id", "SELECT 1", "2\n"},
		{"DELETE FROM p WHERE id = 2; SELECT v FROM c WHERE id = 2 AND p IS NULL", "UPDATE c SET v = 20 WHERE id = 2", "20\n"},
		{"INSERT INTO c VALUES (3, NULL, 3) ON CONFLICT (v) DO NOTHING; SELECT id FROM c WHERE v = 3", "INSERT INTO c VALUES (4, NULL, 3)", "4\n"},
	} {
		hook.before.Store(new(func() error { _, err := s.run(c.overtaker); return err }))
		results, err := s.run("BEGIN; " + c.script + "; COMMIT")
		if s.must(err); results[len(results)-2].lines() != c.want {
			t.Errorf("%s: got %q, want %q", c.script, results[len(results)-2].lines(), c.want)
		}
	}
	s.wantLines("SELECT id FROM orphans ORDER BY id", "1\n2\n4\n")
}

func TestKeysAreDumped(t *testing.T) {
	t.Parallel()
	s, restored := openStack(t), openStack(t)
	s.exec(`CREATE SCHEMA z; CREATE TABLE z.p (a INT, "B b" TEXT, CONSTRAINT pk PRIMARY KEY (a, "B b"), UNIQUE NULLS NOT DISTINCT (a) DEFERRABLE);
		CREATE TABLE c (id INT PRIMARY KEY, a INT, b TEXT); CREATE UNIQUE INDEX ON c (lower(b), (a + 1), id) WHERE a > 0 AND b <> '';
		ALTER TABLE z.p ADD FOREIGN KEY (a) REFERENCES c NOT VALID;
		ALTER TABLE c ADD FOREIGN KEY (b, a) REFERENCES z.p ("B b", a) MATCH FULL ON UPDATE CASCADE ON DELETE SET NULL (a) INITIALLY DEFERRED`)
	for _, r := range s.exec("SHOW CREATE ALL").rows {
		restored.exec(r[0])
	}
	const list = "SELECT name, definition FROM system.constraints WHERE namespace <> 'system' ORDER BY 1"
	restored.wantLines(list, s.exec(list).lines())
	restored.violated("", "INSERT INTO c VALUES (1, 1, NULL)", "c_b_a_fkey")
	restored.exec("DROP SCHEMA z CASCADE; INSERT INTO c VALUES (1, 1, NULL)")
}
