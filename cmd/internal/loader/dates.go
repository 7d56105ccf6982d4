package loader

import (
	"bytes"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

var dateOrders = [...]tabular.DateOrder{tabular.DayFirst, tabular.MonthFirst, tabular.YearFirst}

// dates is what the dates and timestamps of a column have in common.
type dates struct {
	count   int                  // values that are dates in one of the orders
	valid   [len(dateOrders)]int // and in each of them
	foreign bool                 // a value is not written as YYYY-MM-DD
	example string               // the first such value, or the first with a short year

	ambiguous bool // a value is another day if the month comes first
	short     bool // a year has two digits
	dotted    int  // values such as 31.12.2024
	versions  bool // a value such as 2024.1.15 may be a version

	timed, zoned int
	offset       bool // a zone is not UTC
	fine         bool // a value has more than microseconds

	iso [len(dateOrders)][]byte
}

// add counts text and reports true if it is a date.
func (s *dates) add(text []byte) bool {
	if len(text) < 6 || len(text) > 64 {
		return false
	}
	date, ok := tabular.ScanDate(string(text))
	if !ok {
		return false
	}
	var valid [len(dateOrders)]bool
	var time clock
	for i, order := range dateOrders {
		if s.iso[i], ok = date.AppendISO(s.iso[i][:0], order); !ok {
			continue
		}
		if valid[i] = i > 0 && valid[0] && bytes.Equal(s.iso[i], s.iso[0]); !valid[i] {
			time, valid[i] = checkInstant(s.iso[i], time)
		}
		if valid[i] {
			s.valid[i]++
		}
	}
	if !slices.Contains(valid[:], true) {
		return false
	}
	s.count++
	s.ambiguous = s.ambiguous || valid[0] && valid[1] && !bytes.Equal(s.iso[0], s.iso[1])
	s.addForm(text, &date, time)
	return true
}

func (s *dates) addForm(text []byte, date *tabular.Date, time clock) {
	iso := len(text) >= 10 && text[4] == '-' && text[7] == '-' && text[9] >= '0' && text[len(text)-1]|0x20 != 'm'
	if !iso && !s.foreign || date.ShortYear() && !s.short {
		s.foreign, s.example = true, string(text)
	}
	s.short = s.short || date.ShortYear()
	if date.Separator == '.' {
		s.dotted++
		s.versions = s.versions || bytes.IndexByte(text, '.') == 4
	}
	if time.written {
		s.timed++
	}
	if time.zone != "" {
		s.zoned++
	}
	s.offset, s.fine = s.offset || strings.Trim(time.zone, "ZUTCGM+-0:") != "", s.fine || time.fine
}

// checkInstant reports whether the server reads YYYY-MM-DD and what follows it, and returns the
// time of day, or else fallback.
func checkInstant(iso []byte, fallback clock) (time clock, ok bool) {
	if len(iso) > len("2006-01-02") {
		if time, ok = scanClock(iso[len("2006-01-02 "):]); !ok {
			return fallback, false
		}
	}
	if _, err := datum.FromJSONText(string(iso), datum.Type{Kind: datum.TimestampTZ}); err != nil {
		return fallback, false
	}
	return time, true
}

// proven returns the order that the values allow alone, and "" if they allow both or neither.
func (s *dates) proven() tabular.DateOrder {
	day, month := s.valid[0] == s.count, s.valid[1] == s.count
	if s.short || day == month {
		return ""
	}
	if day {
		return tabular.DayFirst
	}
	return tabular.MonthFirst
}

// order returns the order of a column, and "" if its dates are ambiguous. others are the orders
// that the columns of the file prove; european says that it has semicolons or decimal commas.
func (s *dates) order(others []tabular.DateOrder, european bool) tabular.DateOrder {
	switch {
	case s.proven() != "" || s.short || s.valid[0] < s.count:
		return s.proven()
	case !s.ambiguous:
		return tabular.DayFirst
	case len(others) == 1:
		return others[0]
	}
	return choice(len(others) == 0 && european && s.dotted == s.count, tabular.DayFirst)
}

// typeWith returns the type that keeps every value in the given order, and TEXT if there is none.
func (s *dates) typeWith(order tabular.DateOrder) datum.Type {
	switch {
	case s.valid[slices.Index(dateOrders[:], order)] < s.count, s.fine:
	case s.zoned == s.count:
		return datum.Type{Kind: datum.TimestampTZ}
	case s.zoned > 0: // the zone of the others is unknown
	case s.timed > 0:
		return datum.Type{Kind: datum.Timestamp}
	default:
		return datum.Type{Kind: datum.Date}
	}
	return datum.Type{Kind: datum.Text}
}

// times is what the times of day in a column have in common.
type times struct {
	count   int
	certain bool // a value has seconds or a leading zero: 3:45 alone may be a duration or a score
	fine    bool
}

// add counts text and reports true if it is a time of day.
func (s *times) add(text []byte) bool {
	time, ok := scanClock(text)
	if !ok || time.zone != "" {
		return false
	}
	s.count++
	s.certain, s.fine = s.certain || time.seconds || text[0] == '0' && text[1] != ':', s.fine || time.fine
	return true
}

// clock is the form of a time of day.
type clock struct {
	written, seconds bool
	fine             bool // it has more than microseconds
	zone             string
}

// scanClock reads H:MM[:SS[.F]] and a zone, which is Z, UTC, GMT or an offset.
func scanClock(text []byte) (c clock, ok bool) {
	hour := bytes.IndexByte(text[:min(len(text), 3)], ':')
	if hour < 1 || !within(text[:hour], "23") || len(text) < hour+3 || !within(text[hour+1:hour+3], "59") {
		return c, false
	}
	text, c.written = text[hour+3:], true
	if c.seconds = len(text) >= 3 && text[0] == ':' && within(text[1:3], "59"); c.seconds {
		if text = text[3:]; len(text) > 1 && text[0] == '.' {
			rest := bytes.TrimLeft(text[1:], "0123456789")
			text, c.fine = rest, len(bytes.TrimRight(text[1:len(text)-len(rest)], "0")) > 6
		}
	}
	c.zone = string(bytes.TrimSpace(text))
	offset := len(c.zone) > 2 && (c.zone[0] == '+' || c.zone[0] == '-') && strings.Trim(c.zone[1:], "0123456789:") == ""
	return c, offset || c.zone == "" || c.zone == "Z" || c.zone == "UTC" || c.zone == "GMT"
}

// within reports whether text is one or two digits that are not greater than most.
func within(text []byte, most string) bool {
	last := text[len(text)-1]
	return text[0] >= '0' && last >= '0' && last <= '9' && (len(text) == 1 || string(text) <= most)
}
