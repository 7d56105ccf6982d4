package calendar

import (
	_ "embed" // for zones.txt
	"errors"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// zoneTable has the time zones that DuckDB knows, from release 2026f of the tz database. A line has a
// rule in the syntax of POSIX, the first year in which it holds, and the names of its zones.
//
// Apply uses the table, so it must not change. Newer rules need another table and another marker.
//
//go:embed zones.txt
var zoneTable string

// ErrZoneRules is the cause of a failed cast of a time before the rule of its zone. DuckDB can cast it.
var ErrZoneRules = errors.New("expr: unknown rules of a time zone")

type zoneRule struct {
	Zone  *time.Location
	Since int // year
}

var zoneRules = sync.OnceValue(func() map[string]zoneRule {
	// Package time reads a POSIX rule only from the end of a file (RFC 8536). This block of a file has
	// no transitions, and one unnamed type of local time.
	block := "TZif2" + strings.Repeat("\x00", 31) + "\x00\x00\x00\x01\x00\x00\x00\x01" + strings.Repeat("\x00", 7)
	rules := map[string]zoneRule{}
	for line := range strings.Lines(zoneTable) {
		fields := strings.Fields(line)
		zone := embedded(time.LoadLocationFromTZData("", []byte(block+block+"\n"+fields[0]+"\n")))
		since, _ := strconv.Atoi(fields[1])
		for _, name := range fields[2:] {
			rules[strings.ToLower(name)] = zoneRule{zone, since}
		}
	}
	return rules
})

var offsetZone = regexp.MustCompile(`^(?:gmt|utc)([-+])([01]?\d|2[0-3])(?::?([0-5]\d))?$`)

// ZoneNamed finds a zone by its name, or by an offset such as GMT+2, which is east of Greenwich.
func ZoneNamed(name string) (zoneRule, bool) {
	name = strings.ToLower(name)
	if m := offsetZone.FindStringSubmatch(name); m != nil {
		offset, err := time.ParseDuration(m[1] + m[2] + "h0" + m[3] + "m")
		return zoneRule{Zone: time.FixedZone("", int(offset/time.Second))}, err == nil
	}
	rule, ok := zoneRules()[name]
	return rule, ok
}

// OffsetAt returns the seconds east of Greenwich at a time in seconds since 1970. A nil zone is UTC.
func OffsetAt(unix int64, zone *time.Location) int64 {
	if zone == nil || zone == time.UTC {
		return 0
	}
	_, offset := time.Unix(unix, 0).In(zone).Zone()
	return int64(offset)
}

// LocalOffset is OffsetAt for a local time. A time that a transition skips has the earlier offset, and
// one that it repeats has the later offset.
func LocalOffset(local int64, zone *time.Location) int64 {
	const day = MicrosPerDay / MicrosPerSecond
	if after := OffsetAt(local+day, zone); OffsetAt(local-after, zone) == after {
		return after
	}
	return OffsetAt(local-day, zone)
}
