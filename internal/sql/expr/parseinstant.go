package expr

// parseInstant reads a timestamp as programs write it: 2026-01-02T03:04:05, maybe with up to six
// digits of a second and a Z. It gives what parseTimestamp gives, in less time. ok is false for
// everything else.
func parseInstant(s string) (us int64, ok bool) {
	const seconds = len("2026-01-02T03:04:05")
	if len(s) < seconds || s[4] != '-' || s[7] != '-' || s[10] != 'T' && s[10] != ' ' || s[13] != ':' || s[16] != ':' {
		return 0, false
	}
	century, year, month, day := twoDigitsAt(s, 0), twoDigitsAt(s, 2), twoDigitsAt(s, 5), twoDigitsAt(s, 8)
	hour, minute, second := twoDigitsAt(s, 11), twoDigitsAt(s, 14), twoDigitsAt(s, 17)
	if century > 99 || year > 99 || hour > 23 || minute > 59 || second > 59 || !validDate(int64(century*100+year), month, day) {
		return 0, false
	}
	us = daysOf(int64(century*100+year), month, day)*microsPerDay +
		int64(hour)*microsPerHour + int64(minute)*microsPerMinute + int64(second)*microsPerSecond
	rest := s[seconds:]
	if len(rest) > 1 && rest[0] == '.' {
		rest = rest[1:]
		for unit := int64(microsPerSecond / 10); unit > 0 && rest != "" && isDigit(rest[0]); unit /= 10 {
			us += int64(rest[0]-'0') * unit
			rest = rest[1:]
		}
	}
	return us, rest == "" || rest == "Z"
}

// twoDigitsAt returns the number that two digits of s stand for, or one above 99 if they are none.
func twoDigitsAt(s string, at int) int {
	high, low := s[at]-'0', s[at+1]-'0'
	if high > 9 || low > 9 {
		return 100
	}
	return int(high)*10 + int(low)
}
