package query

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/lock"
)

// migrator is the session of a user.
type migrator struct {
	stack   *stack
	session *Session
	user    string
}

func (s *stack) migrator(user string) *migrator {
	m := &migrator{s, s.OpenSession(), user}
	s.Cleanup(func() { m.session.Close(context.Background()) })
	return m
}

// answer returns the rows of the last statement, separated by semicolons, or the error. The prefix
// "pg: " selects PostgreSQL's dialect.
func (m *migrator) answer(sql string) string {
	sql, postgres := strings.CutPrefix(sql, "pg: ")
	var c collect
	if err := m.session.Run(as(m.user), Request{SQL: sql, Postgres: postgres, Timeout: time.Minute}, &c); err != nil {
		return printError(err)
	}
	return strings.ReplaceAll(strings.TrimSpace(c.results[len(c.results)-1].lines()), "\n", "; ")
}

// script runs one request for each line. The expected rows, or the beginning of the error, follow
// " => ". A line that begins with "!" must fail, and runs under a savepoint.
func (m *migrator) script(lines string) {
	m.stack.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		sql, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		sql, undone := strings.CutPrefix(sql, "!")
		if undone {
			m.script("SAVEPOINT failing")
		}
		if got := m.answer(sql); got != want && !strings.HasPrefix(got, want+":") {
			m.stack.Errorf("%s\n got %s\nwant %s", sql, got, want)
		}
		if undone {
			m.script("ROLLBACK TO failing")
		}
	}
}

// blocked starts a script, and returns when that waits for a lock. wait waits for its end.
func (m *migrator) blocked(lines string) (wait func()) {
	m.stack.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.script(lines)
	}()
	for {
		waits, err := m.stack.state.Locks().Waits(m.stack.Context())
		if m.stack.must(err); len(waits) > 0 {
			return func() { <-done }
		}
		select {
		case <-done:
			m.stack.Fatalf("did not wait: %s", lines)
		case <-time.After(time.Millisecond):
		}
	}
}

const (
	migrationSetup = `
		CREATE TABLE t (id INT PRIMARY KEY, n INT, old TEXT); CREATE INDEX t_old ON t (old); INSERT INTO t VALUES (1, 10, 'a'), (2, NULL, 'b')
		CREATE TABLE gone (id INT PRIMARY KEY); INSERT INTO gone VALUES (1)`
	beforeMigration = `
		SELECT * FROM t ORDER BY id => 1 | 10 | a; 2 | NULL | b
		SELECT sum(t.n) FROM t, gone => 10
		SELECT * FROM app.u WHERE id = 1 => unknown_namespace
		SELECT string_agg(column_name, ',' ORDER BY ordinal_position) FROM information_schema.columns WHERE table_name = 't' => id,n,old
		SHOW TABLES => default | gone | shared; default | t | shared`
	migration = `
		BEGIN; INSERT INTO t VALUES (3, 30, 'c'); INSERT INTO gone VALUES (2)
		CREATE SCHEMA app; CREATE TABLE app.u (id INT PRIMARY KEY, name TEXT)
		SELECT count(*) FROM app.u, t => 0
		SELECT * FROM app.u WHERE id = 1
		INSERT INTO app.u SELECT id, old FROM t; CREATE INDEX u_name ON app.u (name)
		UPDATE app.u SET name = upper(name) WHERE id > 1
		ALTER TABLE t ADD COLUMN flag BOOL NOT NULL DEFAULT true, ALTER n TYPE BIGINT
		!ALTER TABLE t ALTER n SET NOT NULL => not_null_violation
		UPDATE t SET n = 20, flag = false WHERE n IS NULL RETURNING * => 2 | 20 | b | false
		!ALTER TABLE t ADD CHECK (n < 30) => check_violation
		ALTER TABLE t ALTER n SET NOT NULL, ADD CHECK (n > 0); CREATE INDEX t_n ON t (n)
		!INSERT INTO t VALUES (4, -1) => check_violation
		DROP INDEX t_old; ALTER TABLE t DROP old; ALTER TABLE t RENAME flag TO ok
		SAVEPOINT s; DROP TABLE t; CREATE TABLE t (x TEXT PRIMARY KEY); INSERT INTO t VALUES ('x'); ROLLBACK TO s
		CREATE TABLE scratch (n INT) WITH (type = 'stream'); INSERT INTO scratch VALUES (7), (8)
		CREATE TABLE next (PRIMARY KEY (n)) AS SELECT n FROM scratch; DROP TABLE scratch
		DROP TABLE gone; ALTER TABLE next RENAME TO gone
		CREATE VIEW v AS SELECT name, ok FROM t JOIN app.u USING (id)
		!CREATE MATERIALIZED VIEW mv AS SELECT id FROM t; SELECT * FROM mv => unsupported
		SELECT n FROM t WHERE id = 1 FOR UPDATE => 10`
	afterMigration = `
		SELECT * FROM t ORDER BY id => 1 | 10 | true; 2 | 20 | false; 3 | 30 | true
		SELECT sum(t.n) FROM t, gone => 120
		SELECT * FROM app.u WHERE id = 1 => 1 | a
		SELECT id FROM app.u WHERE name = 'B' => 2
		SELECT id FROM t WHERE n = 10 => 1
		SELECT * FROM v ORDER BY name => B | false; C | true; a | true
		SELECT string_agg(column_name, ',' ORDER BY ordinal_position) FROM information_schema.columns WHERE table_name = 't' => id,n,ok
		SHOW TABLES => app | u | shared; default | gone | shared; default | t | shared; default | v | view`
)

func TestMigration(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	a, other := s.migrator("root"), s.migrator("root")
	a.script(migrationSetup + beforeMigration)
	before := s.log.Position().Part(1).Index
	a.script(migration + afterMigration)
	other.script(beforeMigration)
	a.script("ROLLBACK" + beforeMigration + migration + afterMigration)
	if now := s.log.Position().Part(1).Index; now != before {
		t.Errorf("%d entries were written before COMMIT", now-before)
	}
	shown := map[string]string{}
	for _, sql := range []string{"DESCRIBE t", "SHOW CREATE TABLE t", "SHOW CREATE VIEW v", "SHOW INDEXES FROM app.u", "SHOW SCHEMA HISTORY FOR t"} {
		shown[sql] = a.answer(sql)
	}
	a.script("COMMIT")
	for sql, want := range shown {
		if got := other.answer(sql); got != want || strings.Contains(got, "syntax_error") {
			t.Errorf("%s: %s after COMMIT, but %s before", sql, got, want)
		}
	}
	other.script("INSERT INTO app.u VALUES (1, 'again') => duplicate_key" + afterMigration)
	s.must(errors.Join(s.Close(), s.log.Close()))
	s.openLog(1)
	s.openEngine()
	s.migrator("root").script(afterMigration)
}

func TestMigrationInOneRequest(t *testing.T) {
	s := openStack(t)
	const create = "BEGIN; CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1);"
	if _, err := s.run(create + "INSERT INTO t VALUES (1); COMMIT"); !problem.Is(err, problem.DuplicateKey) {
		t.Fatal(err)
	}
	before := s.log.Position().Part(1).Index
	s.exec(create + "CREATE INDEX ix ON t (id); ALTER TABLE t ADD CHECK (id > 0); COMMIT")
	if n := s.log.Position().Part(1).Index - before; n != 1 {
		t.Errorf("%d log entries", n)
	}
	s.migrator("root").script("TABLE t => 1")
}

func TestMigrationWithKeys(t *testing.T) {
	const after = `
		SELECT id FROM author WHERE name = 'ann' => 1
		SELECT title FROM book WHERE author_id = 1 => a
		SELECT count(*) FROM book JOIN author ON author.id = author_id => 1
		!INSERT INTO author VALUES (9, 'ann') => duplicate_key
		!INSERT INTO book VALUES (9, 'a', 1) => duplicate_key
		!SET CONSTRAINTS ALL IMMEDIATE; INSERT INTO book VALUES (9, 'z', 9) => foreign_key_violation`
	openStack(t).migrator("root").script(`
		CREATE TABLE author (id INT PRIMARY KEY, name TEXT); INSERT INTO author VALUES (1, 'ann'), (2, 'ann')
		BEGIN; CREATE TABLE book (id INT PRIMARY KEY, author_id INT REFERENCES author DEFERRABLE INITIALLY DEFERRED); INSERT INTO book VALUES (1, 9)
		COMMIT => foreign_key_violation
		ROLLBACK; BEGIN; CREATE TABLE book (id INT PRIMARY KEY, title TEXT UNIQUE, author_id INT); INSERT INTO book VALUES (1, 'a', 1), (2, 'b', 3)
		!ALTER TABLE author ADD UNIQUE (name) => duplicate_key
		!ALTER TABLE book ADD FOREIGN KEY (author_id) REFERENCES author => foreign_key_violation
		UPDATE author SET name = 'bob' WHERE id = 2; INSERT INTO author VALUES (3, 'cy')
		ALTER TABLE author ADD UNIQUE (name), ALTER name SET NOT NULL
		ALTER TABLE book ADD CONSTRAINT fk FOREIGN KEY (author_id) REFERENCES author ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED
		CREATE UNIQUE INDEX interim ON book (author_id); DROP INDEX interim
		CREATE TABLE scratch (id INT PRIMARY KEY, a INT UNIQUE REFERENCES author); INSERT INTO scratch VALUES (1, 1); DROP TABLE scratch
		INSERT INTO book VALUES (3, 'c', 4); INSERT INTO author VALUES (4, 'di'); SET CONSTRAINTS fk IMMEDIATE
		INSERT INTO author VALUES (5, 'bob') ON CONFLICT (name) DO UPDATE SET name = 'bo' RETURNING id => 2
		DELETE FROM author WHERE id > 2
		SAVEPOINT s; DROP TABLE author CASCADE; ROLLBACK TO s` + after + "\nCOMMIT; BEGIN" + after)
}

func TestMigrationWithSequences(t *testing.T) {
	const create = `
		BEGIN; CREATE SEQUENCE s START 5; ALTER SEQUENCE s INCREMENT 2; SELECT nextval('s') => 5
		CREATE TABLE t (id INT GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, n INT DEFAULT nextval('s'), twice INT GENERATED ALWAYS AS (n * 2) STORED)
		INSERT INTO t DEFAULT VALUES RETURNING * => 1 | 7 | 14
		COMMENT ON TABLE t IS 'new'; CREATE SEQUENCE interim; DROP SEQUENCE interim
		CREATE TABLE keyless (id SERIAL, n INT); INSERT INTO keyless (n) SELECT n FROM t; TABLE keyless => 1 | 7`
	openStack(t).migrator("root").script(create + "\nROLLBACK" + create + "\nCOMMIT; INSERT INTO t DEFAULT VALUES RETURNING * => 2 | 9 | 18")
}

func TestMigrationWithTypes(t *testing.T) {
	const alter = `
		BEGIN; ALTER TYPE mood ADD VALUE 'fine' BEFORE 'glad'; INSERT INTO t VALUES (2, 'fine')
		CREATE TYPE size AS ENUM ('s', 'l'); ALTER TABLE t ADD s size DEFAULT 'l'
		SELECT m, s, count(*) FROM t GROUP BY m, s ORDER BY m => fine | l | 1; glad | l | 1`
	openStack(t).migrator("root").script(`
		CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TABLE t (id INT PRIMARY KEY, m mood); INSERT INTO t VALUES (1, 'glad')` +
		alter + "\nROLLBACK" + alter + "\nCOMMIT; SELECT min(m) FROM t => fine")
}

func TestMigrationLocks(t *testing.T) {
	s := openStack(t)
	a, b, c := s.migrator("root"), s.migrator("root"), s.migrator("root")
	a.script("CREATE TABLE t (id INT PRIMARY KEY, n INT); BEGIN; INSERT INTO t VALUES (1, NULL)")
	wait := b.blocked("ALTER TABLE t ALTER n SET NOT NULL => not_null_violation")
	c.script("CREATE TABLE unrelated (id INT PRIMARY KEY)")
	a.script("COMMIT")
	wait()

	a.script("BEGIN; ALTER TABLE t ADD CHECK (n > 0)")
	wait = b.blocked("INSERT INTO t VALUES (2, 0) => check_violation")
	c.script("CREATE ROLE r; GRANT SELECT ON t TO r; REVOKE SELECT ON t FROM r; INSERT INTO unrelated VALUES (1)")
	a.script("SELECT sum(id) FROM t => 1\nCOMMIT")
	wait()

	for _, begin := range []string{"", "BEGIN;"} {
		a.script("BEGIN; CREATE TABLE x (id INT PRIMARY KEY); INSERT INTO x VALUES (1)")
		wait = b.blocked(begin + "CREATE TABLE IF NOT EXISTS x (other INT PRIMARY KEY); SELECT id FROM x => 1\nDROP TABLE x; COMMIT")
		a.script("COMMIT")
		wait()
	}

	a.script("BEGIN; ALTER TABLE unrelated RENAME TO former; CREATE TABLE unrelated (id INT PRIMARY KEY)")
	wait = b.blocked("BEGIN; INSERT INTO unrelated VALUES (2); COMMIT; TABLE unrelated => 2")
	a.script("COMMIT")
	wait()

	a.script("BEGIN; DROP TABLE t")
	c.script("GRANT SELECT ON t TO r")
	a.script("COMMIT => serialization_failure\nTABLE t => 1 | NULL")
}

func TestMigrationWithOutdatedValidation(t *testing.T) {
	s := openStack(t)
	a := s.migrator("root")
	a.script("CREATE TABLE t (id INT PRIMARY KEY); BEGIN; ALTER TABLE t ADD CHECK (id > 0)")
	s.must(s.Run(lock.Exempt(as("root")), Request{SQL: "INSERT INTO t VALUES (0)"}, new(collect)))
	a.script("COMMIT => serialization_failure\nINSERT INTO t VALUES (-1)")
}

// Apply has compiled the expressions of the refused batch for a table ID that is then used again.
func TestMigrationRefusedAtApply(t *testing.T) {
	s := openStack(t)
	a := s.migrator("root")
	const update = "INSERT INTO u VALUES (1, 2, 3); UPDATE u SET a = b + 10 WHERE id = 1;"
	a.script("CREATE TABLE t (id INT PRIMARY KEY); BEGIN; CREATE TABLE u (id INT PRIMARY KEY, a INT, b INT);" + update + "INSERT INTO t VALUES (1)")
	s.must(s.Run(lock.Exempt(as("root")), Request{SQL: "INSERT INTO t VALUES (1)"}, new(collect)))
	a.script("COMMIT => serialization_failure\nCREATE TABLE u (id INT PRIMARY KEY, b INT, a INT);" + update + "TABLE u => 1 | 2 | 12")
}

func TestMigrationPrivileges(t *testing.T) {
	s := openStack(t)
	root, ann, bob := s.migrator("root"), s.migrator("ann"), s.migrator("bob")
	root.script(`CREATE USER ann; CREATE USER bob; CREATE SCHEMA app; GRANT CREATE ON SCHEMA app TO ann
		CREATE TABLE app.secret (id INT PRIMARY KEY); GRANT SELECT ON app.secret TO ann`)
	ann.script(`CREATE TABLE app.t (id INT PRIMARY KEY); BEGIN; INSERT INTO app.t VALUES (1)
		ALTER TABLE app.t ADD owner TEXT; INSERT INTO app.t VALUES (2, 'bob')
		CREATE TABLE app.members (name TEXT PRIMARY KEY); INSERT INTO app.members VALUES ('bob')
		CREATE POLICY p ON app.t USING (owner IN (SELECT name FROM app.members)); GRANT SELECT ON app.t TO bob
		SELECT count(*) FROM information_schema.tables WHERE table_name = 'members' => 1
		!ALTER TABLE app.secret ADD x INT => forbidden
		TABLE app.secret`)
	bob.script("TABLE app.t => forbidden")
	root.script("REVOKE SELECT ON app.secret FROM ann")
	ann.script("!TABLE app.secret => forbidden\nCOMMIT")
	bob.script("TABLE app.t => 2 | bob")
	root.script("GRANT SELECT ON app.members TO bob; GRANT CREATE ON SCHEMA app TO bob")
	bob.script("BEGIN; CREATE VIEW app.v AS SELECT id FROM app.t; TABLE app.v => 2")
}

func TestPlacement(t *testing.T) {
	s := openGroups(t, 3)
	s.definitions.PlaceBySchema = true
	s.migrator("root").script(`
		CREATE TABLE a (id INT PRIMARY KEY); CREATE SCHEMA far; CREATE TABLE far.a (id INT PRIMARY KEY)
		CREATE TABLE b (id INT PRIMARY KEY); CREATE TABLE far.b (PRIMARY KEY (id)) AS SELECT 0 AS id
		BEGIN; INSERT INTO far.a VALUES (1); INSERT INTO far.b VALUES (1)
		!INSERT INTO a VALUES (1) => not_atomic
		CREATE SCHEMA beside; CREATE TABLE beside.a (id INT PRIMARY KEY); INSERT INTO beside.a VALUES (1)
		COMMIT; BEGIN; CREATE SCHEMA near; CREATE TABLE near.a (id INT PRIMARY KEY)
		INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO near.a VALUES (1)
		ALTER TABLE far.a ADD n INT DEFAULT 5; CREATE TABLE far.c (id INT PRIMARY KEY); CREATE INDEX c_id ON far.c (id)
		SELECT sum(n) FROM far.a => 5
		!INSERT INTO far.c VALUES (1) => not_atomic
		!ALTER TABLE far.a ADD CHECK (id > 0) => not_atomic
		COMMIT; INSERT INTO far.c VALUES (2)
		CREATE TABLE child (id INT PRIMARY KEY REFERENCES far.c); INSERT INTO child VALUES (2)
		SELECT * FROM far.a x, far.c, near.a => 1 | 5 | 2 | 1`)
}

func TestDumpWithKeysBetweenSchemas(t *testing.T) {
	original, loaded := openStack(t).migrator("root"), openGroups(t, 3)
	loaded.definitions.PlaceBySchema = true
	original.script(`
		CREATE SCHEMA x; CREATE SCHEMA y; CREATE SCHEMA z; CREATE TABLE x.a (id SERIAL PRIMARY KEY)
		CREATE TABLE y.p (id INT PRIMARY KEY); CREATE TABLE z.p (id INT PRIMARY KEY); CREATE TABLE c (id INT REFERENCES z.p)
		CREATE TABLE x.c (y INT REFERENCES y.p, z INT REFERENCES z.p)`)
	var dump collect
	loaded.must(original.session.Run(as("root"), Request{SQL: "SHOW CREATE ALL"}, &dump))
	for _, statement := range dump.results[0].rows {
		loaded.must(loaded.Run(as("root"), Request{SQL: statement[0]}, new(collect)))
	}
	loaded.migrator("root").script("INSERT INTO x.c VALUES (1, 1) => foreign_key_violation")
}

func TestMigrationDropsStagingTopic(t *testing.T) {
	s := openGroups(t, 3)
	m := s.migrator("root")
	m.script("CREATE TABLE t (id INT PRIMARY KEY)")
	table, err := s.state.Catalog().Table("default", "t")
	s.must(err)
	s.must(s.CreateTopic(as("root"), table.StagingTopic()))
	for _, end := range []string{"ROLLBACK", "COMMIT"} {
		m.script("BEGIN; DROP TABLE t; " + end)
		if kept := s.state.Catalog().Topics().StagingOf(table) != nil; kept != (end == "ROLLBACK") {
			t.Errorf("after %s, the staging topic exists: %t", end, kept)
		}
	}
}

// PostgreSQL's results depend on the order of the rows here, so test/differential cannot check them.
func TestCascadesShiftCompositeKeys(t *testing.T) {
	const follows, shifted = "REFERENCES p ON UPDATE CASCADE", "; SELECT count(*) FROM c WHERE x = x0 + 1 AND y = y0"
	m := openStack(t).migrator("root")
	for _, c := range []struct{ parent, child, outcome string }{
		{"", "", shifted + " => 16"},
		{follows, "", " => unsupported"},
		{"", follows, " => unsupported"},
		{follows, follows, " => unsupported"},
	} {
		m.script(`CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p FROM range(4)
			CREATE TABLE a (x INT ` + follows + `, y INT ` + c.parent + `, PRIMARY KEY (x, y))
			CREATE TABLE c (x0 INT, y0 INT, x INT ` + c.child + `, y INT, PRIMARY KEY (x, y), FOREIGN KEY (x, y) REFERENCES a ON UPDATE CASCADE)
			INSERT INTO a SELECT p.id, q.id FROM p, p q; INSERT INTO c SELECT x, y, x, y FROM a
			UPDATE p SET id = id + 1` + c.outcome + `
			DROP TABLE c; DROP TABLE a; DROP TABLE p`)
	}
}
