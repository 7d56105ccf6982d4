package schedule

import (
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	t.Parallel()
	after := time.Date(2030, 1, 10, 13, 0, 30, 5e8, time.FixedZone("", 3600)) // a Thursday
	for schedule, want := range map[string]string{
		"* * * * *":           "2030-01-10 12:01:00",
		"45 seconds":          "2030-01-10 12:01:15",
		"30 3 * * 7":          "2030-01-13 03:30:00",
		"0 0 20 * mon":        "2030-01-14 00:00:00",
		"0 0 */2 * mon":       "2030-01-21 00:00:00",
		"0 12 $ 2 *":          "2030-02-28 12:00:00",
		"0 0 29 2 *":          "2032-02-29 00:00:00",
		"0 0 1 */12 *":        "2031-01-01 00:00:00",
		"0-5/10 * * * *":      "2030-01-10 13:00:00",
		"7-9/3,50 */24 * * *": "2030-01-11 00:07:00",
		"0 0 * * tue-wed/2":   "2030-01-15 00:00:00",
		"0 0 */31 * mon":      "2030-04-01 00:00:00",
		"@reboot":             "2030-01-10 12:00:31",
		"@restart":            "2030-01-10 12:00:31",
		"@daily":              "2030-01-11 00:00:00",
	} {
		if got, err := Next(schedule, after, after.Add(time.Second)); err != nil || got.Format(time.DateTime) != want {
			t.Errorf("%s: got %v, %v; want %s", schedule, got, err, want)
		}
	}
	for _, schedule := range []string{"", "0 seconds", "60 seconds", "* * * *", "60 * * * *", "@every 1s", "0-60/99 * * * *", "*/0 * * * *", "TZ=UTC * * * * *"} {
		if _, err := Next(schedule, after, after.Add(time.Second)); err == nil {
			t.Errorf("%q is accepted", schedule)
		}
	}
}

func TestRebootIsDueOnce(t *testing.T) {
	t.Parallel()
	start := time.Date(2030, 1, 10, 12, 0, 0, 0, time.UTC)
	if got, err := Next("@reboot", start.Add(time.Second), start); err != nil || got.Year() < 3000 {
		t.Errorf("after a run, the job is due at %v, %v", got, err)
	}
}
