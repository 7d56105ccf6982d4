package pgvalue

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
)

const (
	secondsPerDay = 86_400
	second        = 1_000_000 // in microseconds
	minute        = 60 * second
	hour          = 60 * minute
	day           = 24 * hour

	maxTimeText = 256 // bytes
)

var (
	errTimeRange = outOfRange("22008", "date/time value out of range")
	// The callers of the parsers replace these with errors that show the input.
	errFormat = errors.New("pgvalue: invalid format")
	errField  = errors.New("pgvalue: field out of range")
)

// timeRange describes a kind of time in Kalam's representation.
type timeRange struct {
	first, last int64 // the finite values that both PostgreSQL and Kalam can hold
	epoch       int64 // the zero of the binary format
	infinity    int64
	size        int
}

func rangeOf(k datum.Kind) timeRange {
	const first, epoch = -2_440_588, 10_957 // 4714-11-24 BC and 2000-01-01
	switch {
	case k == datum.Date:
		return timeRange{first, 2_145_042_905, epoch, math.MaxInt32, 4}
	case k == datum.Time:
		return timeRange{0, day, 0, math.MaxInt64, 8}
	}
	return timeRange{first * day, math.MaxInt64 - 1, epoch * day, math.MaxInt64, 8}
}

func (st Style) appendDateTime(dst []byte, v datum.Value) []byte {
	k, n := v.Kind(), v.Int()
	switch rangeOf(k).infinity {
	case n:
		return append(dst, "infinity"...)
	case -n:
		return append(dst, "-infinity"...)
	}
	t, offset := time.UnixMicro(n), int64(0)
	switch {
	case k == datum.Date:
		t = time.Unix(n*secondsPerDay, 0)
	case k == datum.TimestampTZ:
		offset = calendar.OffsetAt(t.Unix(), st.Zone)
	}
	t = t.Add(time.Duration(offset) * time.Second).UTC()
	clock := uint64(n%day+offset*second+8*day) % day
	if st.dates != datesISO {
		return st.appendTraditional(dst, v, t, clock)
	}
	y, m, d := t.Date()
	dst = append(appendPadded(dst, uint64(max(y, 1-y)), 4), '-')
	dst = appendPadded(append(appendPadded(dst, uint64(m), 2), '-'), uint64(d), 2)
	if k != datum.Date {
		dst = appendClock(append(dst, ' '), clock)
	}
	if k == datum.TimestampTZ {
		dst = appendOffset(dst, offset)
	}
	if y <= 0 {
		dst = append(dst, " BC"...)
	}
	return dst
}

func appendClock(dst []byte, us uint64) []byte {
	dst = append(appendPadded(dst, us/hour, 2), ':')
	dst = append(appendPadded(dst, us/minute%60, 2), ':')
	if dst = appendPadded(dst, us/second%60, 2); us%second == 0 {
		return dst
	}
	return bytes.TrimRight(appendPadded(append(dst, '.'), us%second, 6), "0")
}

// notNumber is out of the range of every field of a date or time.
const notNumber = 1 << 40

// number reads digits. It returns 0 for an empty string, and notNumber for anything else.
func number(s string) (n int64) {
	for i := range len(s) {
		if n = n*10 + int64(s[i]-'0'); s[i]-'0' > 9 || n > notNumber {
			return notNumber
		}
	}
	return n
}

// parseClock reads H:M, H:M:S, H:M:S.F or M:S.F as microseconds.
func parseClock(text string) (int64, error) {
	clock, fraction, hasFraction := strings.Cut(text, ".")
	hours, rest, _ := strings.Cut(clock, ":")
	minutes, seconds, hasSeconds := strings.Cut(rest, ":")
	h, m, s := number(hours), number(minutes), number(seconds)
	if hasFraction && !hasSeconds {
		h, m, s = 0, h, m
	}
	us := h*hour + m*minute + s*second
	if fraction != "" {
		f, err := strconv.ParseFloat(text[len(clock):], 64)
		if err != nil {
			return 0, errFormat
		}
		us += int64(math.RoundToEven(f * second))
	}
	if h > math.MaxInt64/hour || m > 59 || s > 60 || us < 0 {
		return 0, errField
	}
	return us, nil
}

func (st Style) parseDateTime(text string, t *Type) (v datum.Value, err error) {
	f, s := timeFields{kind: t.Held.Kind}, trim(text)
	if !f.readISO(s) {
		f = timeFields{kind: f.kind, order: st.order}
		switch word := strings.ToLower(s); {
		case f.kind != datum.Time && word == "infinity":
			return datum.IntOf(f.kind, rangeOf(f.kind).infinity), nil
		case f.kind != datum.Time && word == "-infinity":
			return datum.IntOf(f.kind, -rangeOf(f.kind).infinity), nil
		case f.kind != datum.Time && word == "epoch", f.kind == datum.Time && word == "allballs":
			return datum.IntOf(f.kind, 0), nil
		}
		err = f.read(s)
	}
	if err == nil {
		v, err = f.value(st.Zone)
	}
	switch {
	case errors.Is(err, errFormat):
		err = invalid("22007", "invalid input syntax for type %s: %s", strings.TrimSuffix(t.String(), " without time zone"), quoted(text))
	case errors.Is(err, errField):
		err = outOfRange("22008", "date/time field value out of range: %s", quoted(text))
	}
	return v, err
}

// timeFields collects the parts of a date or time, which may come in any order.
type timeFields struct {
	kind                 datum.Kind
	order                uint8     // of an ambiguous date
	date                 [3]string // the numbers of the date in the order of the input
	count                int       // of date
	month                int64     // if it is given by name
	clock, offset, named string    // named is the name of a time zone
	era, meridiem        string
}

// readISO reads the form that drivers send, without allocating.
func (f *timeFields) readISO(s string) bool {
	if len(s) < 10 || s[4] != '-' || s[7] != '-' || number(s[:4])+number(s[5:7])+number(s[8:10]) >= notNumber {
		return false
	}
	if f.date, f.count = [3]string{s[:4], s[5:7], s[8:10]}, 3; len(s) == 10 {
		return true
	}
	if len(s) < 16 || s[10] != ' ' && s[10] != 'T' || s[13] != ':' {
		return false
	}
	rest := strings.TrimLeft(s[11:], digits+":.")
	if f.clock, f.offset = s[11:len(s)-len(rest)], trim(rest); f.offset == "Z" {
		f.offset = "+0"
	}
	_, ok := parseOffset(f.offset)
	return len(f.clock) >= 5 && (rest == "" || ok && f.offset[0] < '0')
}

var timeToken = regexp.MustCompile(`(?i)^[\s,]*(?:` +
	`t?(\d+:\d+(?::\d+)?(?:\.\d*)?)|` + // a time of day
	`(\d+[-/.](?:\d+|[a-z]+)[-/.]\d+|[a-z]+[-/.]\d+[-/.]\d+)|` + // a date
	`t?(\d+(?:\.\d+)?)|` + // a number
	`([-+]\s*\d[\d:]*)|` + // an offset
	`([a-z]+(?:[-+/_\d][-+/:\w]*)?))`) // a word

func (f *timeFields) read(s string) (err error) {
	if len(s) > maxTimeText {
		return errFormat
	}
	for s != "" && err == nil {
		m := timeToken.FindStringSubmatch(s)
		switch {
		case m == nil:
			return errFormat
		case m[1] != "":
			err = setOnce(&f.clock, m[1])
		case m[2] != "":
			err = f.readDate(strings.FieldsFunc(m[2], func(r rune) bool { return r < '0' })...)
		case m[3] != "":
			err = f.readNumber(m[3])
		case m[4] != "":
			err = setOnce(&f.offset, m[4])
		default:
			err = f.readWord(m[5])
		}
		s = s[len(m[0]):]
	}
	return err
}

func setOnce(field *string, value string) error {
	if *field != "" {
		return errFormat
	}
	*field = value
	return nil
}

func (f *timeFields) hasDate() bool { return f.count+int(min(f.month, 1)) == len(f.date) }

func (f *timeFields) readDate(parts ...string) error {
	for _, part := range parts {
		switch {
		case f.hasDate():
			return errFormat
		case part[0] <= '9':
			f.date[f.count] = part
			f.count++
		default:
			if f.month != 0 || monthOf(part) == 0 {
				return errFormat
			}
			f.month = monthOf(part)
		}
	}
	return nil
}

// readNumber reads a part of a date, or a date or time without separators.
func (f *timeFields) readNumber(s string) error {
	whole, fraction := cutDigits(s)
	switch n := len(whole); {
	case (f.hasDate() || f.kind == datum.Time) && (n == 4 || n == 6):
		return setOnce(&f.clock, s[:2]+":"+s[2:4]+":"+s[4:])
	case fraction != "":
		return errFormat
	case n >= 6 && f.count == 0 && f.month == 0:
		f.order = orderYMD
		return f.readDate(s[:n-4], s[n-4:n-2], s[n-2:])
	}
	return f.readDate(s)
}

// monthOf returns the number of the month with a name, or 0.
func monthOf(word string) int64 {
	for m := time.January; m <= time.December; m++ {
		if name := m.String(); strings.EqualFold(word, name) || strings.EqualFold(word, name[:3]) ||
			m == time.September && strings.EqualFold(word, "sept") {
			return int64(m)
		}
	}
	return 0
}

func (f *timeFields) readWord(word string) error {
	switch lower := strings.ToLower(word); lower {
	case "ad", "bc":
		return setOnce(&f.era, lower)
	case "am", "pm":
		return setOnce(&f.meridiem, lower)
	case "now", "today", "tomorrow", "yesterday":
		return unsupported("the date/time value %s is supported only in a constant; use now() or current_date", quoted(word))
	case "at", "on", "sun", "sunday", "mon", "monday", "tue", "tues", "tuesday", "wed", "weds", "wednesday",
		"thu", "thur", "thurs", "thursday", "fri", "friday", "sat", "saturday":
		return nil
	}
	if monthOf(word) != 0 {
		return f.readDate(word)
	}
	return setOnce(&f.named, word)
}

// days returns the date as days since 1970.
func (f *timeFields) days() (int64, error) {
	year, m, d := f.date[2], number(f.date[0]), number(f.date[1])
	switch yearFirst := len(f.date[0]) > 2 || f.order == orderYMD && (f.month == 0 || len(f.date[1]) <= 2); {
	case !f.hasDate():
		return 0, errFormat
	case f.month != 0 && yearFirst:
		year, m = f.date[0], f.month
	case f.month != 0:
		year, m, d = f.date[1], f.month, m
	case yearFirst:
		year, m, d = f.date[0], d, number(year)
	case f.order == orderDMY:
		m, d = d, m
	}
	y := number(year)
	switch {
	case len(year) <= 2 && f.era != "bc":
		y = 1970 + (y+30)%100
	case y == 0 || y > math.MaxInt32:
		return 0, errField
	case f.era == "bc":
		y = 1 - y
	}
	t := time.Date(int(y), time.Month(m), int(d), 0, 0, 0, 0, time.UTC)
	if m < 1 || m > 12 || t.Day() != int(d) {
		return 0, errField
	}
	return t.Unix() / secondsPerDay, nil
}

func (f *timeFields) timeOfDay() (int64, error) {
	us, err := parseClock(f.clock)
	switch {
	case f.clock == "" && f.kind == datum.Time:
		return 0, errFormat
	case us > day || f.meridiem != "" && us >= 13*hour:
		return 0, errField
	case f.meridiem == "am":
		us %= 12 * hour
	case f.meridiem == "pm":
		us = us%(12*hour) + 12*hour
	}
	return us, err
}

// offsetAt returns the offset that the input gives, or else that of zone.
func (f *timeFields) offsetAt(local int64, zone *time.Location) (offset int64, err error) {
	switch {
	case f.offset != "" && f.named != "":
		return 0, errFormat
	case f.offset != "":
		if offset, ok := parseOffset(f.offset); ok {
			return offset, nil
		}
		return 0, outOfRange("22009", "time zone displacement out of range: %s", quoted(f.offset))
	case f.named != "":
		if zone, err = PinnedZone(f.named); err != nil && !strings.Contains(f.named, "/") {
			return 0, errFormat
		}
	}
	return calendar.LocalOffset(local, zone), err
}

func (f *timeFields) value(zone *time.Location) (datum.Value, error) {
	days, dateErr := f.days()
	if f.kind == datum.Time && f.count == 0 && f.month == 0 {
		dateErr = nil
	}
	n, clockErr := f.timeOfDay()
	offset, zoneErr := f.offsetAt(days*secondsPerDay+n/second, zone)
	if err := cmp.Or(clockErr, dateErr, zoneErr); err != nil {
		return datum.Value{}, err
	}
	switch {
	case f.kind == datum.Time:
	case f.kind == datum.Date:
		n = days
	case max(days, -days) > math.MaxInt64/day:
		return datum.Value{}, errField
	case f.kind == datum.TimestampTZ:
		n += days*day - offset*second
	default:
		n += days * day
	}
	if r := rangeOf(f.kind); n < r.first || n > r.last || days < rangeOf(datum.Date).first-1 {
		return datum.Value{}, errField
	}
	return datum.IntOf(f.kind, n), nil
}
