package flusher

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

func TestEndOfTheGracePeriodOfADroppedTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		period, age  time.Duration
		paused, full bool
		kept         bool
		pausedAt     time.Duration // after the drop
	}{
		"within the period":                 {period: time.Hour, age: 59 * time.Minute, kept: true},
		"after the period":                  {period: time.Hour, age: time.Hour},
		"without a period":                  {},
		"paused":                            {period: time.Hour, age: 48 * time.Hour, paused: true, kept: true},
		"paused without a period":           {paused: true, kept: true},
		"full disk":                         {period: time.Hour, full: true},
		"full disk, paused after the drop":  {period: time.Hour, paused: true, pausedAt: time.Minute, full: true, kept: true},
		"full disk, paused before the drop": {period: time.Hour, paused: true, pausedAt: -time.Minute, full: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRetentionRig(t, func(o *Options) {
				o.UndoPeriod = c.period
				o.Held = func(int64) bool { return c.paused }
				o.AnyDiskFull = func() bool { return c.full }
				o.ExpiryTime = func() int64 { return clock.Micros(o.Clock) + c.pausedAt.Microseconds() }
			})
			table := r.createTable(people(1))
			ms, err := ddl.Edit(r.m.Catalog()).KeepTable(table, catalog.Drop{At: clock.Micros(r.clock)}).DropTable(table, false).Result()
			if err != nil {
				t.Fatal(err)
			}
			r.mustWrite(ms...)
			r.clock.Move(c.age)
			if err := r.r.ExpireDropped(t.Context()); err != nil {
				t.Fatal(err)
			}
			if kept := r.m.Catalog().DroppedTable(table.ID) != nil; kept != c.kept {
				t.Errorf("the table is kept: %t, want %t", kept, c.kept)
			}
		})
	}
}
