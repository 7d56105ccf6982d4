package subscribe

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// newCrowdRig returns a rig with the users u0, u1 and so on.
func newCrowdRig(t *testing.T, users int) *sqlRig {
	r := newSQLRig(t, Options{})
	for i := range users {
		r.sql("CREATE USER u%[1]d; GRANT SELECT, SUBSCRIBE ON SCHEMA default TO u%[1]d", i)
	}
	return r
}

// crowd opens a query for each of some users. All are members of project 1, and of one of their own.
func (r *sqlRig) crowd(users int, sql string) (lists []*liveList) {
	r.t.Helper()
	for i := range users {
		r.sql("INSERT INTO members VALUES ('u%[1]d', 1), ('u%[1]d', %[2]d) ON CONFLICT DO NOTHING", i, 100+i)
	}
	for i := range users {
		lists = append(lists, r.list(fmt.Sprint("u", i), sql))
	}
	return lists
}

// runsOf returns the executions and the comparisons that a write costs, and checks all results.
func (r *sqlRig) runsOf(lists []*liveList, write string) (runs, agreements int64) {
	r.t.Helper()
	runs, agreements = r.runs.Load(), r.agreements.Load()
	r.sql("%s", write)
	for _, l := range lists {
		l.equalsSelect(write)
	}
	return r.runs.Load() - runs, r.agreements.Load() - agreements
}

// warm changes the results a few times, so that the users find each other.
func (r *sqlRig) warm(lists []*liveList) {
	r.t.Helper()
	for range 3 {
		r.runsOf(lists, "UPDATE people SET name = name || 'x'")
	}
}

func TestUsersWhoSeeTheSameRowsShareExecutions(t *testing.T) {
	r := newCrowdRig(t, 20)
	lists := r.crowd(20, topTickets)
	r.warm(lists)
	for _, step := range []struct {
		write            string
		runs, agreements int64
	}{
		{"INSERT INTO labels VALUES (13, 'bug')", 1, 0},
		{"INSERT INTO tickets VALUES (20, 1, 20, 1, 'new')", 1, 0},
		{"INSERT INTO tickets VALUES (21, 2, 21, 1, 'of another project')", 0, 0},
		{"INSERT INTO members VALUES ('u3', 2)", 0, 1},
		{"DELETE FROM members WHERE member = 'u3' AND project = 1", 2, 2}, // in a party of its own
		{"INSERT INTO labels VALUES (20, 'hidden from u3')", 1, 0},
	} {
		if runs, agreements := r.runsOf(lists, step.write); runs > step.runs || agreements > step.agreements {
			t.Errorf("%s: %d executions and %d comparisons", step.write, runs, agreements)
		}
	}
	before := r.runs.Load()
	r.sql("GRANT SELECT ON SCHEMA default TO bob")
	if r.list("bob", topTickets).equalsSelect("joining"); r.runs.Load() != before {
		t.Errorf("another user has needed %d executions", r.runs.Load()-before)
	}
}

// The query has no condition, so the users of each project share the paths of their policy.
func TestUsersWithEqualConditionsShareExecutions(t *testing.T) {
	r := newCrowdRig(t, 12)
	r.sql("INSERT INTO tickets SELECT i, 50, i, 1, 'hidden' FROM range(100, 1100) r(i)")
	var lists []*liveList
	for i := range 12 {
		r.sql("INSERT INTO members VALUES ('u%[1]d', %[2]d)", i, i%3)
	}
	for i := range 12 {
		lists = append(lists, r.list(fmt.Sprint("u", i), "SELECT t.id, p.name FROM tickets t JOIN people p ON p.id = t.person ORDER BY t.id DESC LIMIT 3"))
	}
	r.warm(lists)
	if runs, _ := r.runsOf(lists, "UPDATE people SET name = name || 'y'"); runs != 3 {
		t.Errorf("three projects have needed %d executions", runs)
	}
	if runs, _ := r.runsOf(lists, "INSERT INTO tickets VALUES (2000, 50, 0, 1, 'hidden')"); runs != 0 {
		t.Errorf("a hidden row has caused %d executions", runs)
	}
}

// Each user has the same result at first, but not the same rights to the row that follows.
func TestSharedExecutionRevealsNothing(t *testing.T) {
	const joined = "SELECT t.id, t.title, p.name FROM tickets t JOIN people p ON p.id = t.person WHERE t.project = 1"
	for name, c := range map[string]struct{ setup, sql, change string }{
		"private row": {
			"CREATE POLICY drafts ON tickets AS RESTRICTIVE USING (title = 't' OR title = current_user_id())", joined,
			"INSERT INTO tickets VALUES (30, 1, 0, 1, 'u0'), (31, 1, 0, 1, 'u2')",
		},
		"lookup": {
			`CREATE TABLE readers (reader TEXT, ticket INT, PRIMARY KEY (reader, ticket));
			INSERT INTO readers SELECT 'u' || u, i FROM range(4) a(u), range(1500) b(i) WHERE i <> 30 OR u = 2;
			CREATE POLICY listed ON tickets AS RESTRICTIVE USING (id IN (SELECT ticket FROM readers WHERE reader = current_user_id()))`, joined,
			"INSERT INTO tickets VALUES (30, 1, 0, 1, 'only for u2'); DELETE FROM readers WHERE reader = 'u1' AND ticket = 1",
		},
		"function of the caller": {"SELECT 1", joined + " AND t.title IN ('t', current_user_id())", "INSERT INTO tickets VALUES (30, 1, 0, 1, 'u1')"},
		"user table": {
			"CREATE TABLE notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user')",
			"SELECT p.name, n.body FROM people p LEFT JOIN notes n ON n.id = p.id", "INSERT INTO notes (_user, id, body) VALUES ('u1', 1, 'mine')",
		},
		"new policy": {"SELECT 1", joined, "CREATE POLICY closed ON tickets AS RESTRICTIVE TO u1 USING (id > 5)"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCrowdRig(t, 4)
			r.sql("%s", c.setup)
			lists := r.crowd(4, c.sql)
			r.warm(lists)
			r.runsOf(lists, c.change)
			r.warm(lists)
		})
	}
}

func TestRevocationEndsOnlyOneMemberOfAParty(t *testing.T) {
	r := newCrowdRig(t, 4)
	lists := r.crowd(4, topTickets)
	r.warm(lists)
	r.sql("REVOKE ALL ON SCHEMA default FROM u1, PUBLIC; UPDATE people SET name = 'secret' || id")
	if got := lists[1].sync(); !strings.Contains(got, "forbidden") || strings.Contains(fmt.Sprint(lists[1].rows), "secret") {
		t.Errorf("got %s, with the rows %v", got, lists[1].rows)
	}
	r.warm(append(lists[:1], lists[2:]...))
}

func TestCrowdsEqualSelect(t *testing.T) {
	for _, unshared := range []bool{false, true} {
		t.Run(fmt.Sprint("unshared=", unshared), func(t *testing.T) {
			r := newCrowdRig(t, 6)
			r.unshared.Store(unshared)
			r.sql(`CREATE POLICY drafts ON tickets AS RESTRICTIVE USING (title = 't' OR title = current_user_id());
				CREATE POLICY seen ON labels USING (ticket IN (SELECT id FROM tickets))`)
			const users = 6
			var lists []*liveList
			for _, sql := range []string{
				topTickets,
				"SELECT name FROM assigned",
				"SELECT id FROM tickets t WHERE project IN (0, 1) AND NOT EXISTS (SELECT 1 FROM labels WHERE ticket = t.id)",
				"SELECT name, (SELECT count(*) FROM tickets WHERE project = p.id) AS n FROM people p ORDER BY name LIMIT 3",
			} {
				lists = append(lists, r.crowd(users, sql)...)
			}
			random := seed.Rand(t)
			n := random.IntN
			for range suite.Size(40, 200) {
				write := []string{
					fmt.Sprintf("UPDATE tickets SET project = %d, rank = %d WHERE id = %d", n(3), n(15), n(15)),
					fmt.Sprintf("UPDATE tickets SET title = '%s' WHERE id = %d", []string{"t", "t", "u0", "u3", "nobody"}[n(5)], n(15)),
					fmt.Sprintf("INSERT OR REPLACE INTO labels VALUES (%d, 'l%d')", n(15), n(2)),
					fmt.Sprintf("DELETE FROM labels WHERE ticket = %d", n(15)),
					fmt.Sprintf("UPDATE people SET name = 'p%d' || id WHERE id = %d", n(9), n(4)),
					fmt.Sprintf("INSERT OR REPLACE INTO members VALUES ('u%d', %d)", n(users), n(3)),
					fmt.Sprintf("DELETE FROM members WHERE member = 'u%d' AND project = %d", n(users), n(3)),
				}[n(7)]
				r.sql("%s", write)
				for _, i := range random.Perm(len(lists)) {
					if n(20) == 0 {
						lists[i].resume()
					}
					if n(4) > 0 { // the others fall behind
						lists[i].equalsSelect(write)
					}
				}
			}
			t.Logf("%d executions and %d comparisons", r.runs.Load(), r.agreements.Load())
		})
	}
}
