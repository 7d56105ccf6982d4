package viewplan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	_ "kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/query/parse"
)

// TestClockCrossings compares the crossings of a clock with the values of its expression, on both sides
// of each half hour of a leap year. Havana changes its offset at midnight.
func TestClockCrossings(t *testing.T) {
	for _, sql := range []string{
		"now() - INTERVAL '1 month'", "now() - INTERVAL '1 year'", "now() - INTERVAL '1 month 2 days 3 hours'",
		"INTERVAL '1 month 3 hours' + now() - INTERVAL '2 months'", "date_trunc('quarter', now() - INTERVAL '1 month')",
		"pg_add_interval_in_zone('Europe/Berlin', now(), INTERVAL '-7 days')",
		"pg_add_interval_in_zone('America/Havana', now(), INTERVAL '-1 month -1 day -1 hour')",
		"pg_from_local((pg_to_local(now(), 'America/Havana')::DATE - 3)::TIMESTAMP, 'America/Havana')",
		"pg_date_trunc_in_zone('America/Santiago', now(), 'week')", "pg_date_trunc_in_zone('Australia/Adelaide', now(), 'hour')",
		"time_bucket(INTERVAL '90 minutes', now() AT TIME ZONE 'Australia/Lord_Howe')", "pg_to_local(now(), 'GMT+2') AT TIME ZONE 'GMT+2'",
	} {
		c := clockOf(parsedItem(t, sql))
		lag := c.Lag()
		times, values := throughoutYear(t, sql)
		for i := 0; i < len(times); i += 7 {
			x := values[i] + int64(i%5/4)*microsPerDay // also times that the clock skips
			crossings := c.Crossings(x)
			for k := max(0, i-400); k < min(len(times), i+400); k++ {
				passed, _ := slices.BinarySearch(crossings, times[k]+1)
				if (passed%2 == 1) != (values[k] >= x) || times[k]-values[k] > lag {
					t.Fatalf("%s is %d at %d, but crosses %d at %d, with a lag of %d", sql, values[k], times[k], x, crossings, lag)
				}
			}
		}
	}
}

func parsedItem(t *testing.T, sql string) expr.Node {
	q, err := parse.ParseRelational("SELECT (" + sql + ")::TIMESTAMPTZ")
	if err != nil {
		t.Fatal(err)
	}
	return q.Items[0].Expr
}

func throughoutYear(t *testing.T, sql string) (times, values []int64) {
	p, err := expr.CompileInView(parsedItem(t, strings.ReplaceAll(sql, "now()", "t")), []datum.Field{{Name: "t", Type: timestampTZ}}, false)
	if err != nil {
		t.Fatal(err)
	}
	for at := time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC); at.Year() == 2028; at = at.Add(30 * time.Minute) {
		for _, now := range []int64{at.UnixMicro() - 1, at.UnixMicro()} {
			v, err := p.Eval(datum.Values{datum.IntOf(datum.TimestampTZ, now)})
			if err != nil {
				t.Fatal(err)
			}
			times, values = append(times, now), append(values, v.Int())
		}
	}
	return times, values
}
