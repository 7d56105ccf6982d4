package expr

import (
	_ "embed" // for zones.txt
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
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
	zone  *time.Location
	since int // year
}

var zoneRules = sync.OnceValue(func() map[string]zoneRule {
	// Package time reads a POSIX rule only from the end of a file (RFC 8536). This block of a file has
	// no transitions, and one unnamed type of local time.
	block := "TZif2" + strings.Repeat("\x00", 31) + "\x00\x00\x00\x01\x00\x00\x00\x01" + strings.Repeat("\x00", 7)
	rules := map[string]zoneRule{}
	for line := range strings.Lines(zoneTable) {
		fields := strings.Fields(line)
		zone, err := time.LoadLocationFromTZData("", []byte(block+block+"\n"+fields[0]+"\n"))
		if err != nil {
			panic(err)
		}
		since, _ := strconv.Atoi(fields[1])
		for _, name := range fields[2:] {
			rules[strings.ToLower(name)] = zoneRule{zone, since}
		}
	}
	return rules
})

var offsetZone = lazyRegexp(`^(?:gmt|utc)([-+])([01]?\d|2[0-3])(?::?([0-5]\d))?$`)

// zoneNamed finds a zone by its name, or by an offset such as GMT+2, which is east of Greenwich.
func zoneNamed(name string) (zoneRule, bool) {
	name = strings.ToLower(name)
	if m := offsetZone().FindStringSubmatch(name); m != nil {
		offset, err := time.ParseDuration(m[1] + m[2] + "h0" + m[3] + "m")
		return zoneRule{zone: time.FixedZone("", int(offset/time.Second))}, err == nil
	}
	rule, ok := zoneRules()[name]
	return rule, ok
}

// castZoned casts a timestamp that is followed by a space and a time zone. A DATE or TIMESTAMP is the
// local time in that zone.
func castZoned(text string, to Type) (Value, error) {
	s := strings.TrimSpace(text)
	space := strings.LastIndexByte(s, ' ')
	clock, name := s[:max(space, 0)], s[space+1:]
	local, ok := parseTimestamp(clock, false)
	if !ok || !strings.Contains(clock, ":") {
		return Value{}, textError(text, to)
	}
	if to.Kind == Time { // DuckDB ignores any word here
		return castTime(IntOf(Timestamp, local), to)
	}
	rule, ok := zoneNamed(name)
	if to.Kind != TimestampTZ && (name[0] == '+' || name[0] == '-') {
		_, ok = parseTimestamp(clock+name, false)
	}
	switch t := time.UnixMicro(local).UTC(); {
	case !ok:
		return Value{}, textError(text, to)
	case to.Kind != TimestampTZ:
		return castTime(IntOf(Timestamp, local), to)
	case t.Year() < rule.since || t.Year() > 9999:
		return Value{}, problem.New(problem.OutOfRange, "the rules of time zone %s in the year %d are not available here", name, t.Year()).
			WithHint("write the time with an offset from UTC, such as +02:00").Because(ErrZoneRules)
	default:
		return IntOf(TimestampTZ, local-LocalOffset(t.Unix(), rule.zone)*microsPerSecond), nil
	}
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
	const day = microsPerDay / microsPerSecond
	if after := OffsetAt(local+day, zone); OffsetAt(local-after, zone) == after {
		return after
	}
	return OffsetAt(local-day, zone)
}
