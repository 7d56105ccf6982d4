package datum

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// An INTERVAL is held as the text that DuckDB prints for it, because neither Parquet nor Iceberg has
// a type for signed months, days and microseconds.

// IntervalOf returns an INTERVAL.
func IntervalOf(months, days int32, us int64) Value {
	text := make([]byte, 0, 64)
	for i, n := range [...]int32{months / 12, months % 12, days} {
		if n == 0 {
			continue
		}
		text = append(strconv.AppendInt(append(text, ' '), int64(n), 10), [...]string{" year", " month", " day"}[i]...)
		if n != 1 && n != -1 {
			text = append(text, 's')
		}
	}
	if us != 0 || len(text) == 0 {
		sign, u := "", uint64(us)
		if us < 0 {
			sign, u = "-", -u
		}
		text = fmt.Appendf(text, " %s%02d:%02d:%02d", sign, u/calendar.MicrosPerHour, u/calendar.MicrosPerMinute%60, u/calendar.MicrosPerSecond%60)
		if f := u % calendar.MicrosPerSecond; f != 0 {
			text = append(text, strings.TrimRight(fmt.Sprintf(".%06d", f), "0")...)
		}
	}
	return Value{kind: Interval, str: string(text[1:])}
}

// IntervalParts returns the fields of an INTERVAL.
func (v Value) IntervalParts() (months, days int32, us int64) {
	for rest := v.str; rest != ""; {
		number, unit, _ := strings.Cut(rest, " ")
		if unit == "" {
			return months, days, clockMicros(number)
		}
		n, _ := strconv.Atoi(number)
		switch _, rest, _ = strings.Cut(unit, " "); unit[0] {
		case 'y':
			months += 12 * int32(n)
		case 'm':
			months += int32(n)
		default:
			days = int32(n)
		}
	}
	return months, days, 0
}

func clockMicros(clock string) (us int64) {
	clock, negative := strings.CutPrefix(clock, "-")
	clock, fraction, _ := strings.Cut(clock, ".")
	for field := range strings.SplitSeq(clock, ":") {
		n, _ := strconv.ParseInt(field, 10, 64)
		us = 60*us + n
	}
	for i := range 6 {
		if us *= 10; i < len(fraction) {
			us += int64(fraction[i] - '0')
		}
	}
	if negative {
		return -us
	}
	return us
}

// intervalLength returns the length by which intervals compare. A month counts as 30 days.
func intervalLength(v Value) (days, us int64) {
	m, d, us := v.IntervalParts()
	return 30*int64(m) + int64(d) + numeric.FloorDiv(us, calendar.MicrosPerDay), numeric.Modulo(us, calendar.MicrosPerDay)
}

func intervalKey(v Value) string {
	days, us := intervalLength(v)
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), uint64(days)^1<<63), uint64(us)))
}

// canonicalInterval returns the same value for all intervals of the length of v.
func canonicalInterval(v Value) Value {
	clamp := func(n int64) int64 { return max(math.MinInt32, min(n, math.MaxInt32)) }
	length, us := intervalLength(v)
	days := clamp(length)
	months := clamp((length - days) / 30)
	return IntervalOf(int32(months), int32(days), us+(length-days-30*months)*calendar.MicrosPerDay)
}

var isoDuration = regexp.MustCompile(strings.ReplaceAll(`^(-?)P(?:nY)?(?:nM)?(?:nW)?(?:nD)?(?:T(?:nH)?(?:nM)?(?:nS)?)?$`, "n", `(-?\d+(?:\.\d+)?)`))

// readInterval is parseInterval, but also accepts what PostgreSQL prints and ISO 8601 durations.
func readInterval(s string) (Value, bool) {
	if v, ok := parseInterval(s); ok {
		return v, true
	}
	if v := IntervalOf(Value{str: s}.IntervalParts()); v.str == s { // it has more than nine digits of hours
		return v, true
	}
	m := isoDuration.FindStringSubmatch(s)
	if m == nil {
		return parseInterval(strings.ReplaceAll(" "+strings.TrimPrefix(s, "@"), " +", " "))
	}
	var words []string
	for i, unit := range []string{"year", "month", "week", "day", "hour", "minute", "second"} {
		if m[i+2] != "" {
			words = append(words, m[i+2], unit)
		}
	}
	if m[1] != "" {
		words = append(words, "ago")
	}
	return parseInterval(strings.Join(words, " "))
}

// hasWordsAfterClock reports whether the text of an interval has a part that a cast ignores.
func hasWordsAfterClock(s string) bool {
	_, rest, _ := strings.Cut(s, ":")
	return strings.Trim(strings.TrimSpace(rest), "0123456789:.") != ""
}

// CombineIntervals returns a + factor * b. A NULL a counts as zero.
func CombineIntervals(a, b Value, factor int64) (Value, error) {
	var p calendar.Span
	p.Months, p.Days, p.Micros = a.IntervalParts()
	months, days, us := b.IntervalParts()
	if !p.AddMultiple(months, days, us, factor) {
		return Value{}, problem.New(problem.OutOfRange, "the result is out of the range of INTERVAL")
	}
	return IntervalOf(p.Months, p.Days, p.Micros), nil
}

// IntervalSeconds is extract(epoch FROM v), in which a year has 365.25 days.
func IntervalSeconds(v Value) (Value, error) {
	months, days, us := v.IntervalParts()
	seconds := int64(months/12)*31_557_600 + (30*int64(months%12)+int64(days))*86_400
	return FloatOf(Double, float64(seconds)+float64(us)/calendar.MicrosPerSecond), nil
}

// CheckGroupKey refuses intervals as keys of incremental groups, which show the Canonical form of their
// key. That form can have another text than all rows of the group.
func CheckGroupKey(t Type) error {
	if t.Base().Kind != Interval {
		return nil
	}
	return problem.New(problem.Unsupported, "only a SELECT can group by an INTERVAL").WithHint("group by extract(epoch FROM value)")
}

func parseInterval(s string) (Value, bool) {
	months, days, us, ok := calendar.ParseInterval(s)
	if !ok {
		return Value{}, false
	}
	return IntervalOf(months, days, us), true
}
