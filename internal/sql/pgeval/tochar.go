package pgeval

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func pictureFunctions() []builtin.Extension {
	return slices.Concat(
		zoned("pg_time_to_char(ANY, TEXT) TEXT", timeToChar),
		zoned("pg_to_timestamp(TEXT, TEXT) TIMESTAMPTZ", toTimestamp),
		[]builtin.Extension{
			define("pg_to_date(TEXT, TEXT) DATE", toDate),
			define("pg_number_to_char(ANY, TEXT) TEXT", numberToChar),
		},
	)
}

// pictureItem is a field of a date format, or one literal character.
type pictureItem struct {
	key     string // in upper case; empty for a literal
	written string
	quoted  bool
	compact bool   // it has the prefix FM
	ordinal string // its suffix TH or th
}

// pictureKeys has the spellings of fields by their first byte, each before its own prefixes.
var pictureKeys = func() (keys [256][]string) {
	const upper = `A.D. A.M. AD AM B.C. BC CC DAY DDD DD DY D FF1 FF2 FF3 FF4 FF5 FF6 FX HH24 HH12 HH IDDD ID IW IYYY IYY IY I
		J MI MM MONTH MON MS OF P.M. PM Q RM SSSSS SSSS SS TZH TZM TZ US WW W Y,YYY YYYY YYY YY Y `
	for key := range strings.FieldsSeq("Day Dy Month Mon " + upper + strings.ToLower(upper)) {
		keys[key[0]] = append(keys[key[0]], key)
	}
	return keys
}()

// cutAny removes the first of the prefixes that s has, and returns it.
func cutAny(s *string, prefixes ...string) string {
	for _, prefix := range prefixes {
		if rest, ok := strings.CutPrefix(*s, prefix); ok {
			*s = rest
			return prefix
		}
	}
	return ""
}

func cutCharacter(s *string) string {
	_, size := utf8.DecodeRuneInString(*s)
	return cutAny(s, (*s)[:size])
}

func parsePicture(b *meter.Budget, s string) ([]pictureItem, error) {
	if err := reserve(b, elementBytes*len(s)); err != nil {
		return nil, err
	}
	items := make([]pictureItem, 0, len(s))
	for quoted := false; s != ""; {
		if !quoted {
			prefix := strings.ToUpper(cutAny(&s, "FM", "fm", "TM", "tm"))
			if s == "" {
				break
			}
			if written := cutAny(&s, pictureKeys[s[0]]...); written != "" {
				key := strings.ToUpper(written)
				compact := prefix == "FM" || prefix == "TM" && (key == "DAY" || key == "MONTH")
				items = append(items, pictureItem{key: key, written: written, compact: compact, ordinal: cutAny(&s, "TH", "th")})
				continue
			}
		}
		if c := cutCharacter(&s); c == `"` {
			quoted = !quoted
		} else if c == `\` && s != "" && (quoted || s[0] == '"') {
			items = append(items, pictureItem{written: cutCharacter(&s), quoted: quoted})
		} else {
			items = append(items, pictureItem{written: c, quoted: quoted})
		}
	}
	return items, nil
}

// pictureWidths has the digits of the numeric fields.
var pictureWidths = map[string]int{
	"HH24": 2, "HH12": 2, "HH": 2, "MI": 2, "SS": 2, "MS": 3, "US": 6, "SSSS": 1, "SSSSS": 1, "TZM": 2,
	"FF1": 1, "FF2": 2, "FF3": 3, "FF4": 4, "FF5": 5, "FF6": 6, "MM": 2, "DDD": 3, "DD": 2, "D": 1, "IDDD": 3, "ID": 1,
	"IW": 2, "WW": 2, "W": 1, "Q": 1, "CC": 2, "J": 1, "YYYY": 4, "YYY": 3, "YY": 2, "Y": 1, "IYYY": 4, "IYY": 3, "IY": 2, "I": 1,
}

var pictureUnits = map[string]string{
	"MM": "month", "DDD": "doy", "DD": "day", "ID": "isodow", "IW": "week", "Q": "quarter", "CC": "century", "J": "julian",
}

func (p pictureItem) isFraction() bool {
	return p.key == "MS" || p.key == "US" || strings.HasPrefix(p.key, "FF")
}

// pictured is a timestamp, or an interval, which has no time.
type pictured struct {
	kind datum.Kind
	time time.Time
	span
}

func timeToChar(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	items, err := parsePicture(b, v[1].Str())
	if err != nil || v[1].Str() == "" || isInfinite(v[0]) {
		return datum.Value{}, err
	}
	p := pictured{kind: v[0].Kind()}
	switch {
	case p.kind == datum.Interval:
		p.span = spanOf(v[0])
	case hasDate(p.kind):
		p.time = timeOf(v[0], zone)
		p.micros = clockOf(p.time)
	default:
		return datum.Value{}, unsupported("formatting %s as a time", p.kind)
	}
	var out strings.Builder
	for _, item := range items {
		s, ok := item.written, true
		if pictureWidths[item.key] != 0 {
			s, ok = p.digits(item)
		} else if item.key != "" {
			s, ok = p.word(item)
		}
		if out.WriteString(s); !ok {
			return datum.Value{}, unsupported("the format %s for this value", item.written)
		}
	}
	return datum.TextOf(out.String()), nil
}

func (p *pictured) digits(item pictureItem) (string, bool) {
	n, ok := p.clockNumber(item)
	if !ok && p.kind == datum.Interval {
		n, ok = map[string]int64{"DD": p.days, "MM": p.months % 12, "YYYY": p.months / 12}[item.key]
	} else if !ok {
		n, ok = p.dateNumber(item.key), true
	}
	width := pictureWidths[item.key]
	switch {
	case item.isFraction() || item.key == "TZM":
	case item.compact:
		width = 0
	case n < 0 && item.key != "DD":
		width++
	}
	s := fmt.Sprintf("%0*d", width, n)
	return s + ordinalSuffix(s, item.ordinal), ok
}

// ordinalSuffix returns the suffix of a number in the case of model, or "" if model is empty.
func ordinalSuffix(digits, model string) string {
	last := digits[len(digits)-1]
	if model == "" || last < '1' || last > '3' || strings.HasSuffix(digits[:len(digits)-1], "1") {
		return model
	}
	return inCaseOf(model, [...]string{"st", "nd", "rd"}[last-'1'])
}

func inCaseOf(model, s string) string {
	switch model {
	case strings.ToUpper(model):
		return strings.ToUpper(s)
	case strings.ToLower(model):
		return strings.ToLower(s)
	}
	return s
}

func (p *pictured) clockNumber(item pictureItem) (int64, bool) {
	switch seconds := p.micros / microsPerSecond; item.key {
	case "HH24":
		return seconds / 3600, true
	case "HH12", "HH":
		return cmp.Or(seconds/3600%12, 12), true
	case "MI":
		return seconds / 60 % 60, true
	case "SS":
		return seconds % 60, true
	case "SSSS", "SSSSS":
		return seconds, true
	}
	return p.micros % microsPerSecond / int64(math.Pow10(6-pictureWidths[item.key])), item.isFraction()
}

func (p *pictured) dateNumber(key string) int64 {
	field := func(unit string) int64 {
		n, _ := calendarField(unit, p.time)
		return n
	}
	if unit, ok := pictureUnits[key]; ok {
		return field(unit)
	}
	switch key {
	case "D":
		return field("dow") + 1
	case "IDDD":
		return 7*(field("week")-1) + field("isodow")
	case "WW":
		return (field("doy") + 6) / 7
	case "W":
		return (field("day") + 6) / 7
	case "TZM":
		_, east := p.time.Zone()
		return int64(max(east, -east) / 60 % 60)
	}
	year := field(choose(key[0] == 'I', "isoyear", "year"))
	if year = max(year, -year); len(key) < 4 {
		year %= int64(math.Pow10(len(key)))
	}
	return year
}

var romanMonths = strings.Fields("I II III IV V VI VII VIII IX X XI XII")

func (p *pictured) word(item pictureItem) (s string, ok bool) {
	t, width, dot := p.time, 0, choose(strings.Contains(item.key, "."), ".", "")
	switch strings.ReplaceAll(item.key, ".", "") {
	case "AM", "PM":
		return inCaseOf(item.written, choose(p.micros/microsPerHour%24 < 12, "A", "P")+dot+"M"+dot), true
	case "AD", "BC":
		s = choose(t.Year() > 0, "A"+dot+"D", "B"+dot+"C") + dot
	case "MONTH":
		s, width = t.Month().String(), 9
	case "MON":
		s = t.Month().String()[:3]
	case "DAY":
		s, width = t.Weekday().String(), 9
	case "DY":
		s = t.Weekday().String()[:3]
	case "RM":
		s, width = romanMonths[t.Month()-1], 4
	case "TZ":
		s = choose(p.kind == datum.TimestampTZ, t.Format("MST"), "")
	case "TZH":
		s = t.Format("-07")
	case "OF":
		if s = strings.TrimSuffix(t.Format("-07:00"), ":00"); item.compact {
			s = s[:1] + strings.TrimPrefix(s[1:], "0")
		}
	case "Y,YYY":
		year := p.dateNumber("YYYY")
		s = fmt.Sprintf("%d,%03d", year/1000, year%1000)
		return s + ordinalSuffix(s, item.ordinal), p.kind != datum.Interval
	}
	return fmt.Sprintf("%-*s", choose(item.compact, 0, width), inCaseOf(item.written, s)), p.kind != datum.Interval
}

// numberPicture matches the supported formats of numbers. Its groups are FM, a literal, a sign, the
// whole digits, the decimal point, the fraction, a sign or TH, and a literal.
var numberPicture = regexp.MustCompile(
	`^(FM|fm)?([^\w.,"\\]*)(S?)([09][09,G]*)(?:([.D])([09]+))?(S|MI|TH|th)?([^\w.,"\\]*)$`)

func numberToChar(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	if err := reserve(b, 1024+elementBytes*len(v[1].Str())); err != nil || v[1].Str() == "" {
		return v[1], err
	}
	m := numberPicture.FindStringSubmatch(v[1].Str())
	if m == nil || m[3] != "" && m[7] != "" || len(m[0]) > 200 {
		return datum.Value{}, unsupported("the number format %.60q", v[1].Str())
	}
	digits, err := roundedDigits(v[0], len(m[6]))
	if err != nil {
		return datum.Value{}, err
	}
	digits, negative := strings.CutPrefix(digits, "-")
	compact := m[1] != ""
	body := placeDigits(digits, m[4], m[6], compact)
	blank := choose(compact, "", " ")
	before, after := choose(negative, "-", choose(m[3]+m[7] == "S", "+", blank)), ""
	if m[7] == "S" || m[7] == "MI" {
		before, after = "", before
	} else if !negative && !strings.ContainsAny(body, ".#") {
		after = ordinalSuffix(body, m[7])
	}
	whole, _, _ := strings.Cut(body, ".")
	return datum.TextOf(m[2] + strings.Repeat(blank, len(m[4])-len(whole)) + before + body + after + m[8]), nil
}

// roundedDigits returns a number with scale digits after the point, or those that a float has.
func roundedDigits(v datum.Value, scale int) (string, error) {
	if k := v.Kind(); k == datum.Real || k == datum.Double {
		if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
			return "", unsupported("formatting %s", v)
		}
		room := choose(k == datum.Real, 6, 15) - len(strconv.FormatFloat(math.Abs(v.Float()), 'f', 0, 64))
		return strconv.FormatFloat(v.Float(), 'f', max(min(scale, room), 0), 64), nil
	} else if k != datum.Decimal && !k.IsInteger() {
		return "", unsupported("formatting %s as a number", k)
	}
	exact, _ := new(big.Rat).SetString(v.String())
	s := exact.FloatString(scale)
	return choose(strings.Trim(s, "-0.") == "", strings.TrimPrefix(s, "-"), s), nil
}

// placeDigits fills the places before and after the point. The result has no sign or leading spaces.
func placeDigits(digits, wholePlaces, fractionPlaces string, compact bool) string {
	whole, fraction, point := strings.Cut(digits, ".")
	if n := strings.Count(wholePlaces, "9") + strings.Count(wholePlaces, "0"); len(whole) > n {
		whole, fraction = strings.Repeat("#", n), strings.Repeat("#", len(fraction))
	}
	if compact {
		required := min(strings.LastIndex(fractionPlaces, "0")+1, len(fraction))
		fraction = fraction[:max(len(strings.TrimRight(fraction, "0")), required)]
	}
	if whole == "0" && fraction != "" {
		whole = ""
	}
	var out []byte
	for i := len(wholePlaces) - 1; i >= 0 && (whole != "" || strings.Contains(wholePlaces[:i+1], "0")); i-- {
		switch {
		case wholePlaces[i] == ',' || wholePlaces[i] == 'G':
			out = append(out, ',')
		case whole == "":
			out = append(out, '0')
		default:
			out, whole = append(out, whole[len(whole)-1]), whole[:len(whole)-1]
		}
	}
	slices.Reverse(out)
	return string(out) + choose(point, ".", "") + fraction
}
