package pgeval

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// pictureReader reads a text by a date format.
type pictureReader struct {
	rest     string
	skipped  int  // spaces that no separator of the format has accounted for
	negative bool // the last separator was a minus sign
	fields   map[string]int64
}

func toDate(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	wall, _, err := readPicture(b, v[0].Str(), v[1].Str())
	if err != nil {
		return datum.Value{}, err
	}
	return timeValue(datum.Date, wall)
}

func toTimestamp(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	wall, f, err := readPicture(b, v[0].Str(), v[1].Str())
	if err != nil {
		return datum.Value{}, err
	}
	if f["sign"] != 0 || f["TZM"] != 0 {
		zone = time.FixedZone("", int(cmp.Or(f["sign"], 1)*(3600*f["TZH"]+60*f["TZM"])))
	}
	return timeValue(datum.TimestampTZ, fromWallClock(wall, zone))
}

func readPicture(b *meter.Budget, text, picture string) (wall time.Time, fields map[string]int64, err error) {
	items, err := parsePicture(b, picture)
	r := pictureReader{rest: text, fields: map[string]int64{}}
	for i := 0; i < len(items) && r.rest != "" && err == nil; i++ {
		if i == 0 || items[i].key != "" {
			r.skipSpaces()
		}
		if items[i].key == "" {
			r.literal(items[i])
			continue
		}
		fixed := i+1 < len(items) && (pictureWidths[items[i+1].key] != 0 || strings.Contains(decimalDigits, items[i+1].written))
		err = r.field(items[i], fixed && !items[i].compact && items[i].ordinal == "")
		r.skipped, r.negative = 0, false
		r.skipSpaces()
	}
	wall, rangeErr := assembleTime(r.fields)
	return wall, r.fields, cmp.Or(err, rangeErr)
}

func (r *pictureReader) skipSpaces() {
	for cutAny(&r.rest, " ", "\t", "\n", "\r") != "" {
		r.skipped++
	}
}

func startsWithSeparator(s string) bool {
	return s != "" && s[0] < utf8.RuneSelf && !isAlphanumeric(rune(s[0]))
}

func (r *pictureReader) literal(item pictureItem) {
	separator := !item.quoted && startsWithSeparator(item.written)
	if separator && startsWithSeparator(r.rest) || !separator && r.skipped <= 0 {
		r.negative = cutCharacter(&r.rest) == "-"
	} else {
		r.skipped--
	}
}

func (r *pictureReader) set(field string, n int64) error {
	if old := r.fields[field]; old != 0 && old != n {
		return invalid("22007", "conflicting values for a field in the format")
	}
	r.fields[field] = n
	return nil
}

func (r *pictureReader) mismatch(key string) error {
	return invalid("22007", "invalid value %.20q for %q", r.rest, key)
}

// field reads one field. If fixed is true, another number follows without a separator.
func (r *pictureReader) field(item pictureItem, fixed bool) error {
	const (
		months = "January February March April May June July August September October November December"
		days   = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday"
	)
	switch key := item.key; key {
	case "MONTH", "MON":
		return r.word(key, "MM", months)
	case "DAY", "DY":
		return r.word(key, "D", days)
	case "AM", "PM", "A.M.", "P.M.":
		return r.word(key, "half", choose(len(key) == 2, "AM PM", "A.M. P.M."))
	case "AD", "BC", "A.D.", "B.C.":
		return r.word(key, "era", choose(len(key) == 2, "AD BC", "A.D. B.C."))
	case "TZH":
		sign := cutAny(&r.rest, "+", "-")
		r.fields["sign"] = choose[int64](sign == "-" || sign == "" && r.negative && r.skipped > 0, -1, 1)
		return r.number(item, 2, fixed)
	case "YYYY", "YY", "MM", "DD", "DDD", "D", "Q", "HH24", "HH12", "HH", "MI", "SS", "MS", "US", "FF6", "TZM", "IYYY", "IW", "ID":
		return r.number(item, pictureWidths[key], fixed)
	}
	return unsupported("reading the format %s", item.written)
}

// word sets a field to the position of the next word among some.
func (r *pictureReader) word(key, field, words string) error {
	for i, word := range strings.Fields(words) {
		if key == "MON" || key == "DY" {
			word = word[:3]
		}
		if len(r.rest) >= len(word) && strings.EqualFold(r.rest[:len(word)], word) {
			r.rest = r.rest[len(word):]
			return r.set(field, int64(i+1))
		}
	}
	return r.mismatch(key)
}

func (r *pictureReader) number(item pictureItem, width int, fixed bool) error {
	size := len(r.rest) - len(strings.TrimLeft(strings.TrimLeft(r.rest, "+-"), decimalDigits))
	if fixed {
		size = choose(size < width, 0, width)
	}
	n, err := strconv.ParseInt(r.rest[:size], 10, 32)
	if err != nil {
		return r.mismatch(item.key)
	}
	r.rest = r.rest[min(size+len(item.ordinal), len(r.rest)):]
	switch key := item.key; {
	case key == "YY" && size < 4:
		return r.set("YYYY", n+choose[int64](n >= 520, 1000, choose[int64](n >= 70 && n < 100, 1900, 2000)))
	case key == "YY":
		return r.set("YYYY", n)
	case key == "HH" || key == "HH12":
		return cmp.Or(r.set("HH24", n), r.set("twelve", 1))
	case item.isFraction():
		n *= int64(math.Pow10(6 - min(size, width)))
	}
	return r.set(item.key, n)
}

func assembleTime(f map[string]int64) (time.Time, error) {
	hour, fraction := f["HH24"], f["MS"]+f["US"]+f["FF6"]
	if f["twelve"]+f["half"] != 0 {
		if hour < 1 || hour > 12 {
			return time.Time{}, invalid("22007", "hour %d is invalid for the 12-hour clock", hour)
		}
		hour = hour%12 + f["half"]/2*12
	}
	if min(hour, f["MI"], f["SS"], fraction, f["TZH"], f["TZM"]) < 0 || hour > 23 || f["TZH"] > 15 ||
		max(f["MI"], f["SS"], f["TZM"]) > 59 || fraction >= microsPerSecond {
		return time.Time{}, errFieldRange
	}
	date, err := assembleDate(f)
	return addMicros(date, (3600*hour+60*f["MI"]+f["SS"])*microsPerSecond+fraction), err
}

func assembleDate(f map[string]int64) (t time.Time, err error) {
	year := int(f["YYYY"]+f["IYYY"]) * choose(f["era"] == 2, -1, 1)
	year += choose(year < 0, 1, 0)
	month, day := time.Month(cmp.Or(f["MM"], 1)), int(cmp.Or(f["DD"], 1))
	switch {
	case f["IYYY"]|f["IW"]|f["ID"] != 0 && f["YYYY"]|f["MM"]|f["DD"]|f["DDD"] != 0:
		return t, invalid("22007", "invalid combination of date conventions")
	case f["IW"] != 0 && (f["D"] != 0 || f["ID"] < 0 || f["ID"] > 7), f["DDD"] != 0 && (f["MM"]|f["DD"] != 0 || year == 0):
		return t, unsupported("this combination of date fields")
	case f["IW"] != 0:
		monday := 4 - int(midnight(year, 1, 4).Weekday()+6)%7
		return midnight(year, 1, monday+int(7*(f["IW"]-1)+max(f["ID"]-1, 0))), nil
	case f["DDD"] != 0:
		t = midnight(year, 1, int(f["DDD"]))
		return t, choose(t.Year() == year, nil, errFieldRange)
	}
	t = midnight(year, month, day)
	return t, choose(t.Month() == month && t.Day() == day, nil, errFieldRange)
}
