package query

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
)

func TestSnapshotIsShared(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	exporter, ctx := s.OpenSession(), as("ann")
	var out collect
	s.must(exporter.Run(ctx, Request{SQL: beginRepeatable}, new(collect)))
	s.must(exporter.Run(ctx, Request{SQL: "SELECT pg_export_snapshot()", Postgres: true}, &out))
	set := "SET TRANSACTION SNAPSHOT '" + strings.TrimSpace(out.results[0].lines()) + "'"
	s.exec(touchItem(20) + addItem(25))
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	run := s.dialog("ann")
	want(run(beginRepeatable+set), "")
	want(s.dialog("bob")(beginRepeatable+set), string(problem.InvalidSetting))
	want(s.dialog("ann")(beginSerializable+set), string(problem.Unsupported))
	exporter.Close(ctx)
	want(s.dialog("ann")(beginRepeatable+set), string(problem.InvalidSetting))
	want(run(touchItem(10)+"SELECT count(*), sum(v) FROM t"), "5 | 1\n")
	want(run(touchItem(20)), notSerializable)
}

func TestSnapshotOfAQueue(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	s.exec("CREATE QUEUE q AS SELECT id FROM t")
	const query = "SELECT count(*), sum(id), sum(_attempts) FROM q"
	run, want := s.dialog("root"), s.exec(query).lines()
	run(beginRepeatable + "SELECT 1")
	s.exec(addItem(25) + "TAKE 2 FROM q; DELETE FROM q WHERE id = 50")
	if got := run(query) + run(inDuckDB+query); got != want+want {
		t.Errorf("got %q, want %q twice", got, want)
	}
}

func TestSnapshotShowsAReinsertedKeyOnce(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	run := s.dialog("root")
	for _, s.writes.SpillRows = range []int{0, 3} {
		s.exec(resetItems)
		run(beginRepeatable + "SELECT 1")
		s.exec("DELETE FROM t WHERE id > 10")
		got := run("INSERT INTO t SELECT range, range + 1, range, 0, 1 FROM range(20, 60, 10)")
		const query = "SELECT count(*), sum(v) FROM t WHERE "
		got += run(query+"id > 0") + run(query+"ix > 0") + run(query+"uq > 0") + run(inDuckDB+query+"true") + run(query+"ix = 20 OR id = 10")
		got += run(inDuckDB+query+"ix IN (10, 20)") + run("COMMIT")
		if got != strings.Repeat("5 | 4\n", 4)+"1 | 0\n1 | 0\n" {
			t.Errorf("on disk above %d rows: %q", s.writes.SpillRows, got)
		}
	}
	s.verifyAll()
}

func TestReinsertedRowsCanChange(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	run := s.dialog("root")
	const (
		insert = "INSERT INTO t SELECT range, range, range, 0, 1 FROM range(20, 60, 10)"
		query  = "SELECT sum(id), sum(v) FROM t WHERE ix > 0"
	)
	for _, s.writes.SpillRows = range []int{0, 3} {
		s.exec(resetItems)
		run(beginRepeatable + "SELECT 1")
		s.exec("DELETE FROM t WHERE id > 10")
		run("SAVEPOINT s; " + insert + "; ROLLBACK TO s")
		if got := run(touchItem(20)); got != notSerializable {
			t.Errorf("on disk above %d rows, after a rollback: %q", s.writes.SpillRows, got)
		}
		got := run("ROLLBACK TO s; "+insert) + run(insert+" ON CONFLICT (uq) DO UPDATE SET v = 2")
		got += run(touchItem(20)) + run("DELETE FROM t WHERE id = 30") + run("UPDATE t SET id = 41 WHERE id = 40")
		got += run(query) + run(inDuckDB+query) + run("COMMIT") + run(query)
		if got != strings.Repeat("121 | 7\n", 3) {
			t.Errorf("on disk above %d rows: %q", s.writes.SpillRows, got)
		}
	}
	s.verifyAll()
}

func TestSerializableOutlastsANewColumn(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	run := s.dialog("root")
	for id, want := range map[int]string{20: notSerializable, 30: ""} {
		run(beginSerializable + "SELECT v FROM t WHERE ix < 25; INSERT INTO marks VALUES (1)")
		s.exec(fmt.Sprintf("ALTER TABLE t ADD c%d INT; %s", id, touchItem(id)))
		if got := run("COMMIT"); got != want {
			t.Errorf("a write of %d: %q", id, got)
		}
	}
}
