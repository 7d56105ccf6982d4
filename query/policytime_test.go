package query

import (
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// openOffers has an offer and a seat of ann that expire after each of three hours.
func openOffers(t *testing.T) (*stack, *clock.Manual) {
	s, now := openStack(t), clock.NewManual(fixedClock{}.Now())
	s.must(s.Close())
	s.sharedClock = now
	s.openEngine()
	s.exec(`CREATE TABLE offers (id INT PRIMARY KEY, expires TIMESTAMPTZ); CREATE INDEX by_expiry ON offers (expires);
		CREATE TABLE seats (offer INT PRIMARY KEY, until TIMESTAMPTZ); CREATE VIEW listed AS SELECT id FROM offers;
		INSERT INTO offers SELECT i, now() + i * INTERVAL '1 hour' FROM range(1, 4) r(i); INSERT INTO seats SELECT * FROM offers`)
	s.awaitIndex("by_expiry")
	return s, now
}

func TestPoliciesFollowTheTime(t *testing.T) {
	for _, condition := range []string{"expires > now()", "id IN (SELECT offer FROM seats WHERE until > current_timestamp)"} {
		s, now := openOffers(t)
		s.exec("CREATE POLICY p ON offers USING (" + condition + ")")
		ann := s.dialog("ann")
		for _, want := range []string{"1 2 3", "2 3", "3"} {
			for _, sql := range []string{
				"SELECT id FROM offers WHERE id IN (1, 2, 3) ORDER BY id",
				"SELECT id FROM offers QUALIFY rank() OVER () > 0 ORDER BY id",
				"SELECT id FROM listed ORDER BY id",
				"SELECT DISTINCT id FROM CHANGES(offers) ORDER BY id",
				"UPDATE offers SET expires = expires WHERE id IN (1, 2, 3) RETURNING id",
			} {
				if got := ann(sql); strings.Join(strings.Fields(got), " ") != want {
					t.Errorf("%s: %s gives %q, want %s", condition, sql, got, want)
				}
			}
			_, err := s.Lookup(as("ann"), "default", "offers", []datum.Value{datum.IntOf(datum.Integer, 2)}, log.Position{})
			if want == "3" && !problem.Is(err, problem.KeyNotFound) || want != "3" && err != nil {
				t.Errorf("%s: the read by key gives %v while %s are visible", condition, err, want)
			}
			now.Move(time.Hour)
		}
	}
}

func TestTimeCostsPoliciesNoReads(t *testing.T) {
	s, now := openOffers(t)
	s.exec("CREATE POLICY p ON offers USING (expires > now() + INTERVAL '2 hours' AND id + 0 IN (SELECT offer FROM seats))")
	ann := s.dialog("ann")
	ann("SELECT id FROM offers")
	before := s.Policies().RowsRead()
	now.Move(time.Minute)
	if got := ann("SELECT id FROM offers"); got != "3\n" || s.Policies().RowsRead() != before {
		t.Errorf("got %q after the subquery has read %d rows again", got, s.Policies().RowsRead()-before)
	}
	if plan := ann("EXPLAIN SELECT id FROM offers"); !strings.Contains(plan, "by_expiry") {
		t.Errorf("the policy selects no range:\n%s", plan)
	}
}
