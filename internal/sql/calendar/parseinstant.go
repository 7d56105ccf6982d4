package calendar

import "kalamlog.dev/kalam/internal/format/ascii"

// parseInstant reads a timestamp as programs write it: 2026-01-02T03:04:05, maybe with up to six
// digits of a second and a Z. It has the result of ParseTimestamp, but is faster. ok is false for
// everything else.
func parseInstant(s string) (us int64, ok bool) {
	const seconds = len("2026-01-02T03:04:05")
	if len(s) < seconds || s[4] != '-' || s[7] != '-' || s[10] != 'T' && s[10] != ' ' || s[13] != ':' || s[16] != ':' {
		return 0, false
	}
	century, year, month, day := TwoDigitsAt(s, 0), TwoDigitsAt(s, 2), TwoDigitsAt(s, 5), TwoDigitsAt(s, 8)
	hour, minute, second := TwoDigitsAt(s, 11), TwoDigitsAt(s, 14), TwoDigitsAt(s, 17)
	if century > 99 || year > 99 || hour > 23 || minute > 59 || second > 59 || !ValidDate(int64(century*100+year), month, day) {
		return 0, false
	}
	us = DaysOf(int64(century*100+year), month, day)*MicrosPerDay +
		int64(hour)*MicrosPerHour + int64(minute)*MicrosPerMinute + int64(second)*MicrosPerSecond
	rest := s[seconds:]
	if len(rest) > 1 && rest[0] == '.' {
		rest = rest[1:]
		for unit := int64(MicrosPerSecond / 10); unit > 0 && rest != "" && ascii.IsDigit(rest[0]); unit /= 10 {
			us += int64(rest[0]-'0') * unit
			rest = rest[1:]
		}
	}
	return us, rest == "" || rest == "Z"
}

// TwoDigitsAt returns the number that two digits of s stand for, or one above 99 if they are none.
func TwoDigitsAt(s string, at int) int {
	high, low := s[at]-'0', s[at+1]-'0'
	if high > 9 || low > 9 {
		return 100
	}
	return int(high)*10 + int(low)
}
