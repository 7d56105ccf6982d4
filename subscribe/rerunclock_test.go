package subscribe

import (
	"context"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/event"
)

// noon is the time at which the tests begin.
var noon = time.Date(2030, 1, 15, 12, 0, 0, 0, time.UTC)

func newClockRig(t *testing.T, smallTable int) (*sqlRig, *clock.Manual) {
	c := clock.NewManual(noon)
	r := newSQLRigWith(t, Options{}, query.Options{Clock: c, SmallTable: smallTable})
	r.sql(`CREATE TABLE jobs (id INT PRIMARY KEY, due TIMESTAMPTZ, ttl INTERVAL, ms BIGINT, person INT); CREATE INDEX ON jobs (due);
		GRANT SELECT, SUBSCRIBE ON jobs, people TO ann, bob`)
	return r, c
}

// addJob adds a job that is due some time after noon.
func (r *sqlRig) addJob(id int, after time.Duration) {
	due := noon.Add(after)
	r.sql("INSERT OR REPLACE INTO jobs VALUES (%d, '%s', '5 minutes', %d, 1)", id, due.Format(time.RFC3339Nano), due.UnixMilli())
}

// The job is due 20 seconds after noon. An execution at noon must find when the result changes.
func TestTimeOfNextChange(t *testing.T) {
	r, _ := newClockRig(t, 100)
	r.addJob(1, 20*time.Second)
	const never = time.Minute
	for condition, want := range map[string]time.Duration{
		"due < now()":                                                                        20 * time.Second,
		"now() >= due":                                                                       20 * time.Second,
		"due > now() + INTERVAL '5 seconds'":                                                 15 * time.Second,
		"due > now() - INTERVAL '10 seconds'":                                                30 * time.Second,
		"due > now() - INTERVAL '1 hour'":                                                    never,
		"due + ttl < now() + INTERVAL '5 minutes'":                                           20 * time.Second,
		"due < now() + INTERVAL '5 minutes' - ttl":                                           20 * time.Second,
		"now() - due > INTERVAL '7 seconds'":                                                 27 * time.Second,
		"ms > extract(epoch FROM now()) * 1000":                                              20 * time.Second,
		"ms < epoch_ms(now()) + 1000":                                                        19 * time.Second,
		"due IS NULL OR due < current_timestamp":                                             20 * time.Second,
		"age(now(), due) > INTERVAL '7 seconds'":                                             27 * time.Second,
		"date_trunc('minute', now() + INTERVAL '50 s') IN (due, due + ttl)":                  10 * time.Second,
		"ms // 1000 = floor(extract(epoch FROM now() + INTERVAL '0.3 s'))":                   700 * time.Millisecond,
		"due < (WITH c AS (SELECT now() AS t) SELECT t FROM c)":                              time.Second,
		"NOT (due > now())":                                                                  20 * time.Second,
		"due BETWEEN now() - INTERVAL '1 second' AND now()":                                  20 * time.Second,
		"due >= date_trunc('minute', now() + INTERVAL '20 s')":                               40 * time.Second,
		"due::DATE = current_date":                                                           never,
		"due::DATE = (now() + INTERVAL '11:59:50')::DATE":                                    10 * time.Second,
		"id IN (SELECT id FROM jobs WHERE due < now())":                                      20 * time.Second,
		"ms::DECIMAL(19,0) > pg_extract('epoch', now())::DECIMAL(22,6) * 1000::DECIMAL(4,0)": 20 * time.Second,
		"pg_numeric_div(pg_extract('epoch', pg_time_diff(now(), due))::DECIMAL(22,6), 60, 6, 20)::DECIMAL(38,20) > 0.5": 50 * time.Second,
		"extract(second FROM now()) > id": time.Second,
	} {
		piece, err := parse.SubscribedQuery("SELECT id FROM jobs WHERE " + condition)
		if err != nil {
			t.Fatal(err)
		}
		ev, err := r.engine.Evaluate(testContext(t), &read.LiveQuery{Piece: piece, Namespace: "default", Translated: strings.Contains(condition, "pg_")}, identity.Root, read.Moment{}, noRows{})
		first := ev.Horizon
		for _, due := range ev.Due {
			first = min(first, due)
		}
		if got := time.UnixMicro(first).Sub(noon); err != nil || ev.Scanned || got < want || got > want+2*time.Millisecond {
			t.Errorf("%s changes after %v, want %v; in DuckDB: %v, %v", condition, got, want, ev.Scanned, err)
		}
	}
}

// awaitChange applies the events up to the next position, and compares the rows with those of SELECT.
func (l *liveList) awaitChange(want string) {
	l.r.t.Helper()
	var types []string
	for len(types) == 0 {
		for _, e := range until(l.r.t, l.Subscription, func(e received) bool { return e.Type == event.Progress }) {
			if l.apply(e); e.Type != event.Progress {
				types = append(types, string(e.Type))
			}
		}
	}
	if got := strings.Join(types, " "); got != want {
		l.r.t.Fatalf("%s: got %q, want %q", l.sql, got, want)
	}
	l.equalsSelect("some time")
}

func TestRowsEnterAndLeaveInTime(t *testing.T) {
	for name, smallTable := range map[string]int{"indexes": 100, "DuckDB": 0} {
		t.Run(name, func(t *testing.T) {
			r, now := newClockRig(t, smallTable)
			r.addJob(1, 100*time.Millisecond)
			r.addJob(2, time.Hour)
			overdue := r.list("ann", "SELECT j.id, p.name FROM jobs j JOIN people p ON p.id = j.person WHERE j.due < now() ORDER BY j.due")
			same := r.list("bob", overdue.sql)
			waiting := r.list("ann", "SELECT id FROM jobs WHERE ms > epoch_ms(now())")
			count := r.list("ann", "SELECT count(*) FILTER (due < now()) AS n FROM jobs")
			pass := func(d time.Duration) {
				now.Move(d)
				overdue.awaitChange("insert")
				same.awaitChange("insert")
				waiting.awaitChange("delete")
				count.awaitChange("delete insert")
			}
			pass(200 * time.Millisecond)
			r.addJob(2, 300*time.Millisecond)
			for _, l := range []*liveList{overdue, same, waiting, count} {
				l.equalsSelect("a write")
			}
			pass(200 * time.Millisecond)
		})
	}
}

func TestDueRowCostsItsPart(t *testing.T) {
	r, now := newClockRig(t, 0)
	for i := range 20 {
		r.addJob(i, time.Duration(i-10)*time.Second+100*time.Millisecond)
	}
	l := r.list("ann", "SELECT id FROM jobs WHERE due < now()")
	now.Move(200 * time.Millisecond)
	if l.awaitChange("insert"); r.wholes.Load() != 1 || r.parts.Load() != 1 {
		t.Errorf("%d whole executions and %d parts", r.wholes.Load(), r.parts.Load())
	}
	now.Move(time.Hour) // beyond the horizon
	l.awaitChange(strings.TrimSpace(strings.Repeat("insert ", 9)))
}

// The server cannot tell when these rows change, so a write must not leave the others at an earlier time.
func TestResultHasOneTime(t *testing.T) {
	r, now := newClockRig(t, 100)
	r.addJob(0, 0)
	l := r.list("ann", "SELECT id FROM jobs WHERE id + 0 = extract(millisecond FROM now())")
	now.Move(time.Millisecond)
	r.addJob(1, 0)
	l.equalsSelect("a write")
}

func TestTimeOutsideComparisonsIsRefused(t *testing.T) {
	r, _ := newClockRig(t, 0)
	for _, sql := range []string{"SELECT id, now() FROM jobs", "SELECT id FROM jobs ORDER BY current_timestamp - due LIMIT 1"} {
		_, err := r.registry.Subscribe(as(context.Background(), "ann"), Request{SQL: sql})
		if p := problem.As(err); p == nil || p.Code != problem.Unsupported || !strings.Contains(p.Hint, "only in comparisons") {
			t.Errorf("%s: %v", sql, err)
		}
	}
	r.list("ann", "SELECT id, current_date - due::DATE AS days FROM jobs").equalsSelect("opening")
}

// noRows discards a result.
type noRows struct{}

func (noRows) Begin([]result.Column) error { return nil }
func (noRows) Row([]datum.Value) error     { return nil }
func (noRows) End(result.Summary) error    { return nil }
