package query

import (
	"maps"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// remembered is what a table held at a moment.
type remembered struct {
	position log.Position
	time     int64 // microseconds: after the last change of the rows, before the next
	rows     model
}

// TestThePastIsExact compares AS OF with remembered states, while the table is flushed, half
// flushed, and its log gone.
func TestThePastIsExact(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.Clock = clock.System{}
	f := s.withFlusher()
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, n INTEGER) WITH (partitions = 3)")
	r, m := seed.Rand(t), model{}
	var past []remembered
	trimmed := 0 // states whose position the log no longer reaches for sure
	remember := func() {
		now := clock.Micros(clock.System{})
		for clock.Micros(clock.System{}) == now { // the next change gets a later time
		}
		past = append(past, remembered{position: s.log.Position(), time: now, rows: maps.Clone(m)})
	}
	compare := func(i int) {
		t.Helper()
		want := past[i]
		at := datum.IntOf(datum.TimestampTZ, want.time)
		if got := s.exec("SELECT k, n FROM t AS OF TIMESTAMP $1 ORDER BY k", at).lines(); got != want.rows.lines() {
			t.Fatalf("state %d at %s:\n%s\nwant\n%s", i, at, got, want.rows.lines())
		}
		got, err := s.run("SELECT k, n FROM t AS OF POSITION '" + want.position.String() + "' ORDER BY k")
		if problem.Is(err, problem.Trimmed) && i < trimmed {
			return
		}
		s.must(err)
		if got[0].lines() != want.rows.lines() {
			t.Fatalf("state %d at %s:\n%s\nwant\n%s", i, want.position, got[0].lines(), want.rows.lines())
		}
	}
	for i := range 300 {
		m.step(s, r)
		if r.IntN(10) == 0 {
			remember()
		}
		switch {
		case i%70 == 69:
			s.flushTable(f, "t")
		case i == 180: // of what is flushed, nothing is left in the log
			s.retain("t")
			trimmed = len(past)
		}
		if len(past) > 0 && i%15 == 0 {
			compare(r.IntN(len(past)))
		}
	}
	for i := range past {
		compare(i)
	}
	if _, err := s.run("SELECT * FROM t AS OF POSITION '" + past[0].position.String() + "'"); !problem.Is(err, problem.Trimmed) {
		t.Errorf("a position that the log does not reach: %v", err)
	}
}

// TestPastOfAnEvent reads at the token of a live event: in the middle of a write.
func TestPastOfAnEvent(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY) WITH (partitions = 2)")
	s.exec("INSERT INTO t SELECT range FROM range(100, 110)")
	whole := s.exec("INSERT INTO t SELECT range FROM range(10)").summary.Position
	s.exec("DELETE FROM t")
	for seen, want := range map[string]string{".1": "11\n", ".4": "14\n", ".9": "19\n", "": "20\n"} {
		if got := s.exec("SELECT count(*) FROM t AT (VERSION => '" + whole.String() + seen + "')").lines(); got != want {
			t.Errorf("after %q of the entry: %s, want %s", seen, got, want)
		}
	}
}

func TestPastOfStreamsAndUsers(t *testing.T) {
	s := openStack(t)
	f := s.withFlusher()
	s.exec("CREATE TABLE e (n INTEGER) WITH (type = 'stream', partitions = 2); CREATE TABLE u (k INTEGER PRIMARY KEY, v TEXT) WITH (type = 'user')")
	s.exec("INSERT INTO e SELECT range FROM range(10)")
	var c collect
	s.must(s.Run(as("ann"), Request{SQL: "INSERT INTO u VALUES (1, 'of ann')"}, &c))
	s.must(s.Run(as("bob"), Request{SQL: "INSERT INTO u VALUES (1, 'of bob'), (2, 'too')"}, &c))
	at := s.log.Position().String()
	s.exec("INSERT INTO e SELECT range FROM range(10)")
	s.exec("DELETE FROM u")
	for _, flushed := range []bool{false, true} {
		if flushed {
			s.flushTable(f, "e")
			s.flushTable(f, "u")
		}
		if got := s.exec("SELECT count(*), sum(n) FROM e AS OF POSITION '" + at + "'").lines(); got != "10 | 45\n" {
			t.Errorf("stream: %s", got)
		}
		for user, want := range map[string]string{"ann": "of ann\n", "bob": "of bob\ntoo\n", "eve": "", "root": "of ann\nof bob\ntoo\n"} {
			var c collect
			s.must(s.Run(as(user), Request{SQL: "SELECT v FROM u AS OF POSITION '" + at + "' ORDER BY v"}, &c))
			if got := c.results[0].lines(); got != want {
				t.Errorf("%s sees %q, want %q", user, got, want)
			}
		}
	}
}

func TestPastStatements(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT); CREATE TABLE o (k INTEGER PRIMARY KEY)")
	s.exec("INSERT INTO t VALUES (1, 'a'), (2, 'b')")
	at := s.log.Position().String()
	s.exec("CREATE VIEW big AS SELECT k, v FROM t WHERE k > 1; UPDATE t SET v = 'c'; INSERT INTO o VALUES (1), (2)")
	for sql, want := range map[string]string{
		"SELECT v FROM t AS OF POSITION '@' WHERE k = 1":                                                       "a\n",
		"SELECT x.v FROM t AS OF POSITION '@' AS x WHERE x.k = 1":                                              "a\n",
		"SELECT x.v FROM t AS x AS OF POSITION ('@' || '') WHERE x.k = 1":                                      "a\n",
		"SELECT x.v FROM t x AT (VERSION => '@') WHERE x.k = 1":                                                "a\n",
		"SELECT old.v, new.v FROM t AS OF POSITION '@' old JOIN t new USING (k) ORDER BY k":                    "a | c\nb | c\n",
		"SELECT old.v, o.k FROM t AS OF POSITION '@' old JOIN o USING (k) ORDER BY k":                          "a | 1\nb | 2\n",
		"SELECT v FROM big AS OF POSITION '@'":                                                                 "b\n",
		"SELECT v, _op FROM t AS OF POSITION '@' ORDER BY k":                                                   "a | insert\nb | insert\n",
		"SELECT * FROM t AS OF POSITION '@' EXCEPT SELECT * FROM t ORDER BY k":                                 "1 | a\n2 | b\n",
		"SELECT count(*) FROM t AS OF POSITION '0'":                                                            "0\n",
		"SELECT timestamp FROM (SELECT 1 AS timestamp) AS of":                                                  "1\n",
		"INSERT INTO o SELECT k + 10 FROM t AS OF POSITION '@'; SELECT max(k) FROM o WHERE k > 10 AND k < 100": "12\n",
	} {
		if got := s.exec(strings.ReplaceAll(sql, "@", at)).lines(); got != want {
			t.Errorf("%s: %q, want %q", sql, got, want)
		}
	}
	for sql, want := range map[string]problem.Code{
		"SELECT * FROM t AS OF POSITION 'x'":                          problem.PositionInvalid,
		"SELECT * FROM t AS OF POSITION '1:999999999'":                problem.PositionInvalid,
		"SELECT * FROM t AS OF POSITION 5":                            problem.SyntaxError,
		"SELECT * FROM t AS OF POSITION (5)":                          problem.TypeMismatch,
		"SELECT * FROM t AS OF TIMESTAMP now()":                       problem.SyntaxError,
		"SELECT * FROM t AS OF TIMESTAMP (now() + INTERVAL '1 hour')": problem.InvalidValue,
		"SELECT * FROM t AS OF TIMESTAMP 'soon'":                      problem.InvalidValue,
		"SELECT * FROM t WHERE k = 1 AS OF POSITION '0'":              problem.SyntaxError,
		"WITH x AS (SELECT 1) SELECT * FROM x AS OF POSITION '0'":     problem.SyntaxError,
		"SELECT * FROM system.jobs AS OF POSITION '0'":                problem.Unsupported,
		"SELECT * FROM t AS OF POSITION (SELECT 1)":                   problem.Unsupported,
		"INSERT INTO t AS OF POSITION '0' SELECT 7, 'x'":              problem.SyntaxError,
		"INSERT INTO t AS OF POSITION '0' VALUES (7, 'x')":            problem.SyntaxError,
		"DELETE FROM t AT (VERSION => '0')":                           problem.SyntaxError,
		"UPDATE t AS OF POSITION '0' SET v = 1":                       problem.SyntaxError,
	} {
		if _, err := s.run(sql); !problem.Is(err, want) {
			t.Errorf("%s: %v, want %s", sql, err, want)
		}
	}
}
