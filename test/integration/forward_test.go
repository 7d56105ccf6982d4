package integration

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

var (
	secondGroup = log.GroupSet(0).With(2)
	thirdGroup  = log.GroupSet(0).With(3)
)

// forwardingModes are the reasons for which the front forwards the statements of group 2.
var forwardingModes = []struct {
	name  string
	lacks log.GroupSet
	blind bool
}{{"follower", 0, false}, {"predicted", secondGroup, false}, {"by error", secondGroup, true}}

// forwardingScenarios have one message on each line. want is a part of what a local session receives.
var forwardingScenarios = []struct{ name, want, script string }{
	{"sequences and types", "[[2 2 3]]", `
		INSERT INTO g2.item (name, price, mood, at, tags) VALUES ('a', 1.5, 'glad', '2020-01-02 03:04Z', '{x,NULL}'), ('b', $1, NULL, NULL, '{}') RETURNING *
		SELECT currval('g2.item_id_seq'), lastval(), nextval('g2.item_id_seq')
		SELECT i, mood FROM g2.item i WHERE id = $1
		SELECT FROM g2.item`},
	{"errors", "Key (name)=(a) already exists.", `
		INSERT INTO g2.item (name) VALUES ('a'), ('a')
		INSERT INTO g2.item (price) VALUES (-1)
		INSERT INTO g2.item (nothing) VALUES (1)
		SELECT g2.bump(99)
		SELECT 1; INSERT INTO g2.t VALUES (7, 0); SELECT 1 / n FROM g2.t WHERE id = 7
		SELECT count(*) FROM g2.t`},
	{"triggers and roles", "[[1 clerk]]", `
		SET ROLE clerk
		INSERT INTO g2.fires VALUES ($1)
		INSERT INTO g2.item (name) VALUES ('a')
		SELECT * FROM g2.audit`},
	{"routines", "[[1] [2] [10] [12]]", `
		SELECT g2.bump($1)
		CALL g2.steps()
		DO $$BEGIN UPDATE g2.t SET n = 5 WHERE id = 2;PERFORM set_config('app.x', 'set', false);RAISE WARNING 'done';END$$
		SHOW app.x
		SELECT id FROM g2.t ORDER BY id`},
	{"savepoints", "[[1 1] [2 0]]", `
		BEGIN
		SET LOCAL app.x = 'first'
		SAVEPOINT a
		SET LOCAL app.x = 'second'
		UPDATE g2.t SET n = 9
		SAVEPOINT b
		INSERT INTO g2.t VALUES (1, 1)
		SELECT 1
		ROLLBACK TO b
		SELECT sum(n), current_setting('app.x') FROM g2.t
		ROLLBACK TO a
		SHOW app.x
		SELECT g2.bump(1)
		COMMIT AND CHAIN
		DELETE FROM g2.t
		FETCH nothing
		SELECT 1
		COMMIT
		SELECT * FROM g2.t ORDER BY id`},
	{"settings", "02.01.2020 12:04:00", `
		SET DateStyle = 'German'
		SET search_path = g2
		BEGIN
		SELECT set_config('app.began', now()::text, true) IS NULL, set_config('app.id', txid_current()::text, true) IS NULL
		INSERT INTO g2.item (at) VALUES ('2020-01-02 03:04Z')
		SELECT now()::text = current_setting('app.began'), txid_current()::text = current_setting('app.id'), pg_backend_pid() = PID
		SET TIME ZONE 'Asia/Tokyo'
		SELECT at FROM item
		COMMIT
		BEGIN
		DELETE FROM g2.item
		SET TIME ZONE 2
		ROLLBACK
		RESET ALL
		SHOW DateStyle`},
	{"deferred constraints", "child_parent_fkey", `
		BEGIN
		SET CONSTRAINTS ALL DEFERRED
		INSERT INTO g2.child VALUES (1, 77)
		COMMIT`},
	{"cursors and prepared statements", "[[2] [3]]", `
		PREPARE add(int) AS INSERT INTO g2.t VALUES (3, 0) RETURNING id
		BEGIN
		EXECUTE add(1)
		DECLARE c SCROLL CURSOR FOR SELECT id FROM g2.t ORDER BY id
		FETCH LAST FROM c
		SELECT g2.rows()
		FETCH 1 FROM "<unnamed portal 1>"
		FETCH ALL FROM "<unnamed portal 1>"
		SELECT name FROM pg_prepared_statements WHERE from_sql
		COMMIT`},
	{"copy", "COPY t, line 2, column n", `
		BEGIN
		LOCK g2.t IN ROW EXCLUSIVE MODE
		DELETE FROM g2.t WHERE id = 2
		COPY g2.t FROM STDIN (FORMAT csv)<<5,1|6,2|
		COMMIT
		COPY g2.t FROM STDIN (FORMAT csv)<<7,1|8,x|
		COPY g2.t FROM STDIN (FORMAT csv)<<7,1|5,1|
		COPY g2.item (name) FROM STDIN<<a|
		COPY g2.item TO STDOUT
		COPY (SELECT * FROM g2.t ORDER BY id) TO STDOUT`},
	{"advisory locks", "[[t t f]]", `
		BEGIN
		UPDATE g2.t SET n = 1
		SELECT pg_advisory_lock(1), pg_advisory_xact_lock(1), pg_advisory_xact_lock(2)
		COMMIT
		SELECT objid FROM pg_locks WHERE locktype = 'advisory'
		SELECT pg_try_advisory_lock(1), g2.bump(1)
		SELECT pg_advisory_unlock(1), pg_advisory_unlock(1), pg_advisory_unlock(2)`},
	{"notifications", "a early true\nb later true\na last true", `
		BEGIN
		LISTEN a
		NOTIFY a, 'early'
		UPDATE g2.t SET n = 1
		LISTEN b
		NOTIFY b, 'later'
		COMMIT
		SELECT pg_listening_channels()
		NOTIFY a, 'last'
		AWAIT last`},
	{"activity", "[[active]]", `
		BEGIN
		UPDATE g2.t SET n = 1
		SELECT state FROM pg_stat_activity WHERE pid = pg_backend_pid()
		SELECT pg_cancel_backend(pg_backend_pid())
		ROLLBACK`},
	{"other groups", "[[3 30]]", `
		BEGIN
		SELECT count(*) FROM g2.t
		SELECT * FROM g3.t
		UPDATE g2.t SET n = 1
		SELECT * FROM g3.t
		COMMIT`},
	{"definitions", "[[5]]", `
		CREATE VIEW g2.recent AS SELECT * FROM g2.t
		BEGIN
		INSERT INTO g2.t VALUES (5, 0)
		SHOW CREATE TABLE g2.t
		SELECT max(id) FROM g2.recent
		COMMIT
		DROP VIEW g2.recent`},
	{"long results", "[[30000 ", `
		BEGIN
		UPDATE g2.t SET n = 1
		DECLARE c CURSOR FOR SELECT i, repeat('x', 100) FROM g2.t, generate_series(1, 30000) i WHERE id = 1 ORDER BY i
		FETCH LAST FROM c
		COMMIT`},
}

func TestForwardedSessionsBehaveLikeLocalOnes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := startForwarding(t)
	transcript := func(n *groupedNode, script string, extended bool) string {
		var all strings.Builder
		c := r.connect(n)
		defer c.close()
		c.extended = extended
		for sql := range strings.SplitSeq(strings.TrimSpace(script), "\n\t\t") {
			fmt.Fprintf(&all, "> %s\n%s", sql, c.run(strings.ReplaceAll(sql, "|", "\n")))
		}
		return all.String()
	}
	for _, s := range forwardingScenarios {
		for _, extended := range []bool{false, true} {
			r.reset(0, false)
			want := transcript(r.leader, s.script, extended)
			if !strings.Contains(want, s.want) {
				t.Errorf("%s: a local session lacks %s:\n%s", s.name, s.want, want)
			}
			for _, m := range forwardingModes {
				r.reset(m.lacks, m.blind)
				before := r.forwarded()
				if got := transcript(r.front, s.script, extended); got != want {
					t.Errorf("%s, %s, extended %t: %s", s.name, m.name, extended, firstDifference(got, want))
				}
				if r.forwarded() == before {
					t.Errorf("%s, %s: nothing was forwarded", s.name, m.name)
				}
			}
		}
	}
}

func firstDifference(got, want string) string {
	a, b := strings.Split(got, "\n> "), strings.Split(want, "\n> ")
	for i := range a {
		if a[i] != b[i] {
			return fmt.Sprintf("got\n%s\nwant\n%s", a[i], b[i])
		}
	}
	return ""
}

// variableFields differ between two runs of a request.
var variableFields = regexp.MustCompile(`"(position|plan_cache|session|request_id)":"[^"]*"|"(elapsed|took|current_version)[a-z_]*":[\d.]+`)

func TestForwardedHTTPRequests(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r, run := startForwarding(t), 0
	transcript := func(n *groupedNode) string {
		run++
		var all strings.Builder
		post := func(path string, body any, header ...string) {
			text, err := json.Marshal(body)
			must(t, err)
			h, reply := n.ask("POST", path, string(text), header...)
			fmt.Fprintf(&all, "\n> %s %s %s", text, h.Get("Idempotency-Replayed"), reply)
		}
		type m = map[string]any
		for _, request := range []m{
			{"sql": "INSERT INTO g2.item (name) VALUES ($1) RETURNING id; SELECT * FROM g3.t; SELECT name FROM g2.item", "params": []any{"a"}},
			{"sql": "SELECT * FROM g3.t; BEGIN; UPDATE g2.t SET n = 4; INSERT INTO g2.t VALUES (1, 1); COMMIT"},
			{"sql": "SELECT 1; SELECT nothing FROM g2.t"},
			{"sql": "BEGIN; SELECT n FROM g2.t WHERE id = 1 FOR UPDATE; UPDATE g2.t SET n = 4; COMMIT; INSERT INTO g2.fires VALUES (1)"},
			{"sql": "SELECT n FROM g2.t WHERE id = $1", "describe": true},
			{"sql": "PREPARE p AS SELECT n FROM g2.t WHERE id = $1; EXECUTE p(1); DEALLOCATE p; EXECUTE p(1)"},
		} {
			post("/v1/sql", request)
		}
		for range 2 {
			post("/v1/sql", m{"sql": "INSERT INTO g2.fires VALUES (2) RETURNING id"}, "Idempotency-Key", fmt.Sprint("insert", run))
			post("/v1/sql", m{"function": "g2.bump", "args": m{"k": 2}}, "Idempotency-Key", fmt.Sprint("call", run))
		}
		session, _ := inSession(&n.served, "new", "BEGIN; DELETE FROM g2.t WHERE id = 1")
		for _, sql := range []string{"SELECT id FROM g2.t", "COMMIT", "SELECT * FROM g2.t"} {
			_, reply := inSession(&n.served, session, sql)
			fmt.Fprintf(&all, "\n> %s %s", sql, reply)
		}
		return variableFields.ReplaceAllString(all.String(), "")
	}
	r.reset(0, false)
	want := transcript(r.leader)
	r.leader.want(want, "[[2,5]]")
	for _, m := range forwardingModes {
		r.reset(m.lacks, m.blind)
		before := r.forwarded()
		if got := transcript(r.front); got != want || r.forwarded() == before {
			t.Errorf("%s, %d statements forwarded: %s", m.name, r.forwarded()-before, firstDifference(got, want))
		}
	}
}

func TestForwardedScheduledJob(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := startForwarding(t)
	r.reset(0, false)
	for _, n := range []int{1, 2, 3} { // only one of them runs the job
		r.lacks[n].Store(uint64(secondGroup))
	}
	scheduler := r.front.leaderOf(1)
	r.lacks[scheduler%3+1].Store(0)
	r.connect(r.front).must(`SELECT cron.schedule('1 second', 'UPDATE g2.t SET n = 7; INSERT INTO g2.audit VALUES (1, current_user)')`)
	r.front.await("SELECT sum(n) FROM g2.t", "14")
}

func TestStatementsOverGroupsOnDifferentNodes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := startForwarding(t)
	leader, third, want := (r.frontID+1)%3+1, r.frontID%3+1, r.front.want
	for _, blind := range []bool{false, true} {
		r.reset(secondGroup, blind)
		r.lacks[leader].Store(uint64(thirdGroup))
		c := r.connect(r.front)
		const join = "SELECT count(*) FROM g2.t a, g3.t b"
		want(c.run(join), "[[2]]")

		r.lacks[third].Store(uint64(secondGroup))
		want(c.run(join), "no node has Raft groups 2 and 3")
		want(c.run("BEGIN; SELECT n FROM g3.t; UPDATE g2.t SET n = 1; SELECT n + 1 FROM g3.t"), "[[31]]")
		want(c.run(join), "which does not have Raft group 3")
		want(c.run("ROLLBACK; BEGIN; UPDATE g3.t SET n = n; SELECT sum(n) FROM g2.t"), "[[0]]")
		want(c.run("SELECT g2.bump(1)"), "which does not have Raft group 2")
		want(c.run("ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT sum(n) FROM g2.t"), "[[0]]")
		want(c.run("SELECT n FROM g3.t"), "which does not have Raft group 3")
		c.close()
	}
}

func TestForwardedWorkSurvivesItsHost(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := startForwarding(t)
	for _, m := range forwardingModes[:2] {
		for _, test := range []struct{ before, statement, count, want string }{
			{"", "INSERT INTO g2.item (name) VALUES (NULL) RETURNING id > 0", "SELECT count(*) FROM g2.item", "[[t]] INSERT 0 1"},
			{"", "INSERT INTO g2.fires VALUES (5) RETURNING id", "SELECT count(*) FROM g2.audit", "[[5]] INSERT 0 1"},
			{"", "SELECT g2.bump(1)", "SELECT sum(n) FROM g2.t", "[[1]] SELECT 1"},
			{"", "WITH u AS (UPDATE g2.t SET n = n + 1 WHERE id = 1 RETURNING n) SELECT n FROM u", "SELECT sum(n) FROM g2.t", "[[1]] SELECT 1"},
			{"", "DO $$BEGIN UPDATE g2.t SET n = n + 1 WHERE id = 1; END$$", "SELECT sum(n) FROM g2.t", " DO\n"},
			{"BEGIN; UPDATE g2.t SET n = n + 1 WHERE id = 1", "COMMIT", "SELECT sum(n) FROM g2.t", " COMMIT\nstatus I"},
		} {
			for _, commits := range []bool{false, true} {
				r.reset(m.lacks, m.blind)
				c, count, want := r.connect(r.front), "1", test.want
				c.must(test.before)
				if !commits {
					r.losesRequest.Store(&test.statement)
				} else {
					r.losesReply.Store(&test.statement)
				}
				done := c.start(test.statement)
				if commits {
					r.leader.await(test.count, "1")
					must(t, r.latest.Load().Close())
				} else if test.before != "" {
					count, want = "0", "Code:40001"
				}
				if got := <-done; !strings.Contains(got, want) || r.losesRequest.Load() != nil || r.losesReply.Load() != nil {
					t.Errorf("%s, %s, committed %t: got %s, want %s", m.name, test.statement, commits, got, want)
				}
				r.front.want(c.run(test.count), "[["+count+"]]")
				c.close()
			}
		}
		r.reset(m.lacks, m.blind)
		c := r.connect(r.front)
		r.losesRequest.Store(new("UPDATE"))
		c.must("BEGIN; UPDATE g2.t SET n = 1") // another node runs the first write
		c.must("COMMIT; BEGIN; UPDATE g2.t SET n = 2")
		r.losesRequest.Store(new("DELETE"))
		r.front.want(c.run("DELETE FROM g2.t"), "Code:40001")
		r.front.want(c.run("COMMIT; SELECT sum(n) FROM g2.t"), "[[2]]")
	}
}

func TestForwardedWorkEndsWithItsClient(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := startForwarding(t)
	r.reset(0, false)
	const locks = "BEGIN; UPDATE g2.t SET n = 1 WHERE id = 1"
	holder, other, want := r.connect(r.leader), r.connect(r.front), r.front.want
	holder.must(locks)
	c := r.connect(r.front)
	for _, interrupt := range []string{"SELECT pg_cancel_backend(%d)", "SELECT pg_terminate_backend(%d)"} {
		done := c.start("SELECT g2.bump(1)")
		r.front.until("the statement waits", func() bool {
			return strings.Contains(other.run(fmt.Sprint("SELECT wait_event_type FROM pg_stat_activity WHERE pid = ", c.PID())), "[[Lock]]")
		})
		other.must(fmt.Sprintf(interrupt, c.PID()))
		want(<-done, "Code:57")
	}
	c = r.connect(r.front)
	want(c.run("BEGIN; SET LOCAL statement_timeout = 50; SELECT g2.bump(1)"), "Code:57014")
	want(c.run("ROLLBACK; BEGIN; SET LOCAL lock_timeout = 50; SELECT g2.bump(1)"), "Code:55P03")
	holder.must("ROLLBACK")

	for name, end := range map[string]func(*recordingConn){
		"the client disconnects": (*recordingConn).close,
		"the front is lost":      func(*recordingConn) { must(t, r.latest.Load().Close()) },
		"the session is idle":    func(c *recordingConn) { c.must("SET idle_in_transaction_session_timeout = 50") },
	} {
		c, before := r.connect(r.front), r.forwarded()
		c.must(locks)
		if end(c); r.forwarded() == before {
			t.Errorf("%s: the transaction has not moved", name)
		}
		want(holder.run("SELECT n FROM g2.t WHERE id = 1 FOR UPDATE"), "[[0]]")
	}
}
