package pgcatalog

import (
	"time"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func pgTimezoneNames(s *snapshot, r *rows) {
	for _, name := range calendar.ZoneNames() {
		if !r.wanted.is(0, name) {
			continue
		}
		now := time.UnixMicro(s.Now).In(calendar.ZoneHistory(name))
		abbreviation, seconds := now.Zone()
		r.add("name", name, "abbrev", abbreviation, "utc_offset", datum.IntervalOf(0, 0, int64(seconds)*calendar.MicrosPerSecond), "is_dst", now.IsDST())
	}
}
