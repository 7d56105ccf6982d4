package query

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/query/policy"
)

// openTickets gives ann the tickets from 1 to n, and bob ticket 0. Tickets 0 to 3 have a reply.
func openTickets(t *testing.T, n int) *stack {
	t.Helper()
	s := openStack(t)
	s.exec(fmt.Sprintf(`CREATE TABLE tickets (id BIGINT PRIMARY KEY, owner TEXT, code INT);
		CREATE INDEX by_owner ON tickets (owner); CREATE INDEX by_code ON tickets (code);
		CREATE TABLE replies (id INT PRIMARY KEY, ticket INT, body TEXT UNIQUE);
		INSERT INTO tickets SELECT i, CASE i WHEN 0 THEN 'bob' ELSE 'ann' END, i FROM range(%d) r(i);
		INSERT INTO replies VALUES (0, 0, 'hidden'), (1, 1, '1'), (2, 2, '2'), (3, 3, '3')`, n+1))
	s.awaitIndex("by_owner")
	s.awaitIndex("by_code")
	return s
}

func (s *stack) repliesOfAnn(e *policy.Engine) policy.Bound {
	replies, err := s.state.Catalog().Table("default", "replies")
	s.must(err)
	b, err := e.For(s.Context(), identity.Caller{Name: "ann"}, replies, identity.Select, policy.Present)
	s.must(err)
	return b
}

func TestPoliciesLookParentsUp(t *testing.T) {
	t.Parallel()
	s := openTickets(t, 10_100)
	ann := s.dialog("ann")
	for _, using := range []string{
		"EXISTS (SELECT 1 FROM tickets t WHERE t.id = replies.ticket AND t.owner = current_user_id())",
		"ticket IN (SELECT code FROM tickets WHERE owner = current_user_id())",
		"NOT EXISTS (SELECT 1 FROM tickets t WHERE t.id = replies.ticket AND t.owner <> current_user_id())",
		"ticket IN (SELECT id FROM tickets WHERE code IN (SELECT id FROM tickets WHERE owner = current_user_id()))",
	} {
		s.exec("DROP POLICY IF EXISTS p ON replies; CREATE POLICY p ON replies USING (" + using + ")")
		// The first binding for each kind of statement finds out that the subquery is large.
		for _, most := range []int64{3100, 12} {
			s.exec("UPDATE tickets SET code = code + 1 WHERE id = 10100")
			for _, c := range [][2]string{
				{"SELECT id FROM replies WHERE id = 1", "1\n"},
				{"SELECT id FROM replies WHERE id = 0", ""},
				{"INSERT INTO replies VALUES (9, 9000, '9') RETURNING id", "9\n"},
				{"INSERT INTO replies VALUES (8, 0, '8')", "forbidden"},
				{"UPDATE replies SET ticket = 0 WHERE id = 9", "forbidden"},
				{"UPDATE replies SET ticket = 7 WHERE id IN (0, 9) AND body::INT > 0 RETURNING id", "9\n"},
				{"INSERT INTO replies VALUES (8, 8, '9') ON CONFLICT (body) DO UPDATE SET ticket = 6 RETURNING id", "9\n"},
				{"INSERT INTO replies VALUES (8, 8, 'hidden') ON CONFLICT (body) DO UPDATE SET ticket = 6", "forbidden"},
				{"BEGIN; UPDATE tickets SET owner = 'bob' WHERE id = 1; SELECT id FROM replies WHERE id IN (1, 2)", "2\n"},
				{"UPDATE tickets SET owner = 'ann' WHERE id = 0; DELETE FROM replies WHERE id IN (0, 1) RETURNING id", "0\n"},
				{"ROLLBACK; DELETE FROM replies WHERE id IN (0, 9) RETURNING id", "9\n"},
			} {
				before := s.Policies().RowsRead()
				got := ann(c[0])
				if read := s.Policies().RowsRead() - before; got != c[1] || read > most {
					t.Errorf("%s\n%s: got %q from %d parents, want %q from at most %d", using, c[0], got, read, c[1], most)
				}
			}
		}
		if got := ann("SELECT sum(body::INT) OVER () FROM replies ORDER BY cume_dist() OVER () LIMIT 1"); got != "6\n" {
			t.Errorf("%s: a scan returns %q", using, got)
		}
	}
}

func TestRepeatedReadLooksNoParentUp(t *testing.T) {
	t.Parallel()
	s := openTickets(t, 2000)
	s.exec(`INSERT INTO replies SELECT i, i, i::TEXT FROM range(4, 600) r(i);
		CREATE POLICY p ON replies USING (ticket IN (SELECT id FROM tickets WHERE owner = current_user_id()))`)
	const sql = "SELECT count(*) FROM replies WHERE id < 500"
	ann := s.dialog("ann")
	ann(sql)
	before := s.Policies().RowsRead()
	if got := ann(sql); got != "499\n" || s.Policies().RowsRead() != before {
		t.Errorf("got %q from %d parents", got, s.Policies().RowsRead()-before)
	}
}

// TestBoundPoliciesKeepTheirMoment evaluates lookups and sets after their parents have changed.
func TestBoundPoliciesKeepTheirMoment(t *testing.T) {
	t.Parallel()
	s := openTickets(t, 10_100)
	s.exec("CREATE POLICY p ON replies USING (ticket IN (SELECT code FROM tickets WHERE owner = current_user_id()))")
	var bounds []policy.Bound
	var wants []string
	random := seed.Rand(t)
	for range 30 {
		want := s.exec("SELECT DISTINCT code FROM tickets WHERE owner = 'ann' AND code < 6 ORDER BY code").lines()
		for _, e := range []*policy.Engine{s.Policies(), s.Policies().Complete()} {
			b := s.repliesOfAnn(e)
			bounds, wants = append(bounds, b), append(wants, want)
		}
		s.exec(fmt.Sprintf(`DELETE FROM tickets WHERE id = %d; INSERT INTO tickets VALUES (%d, '%s', %d)
			ON CONFLICT (id) DO UPDATE SET owner = excluded.owner, code = excluded.code`,
			random.IntN(6), random.IntN(6), []string{"ann", "ann", "bob"}[random.IntN(3)], random.IntN(6)))
	}
	s.exec("DROP INDEX by_owner")
	for i, b := range bounds {
		got := ""
		for code := range int64(6) {
			shown, err := b.Evaluate(datum.Values{{}, datum.IntOf(datum.Integer, code), {}})
			s.must(err)
			if shown {
				got += fmt.Sprintln(code)
			}
		}
		if got != wants[i] {
			t.Errorf("binding %d shows %q, want %q", i, got, wants[i])
		}
	}
	if read := s.Policies().RowsRead(); read > 15_000 {
		t.Errorf("%d parents were read, want each about once", read)
	}
}

func TestFailedLookupIsAnError(t *testing.T) {
	t.Parallel()
	s := openTickets(t, 1100)
	s.exec("CREATE POLICY p ON replies USING (NOT EXISTS (SELECT 1 FROM tickets t WHERE t.id = replies.ticket + 1))")
	b := s.repliesOfAnn(s.Policies())
	s.exec("DROP POLICY p ON replies; DROP TABLE tickets")
	if shown, err := b.Shows(datum.Values{{}, datum.IntOf(datum.Integer, 1), {}}); shown || err == nil {
		t.Errorf("got %t, %v", shown, err)
	}
}

func TestScansJoinTheLongListsOfPolicies(t *testing.T) {
	t.Parallel()
	s := openTickets(t, 200)
	s.exec("INSERT INTO replies VALUES (4, 4, NULL)")
	const mine = " FROM tickets WHERE owner = current_user_id())"
	for using, want := range map[string]string{
		"id < 0 OR ticket IN (SELECT id" + mine:                "1,2,3,4",
		"id < 0 OR body IN (SELECT id::TEXT" + mine:            "1,2,3",
		"id = 3 OR body NOT IN (SELECT id::TEXT" + mine:        "0,3",
		"id = 3 OR ticket NOT IN (SELECT nullif(id, 2)" + mine: "3",
	} {
		s.exec("DROP POLICY IF EXISTS p ON replies; CREATE POLICY p ON replies USING (" + using + ")")
		if got := s.dialog("ann")("SELECT string_agg(id::TEXT, ',' ORDER BY id) FROM replies ORDER BY cume_dist() OVER ()"); got != want+"\n" {
			t.Errorf("%s: got %q, want %s", using, got, want)
		}
	}
}
