package pgvalue

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

func appendInterval(dst []byte, v datum.Value) []byte {
	months, days, us := v.IntervalParts()
	start, afterNegative := len(dst), false
	for i, n := range [...]int64{int64(months / 12), int64(months % 12), int64(days), us} {
		if n == 0 {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ' ')
		}
		if n < 0 {
			dst = append(dst, '-')
		} else if afterNegative {
			dst = append(dst, '+')
		}
		if afterNegative = n < 0; i == 3 {
			return appendClock(dst, uint64(max(n, -n)))
		}
		if dst = append(numeric.AppendInt(dst, max(n, -n)), [...]string{" year", " mon", " day"}[i]...); n != 1 {
			dst = append(dst, 's')
		}
	}
	if len(dst) == start {
		return appendClock(dst, 0)
	}
	return dst
}

// span is an interval, or one of its units.
type span struct{ months, days, us int64 }

var intervalUnits = func() map[string]span {
	units := map[string]span{}
	for names, unit := range map[string]span{
		"us usec usecs usecond useconds microsecond microseconds": {us: 1},
		"ms msec msecs msecond mseconds millisecond milliseconds": {us: 1000},

		"s sec secs second seconds": {us: second}, "m min mins minute minutes": {us: minute},
		"h hr hrs hour hours": {us: hour}, "d day days": {days: 1}, "w week weeks": {days: 7},
		"mon mons month months": {months: 1}, "y yr yrs year years": {months: 12},
		"dec decs decade decades": {months: 120}, "c cent century centuries": {months: 1200},
		"mil mils millennium millennia millenniums": {months: 12000},
	} {
		for name := range strings.FieldsSeq(names) {
			units[name] = unit
		}
	}
	return units
}()

var (
	intervalToken = regexp.MustCompile(`(?:[-+] *)?(?:\d+:\d+(?::\d+)?(?:\.\d*)?|\d+-\d+|\d+\.?\d*|\.\d+)|[a-z]+|[^\s,@]`)
	isoInterval   = regexp.MustCompile(strings.ReplaceAll(
		`^P(?:(?:nY)?(?:nM)?(?:nW)?(?:nD)?(?:T(?:nH)?(?:nM)?(?:nS)?)?|n-n-n(?:Tn:n:n)?)$`, "n", `(-?(?:\d+\.?\d*|\.\d+))`))
	isoUnits = strings.Fields("y mon w d h m s y mon d h m s")
)

func (n Notation) parseInterval(text string, modifier datum.IntervalModifier) (datum.Value, error) {
	p := intervalParser{fields: modifier.Fields()}
	if len(text) > maxTimeText {
		p.err = errFormat
	} else if m := isoInterval.FindStringSubmatch(text); m != nil {
		for i, amount := range m[1:] {
			if amount != "" {
				p.add(amount, intervalUnits[isoUnits[i]])
			}
		}
	} else {
		p.read(n.spreadSign(intervalToken.FindAllString(strings.ToLower(text), -1)))
	}
	switch {
	case errors.Is(p.err, errFormat) || p.seen == nil:
		return datum.Value{}, invalid("22007", "invalid input syntax for type interval: %s", quoted(text))
	case p.err != nil || p.months != int64(int32(p.months)) || p.days != int64(int32(p.days)):
		return datum.Value{}, outOfRange("22015", "interval field value out of range: %s", quoted(text))
	}
	return modifier.Fit(datum.IntervalOf(int32(p.months), int32(p.days), p.us))
}

type intervalParser struct {
	span
	fields string // of the type, which determine the unit of the last number
	seen   []span // the units, each of which may occur once
	err    error  // the first error
}

func (p *intervalParser) require(ok bool, err error) {
	if !ok {
		p.err = cmp.Or(p.err, err)
	}
}

// read takes the tokens from the right, because a unit follows its amount.
func (p *intervalParser) read(tokens []string) {
	unit := cmp.Or(intervalUnits[p.fields[strings.LastIndexByte(p.fields, ' ')+1:]], span{us: second})
	for _, token := range slices.Backward(tokens) {
		token = strings.ReplaceAll(token, " ", "")
		body, negative := cutSign(token)
		sign := int64(1)
		if negative {
			sign = -1
		}
		switch years, months, hasMonths := strings.Cut(body, "-"); {
		case token == "ago":
		case intervalUnits[token] != span{}:
			unit = intervalUnits[token]
		case !strings.ContainsAny(token, digits):
			p.require(false, errFormat)
		case strings.Contains(body, ":"):
			if p.fields == "minute to second" && strings.Count(body, ":") == 1 {
				body = "0:" + body
			}
			us, err := parseClock(body)
			p.require(err == nil, err)
			p.use(span{us: hour}, span{us: minute}, span{us: second}, span{us: 1000}, span{us: 1})
			p.us, unit = sign*us, span{days: 1}
		case hasMonths:
			p.require(number(months) < 12, errField)
			unit = span{months: 1}
			p.use(unit)
			p.accumulate(&p.months, sign, 12*number(years)+number(months))
		default:
			if p.add(token, unit); unit.us == hour {
				unit = span{days: 1}
			}
		}
	}
	if slices.Contains(tokens, "ago") {
		p.require(p.us != math.MinInt64, errField)
		p.span = span{-p.months, -p.days, -p.us}
	}
}

func (p *intervalParser) use(units ...span) {
	for _, unit := range units {
		p.require(!slices.Contains(p.seen, unit), errFormat)
		p.seen = append(p.seen, unit)
	}
}

// accumulate adds n * factor to a field.
func (p *intervalParser) accumulate(field *int64, n, factor int64) {
	product := n * factor
	p.require(factor == 0 || product/factor == n && (*field+product > *field) == (product > 0), errField)
	*field += product
}

// add adds an amount of a unit. A fraction of a year becomes months, and other fractions days and time.
func (p *intervalParser) add(amount string, unit span) {
	p.use(unit)
	amount, negative := cutSign(amount)
	whole, fraction := cutDigits(amount)
	n, err := strconv.ParseInt("0"+whole, 10, 64)
	p.require(err == nil, errField)
	f, _ := strconv.ParseFloat("0"+fraction, 64) // the patterns admit only digits
	if negative {
		n, f = -n, -f
	}
	p.accumulate(&p.months, n, unit.months)
	p.accumulate(&p.days, n, unit.days)
	p.accumulate(&p.us, n, unit.us)
	if unit.months > 1 {
		p.months += int64(math.RoundToEven(f * float64(unit.months)))
		return
	}
	if unit.us == 0 {
		days, rest := math.Modf(float64(f * float64(30*unit.months+unit.days)))
		p.days, f, unit.us = p.days+int64(days), rest, day
	}
	us, rest := math.Modf(float64(f * float64(unit.us)))
	p.accumulate(&p.us, int64(us+math.RoundToEven(rest)), 1)
}

// intervalFields has the years, months, days, hours, minutes and microseconds of an interval.
type intervalFields [6]int64

const firstTimeField, secondsField = 3, 5

func (n Notation) appendInterval(dst []byte, v datum.Value) []byte {
	months, days, us := v.IntervalParts()
	f := intervalFields{int64(months / 12), int64(months % 12), int64(days), us / hour, us / minute % 60, us % minute}
	switch n.intervals {
	case intervalsVerbose:
		return f.appendVerbose(dst)
	case intervalsSQL:
		return f.appendSQL(dst)
	case intervalsISO:
		return f.appendISO(dst)
	}
	return appendInterval(dst, v)
}

func (f *intervalFields) appendField(dst []byte, i int) []byte {
	n := f[i]
	if i != secondsField {
		return numeric.AppendInt(dst, n)
	}
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	if dst = numeric.AppendInt(dst, n/second); n%second == 0 {
		return dst
	}
	return bytes.TrimRight(appendPadded(append(dst, '.'), uint64(n%second), 6), "0")
}

func (f *intervalFields) appendISO(dst []byte) []byte {
	if dst = append(dst, 'P'); cmp.Or(f[:]...) == 0 {
		return append(dst, "T0S"...)
	}
	for i, n := range f {
		if i == firstTimeField && cmp.Or(f[i:]...) != 0 {
			dst = append(dst, 'T')
		}
		if n != 0 {
			dst = append(f.appendField(dst, i), "YMDHMS"[i])
		}
	}
	return dst
}

func (f *intervalFields) appendVerbose(dst []byte) []byte {
	sign := cmp.Compare(cmp.Or(f[:]...), 0)
	dst = append(dst, '@')
	for i, unit := range [...]string{" year", " mon", " day", " hour", " min", " sec"} {
		if f[i] *= int64(sign); f[i] == 0 {
			continue
		}
		dst = append(f.appendField(append(dst, ' '), i), unit...)
		if i < secondsField && f[i] != 1 || i == secondsField && max(f[i], -f[i]) != second {
			dst = append(dst, 's')
		}
	}
	return append(dst, [...]string{" ago", " 0", ""}[sign+1]...)
}

// appendSQL writes all three parts with their signs if the standard cannot express the interval.
func (f *intervalFields) appendSQL(dst []byte) []byte {
	months, days, clock := cmp.Or(f[0], f[1]), f[2], cmp.Or(f[firstTimeField:]...)
	negative, positive := slices.Min(f[:]) < 0, slices.Max(f[:]) > 0
	mixed := negative && positive || months != 0 && cmp.Or(days, clock) != 0
	sign := func(n int64) byte { return "-++"[cmp.Compare(n, 0)+1] }
	for i, n := range f {
		f[i] = max(n, -n)
	}
	if negative && !mixed {
		dst = append(dst, '-')
	}
	switch {
	case mixed:
		dst = fmt.Appendf(dst, "%c%d-%d %c%d %c", sign(months), f[0], f[1], sign(days), f[2], sign(clock))
	case months != 0:
		return fmt.Appendf(dst, "%d-%d", f[0], f[1])
	case days != 0:
		dst = append(f.appendField(dst, 2), ' ')
	case clock == 0:
		return append(dst, '0')
	}
	if dst = fmt.Appendf(dst, "%d:%02d:", f[3], f[4]); f[secondsField] < 10*second {
		dst = append(dst, '0')
	}
	return f.appendField(dst, secondsField)
}

// spreadSign applies the standard's rule that a leading minus, if it is the only sign, negates all fields.
func (n Notation) spreadSign(tokens []string) []string {
	hasSign := func(token string) bool { return token[0] == '-' || token[0] == '+' }
	if n.intervals != intervalsSQL || len(tokens) == 0 || tokens[0][0] != '-' || slices.ContainsFunc(tokens[1:], hasSign) {
		return tokens
	}
	for i, token := range tokens {
		if i > 0 && token[0] <= '9' {
			tokens[i] = "-" + token
		}
	}
	return tokens
}
