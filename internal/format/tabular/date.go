package tabular

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// DateOrder is what comes first in the dates of a file.
type DateOrder string

// The orders.
const (
	DayFirst   DateOrder = "dmy" // 31/12/2024
	MonthFirst DateOrder = "mdy" // 12/31/2024
	YearFirst  DateOrder = "ymd" // 24/12/31
)

// Date is a date as a file writes it, perhaps with a time of day.
type Date struct {
	parts     [3]string // numbers or the name of a month, in the order of the text
	clock     string    // what follows the date, on the 24-hour clock
	Separator byte      // after the first part
}

// ScanDate splits a text such as 31.12.2024, 2024/12/31 10:00 or Tue, Dec 31, 2024 into its parts.
func ScanDate(text string) (d Date, ok bool) {
	text = withoutWeekday(text)
	var gaps [2]string
	for i := range d.parts {
		n := max(leadingDigits(text), leadingLetters(text))
		if n == 0 || n > 4 && isDigit(text[0]) { // a year after 9999 has only the ISO form
			return d, false
		}
		if d.parts[i], text = text[:n], text[n:]; !isDigit(d.parts[i][0]) {
			if _, known := monthOf(d.parts[i]); !known {
				return d, false
			}
		}
		if i < len(gaps) {
			rest := strings.TrimLeft(text, " ./-,")
			if gaps[i], text = text[:len(text)-len(rest)], rest; gaps[i] == "" {
				return d, false
			}
		}
	}
	d.Separator = gaps[0][0]
	numeric := isDigit(d.parts[0][0]) && isDigit(d.parts[1][0])
	if !isDigit(d.parts[2][0]) || numeric && (gaps[0] != gaps[1] || d.Separator == ' ' || d.Separator == ',') {
		return d, false
	}
	if text == "" {
		return d, true
	}
	clock := strings.TrimLeft(text, ", T")
	d.clock, ok = clockOf(clock)
	return d, ok && len(clock) < len(text) && leadingDigits(clock) > 0
}

// ShortYear reports whether the year has two digits, so that its century is unknown.
func (d *Date) ShortYear() bool { return len(d.parts[2]) < 4 && leadingDigits(d.parts[0]) < 4 }

// AppendISO appends the date as YYYY-MM-DD, followed by its time. The order applies only where the
// text does not show it. A year of two digits is one from 1970 to 2069, as in PostgreSQL.
func (d *Date) AppendISO(dst []byte, o DateOrder) (iso []byte, ok bool) {
	year, month, day := d.parts[2], d.parts[1], d.parts[0]
	switch first := leadingDigits(d.parts[0]); {
	case first > 2, first > 0 && o == YearFirst:
		year, day = day, year
	case first == 0, o == MonthFirst && isDigit(month[0]):
		month, day = day, month
	}
	m, known := monthOf(month)
	n, err := strconv.Atoi(day)
	if err != nil || !known || n > 31 || len(day) > 2 || len(month) > 2 && isDigit(month[0]) || len(year) != 2 && len(year) != 4 {
		return dst, false
	}
	switch {
	case len(year) == 4:
	case year < "70":
		dst = append(dst, "20"...)
	default:
		dst = append(dst, "19"...)
	}
	dst = append(append(dst, year...), '-', byte('0'+m/10), byte('0'+m%10), '-', byte('0'+n/10), byte('0'+n%10))
	if d.clock != "" {
		dst = append(append(dst, ' '), d.clock...)
	}
	return dst, true
}

func leadingLetters(text string) int {
	n := 0
	for n < len(text) && text[n]|0x20 >= 'a' && text[n]|0x20 <= 'z' {
		n++
	}
	return n
}

func withoutWeekday(text string) string {
	n := leadingLetters(text)
	for day := time.Sunday; n >= 3 && day <= time.Saturday; day++ {
		if name := day.String(); n <= len(name) && strings.EqualFold(text[:n], name[:n]) {
			return strings.TrimLeft(text[n:], ", ")
		}
	}
	return text
}

// monthOf reads a number, or an English name or its beginning.
func monthOf(text string) (int, bool) {
	if n, err := strconv.Atoi(text); err == nil {
		return n, n >= 1 && n <= 12
	}
	for m := time.January; m <= time.December; m++ {
		if len(text) >= 3 && len(text) <= len(m.String()) && strings.EqualFold(text, m.String()[:len(text)]) {
			return int(m), true
		}
	}
	return 0, false
}

// clockOf turns a time of the 12-hour clock into one of 24 hours, and leaves others as they are.
func clockOf(text string) (string, bool) {
	text = strings.TrimSpace(text)
	if !strings.ContainsAny(text, "Mm") {
		return text, true
	}
	upper := strings.ToUpper(strings.ReplaceAll(text, ".", ""))
	half := strings.TrimSpace(upper[max(len(upper)-2, 0):])
	if half != "AM" && half != "PM" {
		return text, true
	}
	hour, rest, _ := strings.Cut(strings.TrimSpace(strings.TrimRight(text, "AaPpMm.")), ":")
	h, err := strconv.Atoi(hour)
	if err != nil || h < 1 || h > 12 {
		return "", false
	}
	if h %= 12; half == "PM" {
		h += 12
	}
	if rest == "" {
		rest = "00"
	}
	return fmt.Sprintf("%02d:%s", h, rest), true
}

// EpochUnit is what numbers count that stand for a time: since 1970, in UTC.
type EpochUnit string

// EpochUnits are the units with what one of them has in nanoseconds.
var EpochUnits = map[EpochUnit]int64{"s": 1e9, "ms": 1e6, "us": 1e3, "ns": 1}

// instant turns a number into a timestamp as a JSON string.
func (u EpochUnit) instant(text []byte) ([]byte, bool) {
	whole, fraction, _ := bytes.Cut(text, []byte{'.'})
	n, err := strconv.ParseInt(string(whole), 10, 64)
	if err != nil {
		return nil, false
	}
	perSecond := int64(time.Second) / EpochUnits[u]
	at := time.Unix(n/perSecond, n%perSecond*EpochUnits[u]).UTC()
	if len(fraction) > 0 {
		part, err := strconv.ParseFloat("0."+string(fraction), 64)
		if err != nil {
			return nil, false
		}
		if n < 0 || whole[0] == '-' {
			part = -part
		}
		at = at.Add(time.Duration(part * float64(EpochUnits[u])))
	}
	if at.Year() < 1 || at.Year() > 9999 {
		return nil, false
	}
	return at.AppendFormat(nil, `"2006-01-02T15:04:05.999999Z"`), true
}
