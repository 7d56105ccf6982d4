package pgvalue

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Style has the settings on which the formats of values depend. The zero value has the defaults.
type Style struct {
	Zone *time.Location // nil is UTC
	// Encoding applies to the texts within the binary format. ParseText and AppendText use UTF-8,
	// because COPY converts whole lines.
	Encoding *Encoding
	Notation
}

// Notation holds the settings DateStyle, IntervalStyle and bytea_output.
type Notation struct {
	dates, order, intervals uint8
	EscapeBytea             bool
}

const byteaEscape = "escape"

const (
	datesISO = iota
	datesSQL
	datesPostgres
	datesGerman
)

const (
	orderMDY = iota
	orderDMY
	orderYMD
)

const (
	intervalsPostgres = iota
	intervalsVerbose
	intervalsSQL
	intervalsISO
)

var (
	dateStyles     = []string{"ISO", "SQL", "Postgres", "German"}
	dateOrders     = []string{"MDY", "DMY", "YMD"}
	intervalStyles = []string{"postgres", "postgres_verbose", "sql_standard", "iso_8601"}
	orderWords     = map[string]int{
		"mdy": orderMDY, "us": orderMDY, "noneuro": orderMDY, "noneuropean": orderMDY,
		"dmy": orderDMY, "euro": orderDMY, "european": orderDMY, "ymd": orderYMD,
	}
)

func indexOfWord(words []string, word string) int {
	return slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, word) })
}

// DateStyle returns the value of that setting.
func (n Notation) DateStyle() string { return dateStyles[n.dates] + ", " + dateOrders[n.order] }

// IntervalStyle returns the value of that setting.
func (n Notation) IntervalStyle() string { return intervalStyles[n.intervals] }

// WithDateStyle changes the format, the order of the fields, or both. The word DEFAULT stands for
// those of initial. It reports false for unknown or conflicting words.
func (n Notation) WithDateStyle(text string, initial Notation) (Notation, bool) {
	dates, order := -1, -1
	for word := range strings.SplitSeq(strings.ToLower(text), ",") {
		word = trim(word)
		o, isOrder := orderWords[word]
		switch d := indexOfWord(dateStyles, word); {
		case isOrder && (order < 0 || order == o):
			order = o
		case d >= 0 && (dates < 0 || dates == d):
			if dates = d; d == datesGerman {
				n.order = orderDMY
			}
		case word == "default":
			n.dates, n.order = initial.dates, initial.order
		case text != "":
			return n, false
		}
	}
	if dates >= 0 {
		n.dates = uint8(dates)
	}
	if order >= 0 {
		n.order = uint8(order)
	}
	return n, true
}

// WithIntervalStyle reports false for an unknown name.
func (n Notation) WithIntervalStyle(name string) (Notation, bool) {
	i := indexOfWord(intervalStyles, name)
	n.intervals = uint8(max(i, 0))
	return n, i >= 0
}

// Affecting returns the value of the setting that changes the input or output of a type that is not
// an array. It is empty if the defaults have the same effect.
func (n Notation) Affecting(t Type, input bool) string {
	switch isDate := t.Subtype().Definition().Category == 'D'; {
	case t.OID == Interval && (n.intervals == intervalsSQL || !input && n.intervals != intervalsPostgres):
		return n.IntervalStyle()
	case t.OID == Bytea && !input && n.EscapeBytea:
		return byteaEscape
	case isDate && input && n.order != orderMDY, isDate && !input && n.dates != datesISO:
		return n.DateStyle()
	}
	return ""
}

// NotationOf is the inverse of Affecting.
func NotationOf(setting string) (n Notation) {
	n.EscapeBytea = setting == byteaEscape
	if strings.Contains(setting, ",") {
		n, _ = n.WithDateStyle(setting, n)
	} else {
		n, _ = n.WithIntervalStyle(setting)
	}
	return n
}

// dateLayouts has what precedes the year, for each format and for the month or the day first.
var dateLayouts = [...][2]string{datesSQL: {"01/02/", "02/01/"}, datesPostgres: {"01-02-", "02-01-"}, datesGerman: {"02.01.", "02.01."}}

// appendTraditional appends a local time in a format other than ISO.
func (st Style) appendTraditional(dst []byte, v datum.Value, local time.Time, clock uint64) []byte {
	y, dayFirst := local.Year(), st.order%orderYMD
	year := uint64(max(y, 1-y))
	if st.dates == datesPostgres && v.Kind() != datum.Date {
		dst = appendClock(local.AppendFormat(dst, [...]string{"Mon Jan 02 ", "Mon 02 Jan "}[dayFirst]), clock)
		dst = appendPadded(append(dst, ' '), year, 4)
	} else if dst = appendPadded(local.AppendFormat(dst, dateLayouts[st.dates][dayFirst]), year, 4); v.Kind() != datum.Date {
		dst = appendClock(append(dst, ' '), clock)
	}
	if v.Kind() == datum.TimestampTZ {
		dst = append(append(dst, ' '), abbreviationAt(v.Int(), st.Zone)...)
	}
	if y <= 0 {
		dst = append(dst, " BC"...)
	}
	return dst
}

func abbreviationAt(micros int64, zone *time.Location) string {
	if zone == nil {
		return "UTC"
	}
	name, _ := time.UnixMicro(micros).In(zone).Zone()
	if name != zone.String() {
		return name
	}
	if inner, _, ok := strings.Cut(name, ">"); ok { // a POSIX zone is an abbreviation and an offset
		return strings.ToUpper(inner[1:])
	}
	return strings.ToUpper(strings.TrimRightFunc(name, func(r rune) bool { return !unicode.IsLetter(r) }))
}

func (n Notation) appendBytea(dst []byte, value string) []byte {
	if !n.EscapeBytea {
		return appendHex(append(dst, `\x`...), value)
	}
	for _, c := range []byte(value) {
		switch {
		case c < ' ' || c > '~':
			dst = append(dst, '\\', '0'+c>>6, '0'+c>>3&7, '0'+c&7)
		case c == '\\':
			dst = append(dst, c, c)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}
