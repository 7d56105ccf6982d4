package calendar

import (
	"math"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// timeScan reads dates and times from text as DuckDB's casts do.
type timeScan struct {
	s     string
	pos   int
	dated bool // a date was read: the time after it may end after the minutes
}

func (t *timeScan) end() bool { return t.pos >= len(t.s) }

func (t *timeScan) digitAhead() bool { return t.pos < len(t.s) && ascii.IsDigit(t.s[t.pos]) }

func (t *timeScan) skipSpace() {
	for t.pos < len(t.s) && ascii.IsSpace(t.s[t.pos]) {
		t.pos++
	}
}

// twoDigits reads one or two digits.
func (t *timeScan) twoDigits() (int, bool) {
	if !t.digitAhead() {
		return 0, false
	}
	n := int(t.s[t.pos] - '0')
	t.pos++
	if t.digitAhead() {
		n = n*10 + int(t.s[t.pos]-'0')
		t.pos++
	}
	return n, true
}

// word reads name or an abbreviation of it that has at least abbr letters.
func (t *timeScan) word(name string, abbr int) bool {
	n := 0
	for n < len(name) && t.pos+n < len(t.s) && ascii.Lower(t.s[t.pos+n]) == name[n] {
		n++
	}
	if n < len(name) && (t.pos+n < len(t.s) || n != abbr) {
		return false
	}
	t.pos += n
	return true
}

// date reads a date. special reports that it is an infinity or epoch, which nothing may follow.
func (t *timeScan) date() (days int64, special, ok bool) {
	t.skipSpace()
	if t.end() {
		return 0, false, false
	}
	negative := t.s[t.pos] == '-'
	if negative {
		t.pos++
	}
	if !t.digitAhead() {
		days, ok = t.specialDate(negative)
		return days, true, ok
	}
	days, ok = t.plainDate(negative)
	return days, false, ok
}

func (t *timeScan) specialDate(negative bool) (int64, bool) {
	var days int64
	switch {
	case t.end():
		return 0, false
	case t.word("infinity", 3):
		days = InfinityDate
		if negative {
			days = -days
		}
	case t.word("epoch", 5):
	default:
		return 0, false
	}
	t.skipSpace()
	return days, t.end()
}

func (t *timeScan) plainDate(negative bool) (int64, bool) {
	var year int64
	for ; t.digitAhead(); t.pos++ {
		if year >= 100_000_000 {
			return 0, false
		}
		year = year*10 + int64(t.s[t.pos]-'0')
	}
	if negative {
		year = -year
	}
	if t.end() {
		return 0, false
	}
	sep := t.s[t.pos]
	if sep != ' ' && sep != '-' && sep != '/' && sep != '\\' {
		return 0, false
	}
	t.pos++
	month, ok := t.twoDigits()
	if !ok || t.end() || t.s[t.pos] != sep {
		return 0, false
	}
	t.pos++
	day, ok := t.twoDigits()
	if !ok {
		return 0, false
	}
	if t.bc() {
		if negative || year == 0 {
			return 0, false
		}
		year = 1 - year
	}
	if t.digitAhead() || !ValidDate(year, month, day) {
		return 0, false
	}
	return DaysOf(year, month, day), true
}

// bc reads " (BC)" if it comes next.
func (t *timeScan) bc() bool {
	if len(t.s)-t.pos < 5 || !ascii.IsSpace(t.s[t.pos]) || !ascii.EqualFold(t.s[t.pos+1:t.pos+5], "(bc)") {
		return false
	}
	t.pos += 5
	return true
}

// clock reads H:MM[:SS[.ffffff]]. There may be more than 24 hours. If strict is set, nothing may
// follow, and the minutes must have two digits.
func (t *timeScan) clock(strict bool) (int64, bool) {
	t.skipSpace()
	if !t.digitAhead() {
		return 0, false
	}
	var hour int64
	for n := 0; t.digitAhead(); t.pos++ {
		if n++; n > 9 {
			return 0, false
		}
		hour = hour*10 + int64(t.s[t.pos]-'0')
	}
	if t.end() || t.s[t.pos] != ':' {
		return 0, false
	}
	t.pos++
	minute, second := 0, 0
	start := t.pos
	var ok bool
	if !t.end() || strict {
		if minute, ok = t.twoDigits(); !ok || minute >= 60 {
			return 0, false
		}
	}
	if t.dated && !t.end() && t.s[t.pos] != ':' {
		return hour*MicrosPerHour + int64(minute)*MicrosPerMinute, true // a time zone follows
	}
	if !t.end() || strict && start+2 != t.pos {
		if t.end() || t.s[t.pos] != ':' {
			return 0, false
		}
		t.pos++
		if !t.end() || strict {
			if second, ok = t.twoDigits(); !ok || second >= 60 {
				return 0, false
			}
		}
	}
	micros := t.fraction()
	if strict {
		t.skipSpace()
		if !t.end() {
			return 0, false
		}
	}
	return hour*MicrosPerHour + int64(minute)*MicrosPerMinute + int64(second)*MicrosPerSecond + micros, true
}

// fraction reads .ffffff. It drops digits beyond microseconds.
func (t *timeScan) fraction() int64 {
	if t.end() || t.s[t.pos] != '.' {
		return 0
	}
	t.pos++
	var micros int64
	for unit := int64(100_000); t.digitAhead(); t.pos++ {
		micros += int64(t.s[t.pos]-'0') * unit
		unit /= 10
	}
	return micros
}

// offset reads ±HH[[:]MM[:SS]] and returns it in microseconds.
func (t *timeScan) offset() (int64, bool) {
	if t.pos+3 > len(t.s) || t.s[t.pos] != '+' && t.s[t.pos] != '-' {
		return 0, false
	}
	sign := int64(1)
	if t.s[t.pos] == '-' {
		sign = -1
	}
	hours, ok := t.pairAt(t.pos + 1)
	if !ok {
		return 0, false
	}
	t.pos += 3
	total := hours * MicrosPerHour
	if t.end() {
		return sign * total, true
	}
	colon := t.s[t.pos] == ':'
	if colon {
		t.pos++
	}
	minutes, ok := t.pairAt(t.pos)
	if !ok {
		if colon {
			t.pos-- // the character belongs to what follows
		}
		return sign * total, true
	}
	t.pos += 2
	total += minutes * MicrosPerMinute
	if colon && !t.end() && t.s[t.pos] == ':' {
		t.pos++
		if seconds, ok := t.pairAt(t.pos); ok {
			t.pos += 2
			total += seconds * MicrosPerSecond
		}
	}
	return sign * total, true
}

func (t *timeScan) pairAt(i int) (int64, bool) {
	if i+2 > len(t.s) || !ascii.IsDigit(t.s[i]) || !ascii.IsDigit(t.s[i+1]) {
		return 0, false
	}
	return int64(t.s[i]-'0')*10 + int64(t.s[i+1]-'0'), true
}

// ParseDate reads a text as CAST(s AS DATE) does: a date, or the date of a timestamp. If strict is
// set, only a date is accepted.
func ParseDate(s string, strict bool) (int64, bool) {
	t := timeScan{s: s}
	days, special, ok := t.date()
	if !ok || special {
		return days, ok
	}
	after := t.pos
	t.skipSpace()
	if t.end() || strict {
		return days, t.end()
	}
	t.pos = after
	if _, ok = t.timeOfDay(); ok {
		_, ok = t.zone(0, false)
	}
	return days, ok
}

// ParseTime reads a text as CAST(s AS TIME) does: a time, whose offset from UTC it ignores, or the
// time of a timestamp. If strict is set, only a time is accepted.
func ParseTime(s string, strict bool) (int64, bool) {
	t := timeScan{s: s}
	us, ok := t.clock(strict)
	if strict {
		return us, ok && us <= MicrosPerDay
	}
	if ok && t.onlyOffset() {
		return us, us <= MicrosPerDay
	}
	ts, ok := ParseTimestamp(s, false)
	if !ok || !FiniteTimestamp(ts) {
		return 0, false
	}
	_, us = SplitTimestamp(ts)
	return us, true
}

// ParseTimestamp reads a text as CAST(s AS TIMESTAMP) does or, if useOffset is set, as CAST(s AS
// TIMESTAMPTZ) in a session whose time zone is UTC. Time zones other than UTC must be given as
// offsets.
func ParseTimestamp(s string, useOffset bool) (int64, bool) {
	if us, ok := parseInstant(s); ok {
		return us, true
	}
	return scanTimestamp(s, useOffset)
}

func scanTimestamp(s string, useOffset bool) (int64, bool) {
	t := timeScan{s: s}
	days, _, ok := t.date()
	if !ok {
		return 0, false
	}
	if t.end() {
		return TimestampOfDate(days)
	}
	micros, ok := t.timeOfDay()
	if !ok {
		return 0, false
	}
	us, ok := TimestampOf(days, micros)
	if !ok {
		return 0, false
	}
	return t.zone(us, useOffset)
}

// timeOfDay reads the time that follows a date.
func (t *timeScan) timeOfDay() (int64, bool) {
	if t.s[t.pos] == ' ' || t.s[t.pos] == 'T' {
		t.pos++
	}
	t.dated = true
	micros, ok := t.clock(false)
	return micros, ok && micros <= MicrosPerDay
}

// onlyOffset reports whether the rest of the text is an offset from UTC, or Z, or empty.
func (t *timeScan) onlyOffset() bool {
	t.skipSpace()
	if !t.end() && t.s[t.pos] == 'Z' {
		t.pos++
	} else if us, ok := t.offset(); ok && max(us, -us) >= 16*MicrosPerHour {
		return false
	}
	t.skipSpace()
	return t.end()
}

// zone reads the time zone that may follow the time us. It converts us to UTC if useOffset is set,
// and ignores an offset otherwise.
func (t *timeScan) zone(us int64, useOffset bool) (int64, bool) {
	if t.end() {
		return us, true
	}
	if t.s[t.pos] == 'Z' {
		t.pos++
	} else if delta, ok := t.offset(); ok {
		if useOffset {
			if us, ok = numeric.Sub(us, delta); !ok {
				return 0, false
			}
		}
	} else if !t.utc() || !useOffset && !t.region() {
		return 0, false
	}
	t.skipSpace()
	return us, t.end()
}

// utc reads " UTC", or spaces alone.
func (t *timeScan) utc() bool {
	if t.s[t.pos] != ' ' {
		return false
	}
	t.pos++
	if len(t.s)-t.pos >= 3 && ascii.EqualFold(t.s[t.pos:t.pos+3], "utc") {
		t.pos += 3
	}
	return true
}

// region reads the name of a time zone such as Europe/Berlin if one comes next. It has no effect on
// a TIMESTAMP, which is what the clocks there show. As in PostgreSQL other words are refused,
// although DuckDB accepts any word as a time zone.
func (t *timeScan) region() bool {
	name := t.s[t.pos:]
	if end := strings.IndexByte(name, ' '); end >= 0 {
		name = name[:end]
	}
	area, city, ok := strings.Cut(name, "/")
	if !ok {
		return true
	}
	t.pos += len(name)
	return zoneName(area) && zoneName(city)
}

func zoneName(s string) bool {
	return s != "" && ascii.Lower(s[0]) >= 'a' && ascii.Lower(s[0]) <= 'z' &&
		strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789_/+-") == ""
}

// TimestampOfDate returns midnight of the day. An infinite date becomes an infinite timestamp.
func TimestampOfDate(days int64) (int64, bool) {
	switch days {
	case InfinityDate:
		return InfinityTimestamp, true
	case -InfinityDate:
		return -InfinityTimestamp, true
	}
	return TimestampOf(days, 0)
}

// TimestampOf combines a date and a time of day, and reports whether the result is in range.
func TimestampOf(days, micros int64) (int64, bool) {
	us, ok := numeric.Mul(days, MicrosPerDay)
	if !ok || us > math.MaxInt64-micros {
		return 0, false
	}
	us += micros
	return us, FiniteTimestamp(us)
}
