package subscribe

import (
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/event"
)

// The job is due 20 seconds after noon. An execution at noon must find when the policy changes its verdict.
func TestPolicyLimitsTheHorizon(t *testing.T) {
	r, _ := newClockRig(t, 100)
	r.addJob(1, 20*time.Second)
	r.sql("CREATE POLICY p ON jobs USING (true); CREATE TABLE terms (id INT PRIMARY KEY, ends TIMESTAMPTZ); INSERT INTO terms SELECT 1, due FROM jobs")
	const never, unknown = time.Minute, time.Second
	for condition, want := range map[string]time.Duration{
		"due <= now()": 20 * time.Second,
		"due > now()":  20 * time.Second,
		"id = 2 OR due > now() + INTERVAL '5 seconds'":          15 * time.Second,
		"NOT (due + ttl < now() + INTERVAL '5 minutes')":        20 * time.Second,
		"due BETWEEN now() - INTERVAL '1 second' AND now()":     20 * time.Second,
		"due::DATE = current_date":                              never,
		"id = 2 AND due <= now()":                               never,
		"now() < (SELECT ends FROM terms WHERE id = 1)":         20 * time.Second,
		"id IN (SELECT id FROM terms) AND ms < epoch_ms(now())": 20 * time.Second,
		"id IN (SELECT id FROM terms WHERE ends > now())":       unknown,
		"id + 0 = extract(second FROM now())":                   unknown,
	} {
		r.sql("ALTER POLICY p ON jobs USING (" + condition + ")")
		for _, sql := range []string{"SELECT id FROM jobs", "SELECT id FROM jobs WHERE due > '2000-01-01' ORDER BY due LIMIT 5"} {
			piece, err := parse.SubscribedQuery(sql)
			if err != nil {
				t.Fatal(err)
			}
			q := &read.LiveQuery{Piece: piece, Namespace: "default", Sharing: read.SameRows}
			ev, err := r.engine.Evaluate(testContext(t), q, identity.Caller{Name: "ann"}, read.Moment{}, noRows{})
			got := time.UnixMicro(ev.Horizon).Sub(noon)
			if err != nil || ev.Scanned || got < want || got > want+2*time.Millisecond || ev.Fleeting != (want == unknown) || ev.Verdicts != nil {
				t.Errorf("%s: %s holds for %v, want %v; %+v, %v", condition, sql, got, want, ev, err)
			}
		}
	}
}

func TestPoliciesShowAndHideRowsInTime(t *testing.T) {
	for name, smallTable := range map[string]int{"indexes": 100, "DuckDB": 0} {
		t.Run(name, func(t *testing.T) {
			r, now := newClockRig(t, smallTable)
			r.addJob(1, 100*time.Millisecond)
			r.addJob(2, time.Hour)
			r.sql(`CREATE POLICY begun ON jobs TO ann USING (due <= now()); CREATE POLICY waiting ON jobs TO bob USING (due > now());
				CREATE POLICY busy ON people USING (id IN (SELECT id FROM jobs))`)
			begun, waiting := r.list("ann", "SELECT id FROM jobs"), r.list("bob", "SELECT id FROM jobs")
			count, nested := r.list("ann", "SELECT count(*) AS n FROM jobs"), r.list("bob", "SELECT id FROM people")
			pass := func(d time.Duration) {
				now.Move(d)
				begun.awaitChange("insert")
				waiting.awaitChange("delete")
				count.awaitChange("delete insert")
				nested.awaitChange("delete")
			}
			pass(200 * time.Millisecond)
			r.addJob(2, 300*time.Millisecond) // ann's queries must notice a change of a row that is still hidden
			for _, l := range []*liveList{begun, waiting, count, nested} {
				l.equalsSelect("a write")
			}
			pass(200 * time.Millisecond)
		})
	}
}

// The first result would last for another second.
func TestNewSubscriberGetsNoExpiredRows(t *testing.T) {
	r, now := newClockRig(t, 100)
	r.addJob(1, time.Hour)
	r.sql("CREATE POLICY busy ON people USING (id IN (SELECT id FROM jobs WHERE due > now()))")
	first := r.list("ann", "SELECT id FROM people")
	now.Move(2 * time.Hour)
	if second := r.list("ann", first.sql); len(first.rows) != 1 || len(second.rows) != 0 {
		t.Errorf("the subscribers have %v and %v", first.rows, second.rows)
	}
}

func TestPolicyBeginsToReadTheTime(t *testing.T) {
	r, _ := newClockRig(t, 100)
	r.addJob(1, -time.Hour)
	r.addJob(2, time.Hour)
	l := r.list("ann", "SELECT id FROM jobs")
	r.sql("CREATE POLICY p ON jobs USING (due > now())")
	r.addJob(3, -time.Hour)
	if got := l.sync(); !strings.Contains(got, string(problem.Overloaded)) {
		t.Fatalf("the subscription continues with %s", got)
	}
	l.resume()
	l.want("subscribed reset row ready")
	l.equalsSelect("resuming")

	for _, q := range []Request{{SQL: l.sql, Since: new(Earliest)}, {SQL: l.sql, Snapshot: true, LastRows: 1}} {
		if _, err := r.registry.Subscribe(as(testContext(t), "ann"), q); !problem.Is(err, problem.Unsupported) || !strings.Contains(err.Error(), "current time") {
			t.Errorf("%+v: %v", q, err)
		}
	}

	r.sql("ALTER POLICY p ON jobs USING (true)")
	l.resume()
	for _, e := range until(t, l.Subscription, func(e received) bool { return e.Type == event.Ready }) {
		l.apply(e)
	}
	l.equalsSelect("the policy has changed again")
}

func TestPoliciesOnTheTimeInOtherTypesOfTable(t *testing.T) {
	for _, definition := range []string{"(id INT PRIMARY KEY, due TIMESTAMPTZ) WITH (type = 'user')", "(id INT, due TIMESTAMPTZ) WITH (type = 'stream')"} {
		t.Run(definition, func(t *testing.T) {
			r, now := newClockRig(t, 100)
			r.sql("CREATE TABLE notes " + definition + `; GRANT ALL ON notes TO ann;
				CREATE POLICY p ON notes USING ((due > now()) = (id = 1)) WITH CHECK (true);
				EXECUTE AS USER ann (INSERT INTO notes SELECT i, now() + INTERVAL '0.1 s' FROM range(1, 3) r(i))`)
			l := r.list("ann", "SELECT id FROM notes")
			l.equalsSelect("opening")
			now.Move(time.Second)
			l.awaitChange("delete insert")
		})
	}
}
