package datum

import (
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// CastText converts a text to a value of type to.
func CastText(v Value, to Type) (Value, error) {
	r, ok := ParseScalar(v.str, to, false)
	if ok {
		return r, nil
	}
	if to.Kind == JSON {
		return castTextToJSON(v.str)
	}
	return Value{}, textError(v.str, to)
}

// ParseScalar reads a text as an explicit cast does. If strict is set, nothing may follow a date or
// time.
func ParseScalar(s string, to Type, strict bool) (Value, bool) {
	var i int64
	var ok bool
	switch to.Kind {
	case Bool:
		b, ok := parseBool(s)
		return BoolOf(b), ok
	case SmallInt, Integer, BigInt, TinyInt:
		i, ok = numeric.ParseInteger(s, entries[to.Kind].low, entries[to.Kind].high)
	case HugeInt:
		u, ok := numeric.ParseDecimal(s, numeric.MaxPrecision, 0)
		return HugeOf(u), ok
	case Real, Double:
		f, ok := numeric.ParseFloat(s, to.Kind == Real)
		return FloatOf(to.Kind, f), ok
	case Decimal:
		u, ok := numeric.ParseDecimal(s, to.Precision, to.Scale)
		return ScaledOf(u, to.Scale), ok
	case Blob:
		return parseBlob(s)
	case Interval:
		return readInterval(s)
	case JSONB:
		v, err := ParseJSONB(s)
		return v, err == nil
	case Date:
		i, ok = calendar.ParseDate(s, strict)
	case Time:
		i, ok = calendar.ParseTime(s, strict)
	case Timestamp:
		i, ok = calendar.ParseTimestamp(s, false)
	case TimestampTZ:
		i, ok = calendar.ParseTimestamp(s, true)
	case UUID:
		hi, lo, ok := parseUUID(s)
		return Value{kind: UUID, hi: hi, lo: lo}, ok
	case Null, Text, JSON, List: // CastWith handles these
	default: // no value has such a kind
	}
	if !ok {
		return Value{}, false
	}
	return IntOf(to.Kind, i), true
}

func textError(s string, to Type) error {
	p := invalidText(s, to)
	if hint := entries[to.Kind].hint; hint != "" {
		return p.WithHint("%s", hint)
	}
	if to.Kind.IsNumeric() {
		if _, ok := numeric.ParseFloat(s, false); ok {
			return problem.New(problem.OutOfRange, "%q is out of the range of %s", problem.Shorten(s), to)
		}
	}
	return p
}

func parseBool(s string) (value, ok bool) {
	switch strings.ToLower(s) {
	case "t", "true", "y", "yes", "1":
		return true, true
	case "f", "false", "n", "no", "0":
		return false, true
	}
	return false, false
}

// parseBlob reads ASCII text with \xNN escapes.
func parseBlob(s string) (Value, bool) {
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c > 127 {
			return Value{}, false
		}
		if c != '\\' {
			out = append(out, c)
			continue
		}
		if i+3 >= len(s) || s[i+1] != 'x' {
			return Value{}, false
		}
		high, ok1 := ascii.DigitValue(s[i+2], 16)
		low, ok2 := ascii.DigitValue(s[i+3], 16)
		if !ok1 || !ok2 {
			return Value{}, false
		}
		out = append(out, byte(high<<4|low))
		i += 3
	}
	return Value{kind: Blob, str: string(out)}, true
}

// parseUUID reads 32 hexadecimal digits with hyphens anywhere, in braces or not.
func parseUUID(s string) (hi, lo uint64, ok bool) {
	if s != "" && s[0] == '{' {
		if s[len(s)-1] != '}' || len(s) < 2 {
			return 0, 0, false
		}
		s = s[1 : len(s)-1]
	}
	n := 0
	for i := range len(s) {
		if s[i] == '-' {
			continue
		}
		d, ok := ascii.DigitValue(s[i], 16)
		if !ok || n == 32 {
			return 0, 0, false
		}
		if n < 16 {
			hi = hi<<4 | uint64(d)
		} else {
			lo = lo<<4 | uint64(d)
		}
		n++
	}
	return hi, lo, n == 32
}

// castTextToList reads a list such as [a, b, NULL]. Elements may be quoted with ' or ", and a
// backslash escapes the next character.
func castTextToList(s string, to Type, how CastOptions) (Value, error) {
	if how.Exact && to.Elem.Kind == JSON {
		if array := strings.TrimSpace(s); jsonscan.Valid(s) && array[0] == '[' {
			return documentsOf(array), nil
		} else if how.try {
			return Value{}, invalidText(s, to)
		}
	}
	parts, ok := splitList(s)
	if !ok {
		return Value{}, invalidText(s, to).WithHint("write it as [a, b, c]")
	}
	out := make([]Value, len(parts))
	for i, p := range parts {
		if ascii.EqualFold(p.raw, "null") {
			continue
		}
		var err error
		if out[i], err = castElement(TextOf(p.text()), TypeOfKind(Text), *to.Elem, how); err != nil {
			return Value{}, err
		}
	}
	return ListOf(out), nil
}

type listPart struct{ raw string }

// text removes the quotes and escapes of an element. It leaves what is in brackets as it is.
func (p listPart) text() string {
	out := make([]byte, 0, len(p.raw))
	var closers []byte
	var quote byte
	for i := 0; i < len(p.raw); i++ {
		c := p.raw[i]
		if len(closers) == 0 && c == '\\' && i+1 < len(p.raw) &&
			(quote != 0 || p.raw[i+1] == '\'' || p.raw[i+1] == '"') {
			i++
			out = append(out, p.raw[i])
			continue
		}
		if len(closers) == 0 && (c == '\'' || c == '"') {
			if quote == c {
				quote = 0
				continue
			}
			if quote == 0 {
				quote = c
				continue
			}
		}
		if quote == 0 {
			closers = trackBrackets(closers, c)
		}
		out = append(out, c)
	}
	return string(out)
}

func trackBrackets(closers []byte, c byte) []byte {
	if n := len(closers); n > 0 && c == closers[n-1] {
		closers = closers[:n-1]
	}
	switch c {
	case '[':
		return append(closers, ']')
	case '{':
		return append(closers, '}')
	case '(':
		return append(closers, ')')
	}
	return closers
}

// splitList splits the text of a list into its elements, without the spaces around them.
func splitList(s string) ([]listPart, bool) {
	sc := listScan{s: s}
	sc.skipSpace()
	if sc.pos == len(s) || s[sc.pos] != '[' {
		return nil, false
	}
	sc.pos++
	sc.skipSpace()
	var parts []listPart
	for sc.pos < len(s) {
		start, end := -1, 0
		for sc.pos < len(s) && s[sc.pos] != ',' && s[sc.pos] != ']' {
			if !sc.step(&start, &end) {
				return nil, false
			}
		}
		if sc.pos == len(s) {
			return nil, false
		}
		last := s[sc.pos] == ']'
		switch {
		case start >= 0:
			parts = append(parts, listPart{raw: s[start : end+1]})
		case !last || len(parts) > 0:
			parts = append(parts, listPart{})
		}
		if last {
			break
		}
		sc.pos++
		sc.skipSpace()
	}
	sc.pos++
	sc.skipSpace()
	return parts, sc.pos == len(s)
}

type listScan struct {
	s       string
	pos     int
	escaped bool
}

func (sc *listScan) skipSpace() {
	for sc.pos < len(sc.s) && ascii.IsSpace(sc.s[sc.pos]) {
		sc.pos++
		sc.escaped = false
	}
}

// step moves past one character, one quoted text or one bracketed text of an element.
func (sc *listScan) step(start, end *int) bool {
	c := sc.s[sc.pos]
	if !ascii.IsSpace(c) && *start < 0 {
		*start = sc.pos
	}
	escape := false
	switch {
	case c == '"' || c == '\'':
		if !sc.escaped && !sc.closeQuote() {
			return false
		}
		*end = sc.pos
	case c == '[' || c == '{' || c == '(':
		if !sc.closeBracket() {
			return false
		}
		*end = sc.pos
	case c == '\\':
		escape = true
		*end = sc.pos
	case !ascii.IsSpace(c):
		*end = sc.pos
	}
	sc.escaped = escape
	sc.pos++
	return true
}

func (sc *listScan) closeQuote() bool {
	quote := sc.s[sc.pos]
	for sc.pos++; sc.pos < len(sc.s); sc.pos++ {
		switch c := sc.s[sc.pos]; {
		case c == '\\' && !sc.escaped:
			sc.escaped = true
			continue
		case c == quote && !sc.escaped:
			return true
		}
		sc.escaped = false
	}
	return false
}

func (sc *listScan) closeBracket() bool {
	var closers []byte
	for ; sc.pos < len(sc.s); sc.pos++ {
		c := sc.s[sc.pos]
		if (c == '"' || c == '\'') && !sc.escaped {
			if !sc.closeQuote() {
				return false
			}
			continue
		}
		before := len(closers)
		if closers = trackBrackets(closers, c); len(closers) < before && len(closers) == 0 {
			return true
		}
		sc.escaped = c == '\\'
	}
	return false
}

// castZoned casts a timestamp that is followed by a space and a time zone. A DATE or TIMESTAMP is the
// local time in that zone.
func (how CastOptions) castZoned(text string, to Type) (Value, error) {
	s := strings.TrimSpace(text)
	space := strings.LastIndexByte(s, ' ')
	clock, name := s[:max(space, 0)], s[space+1:]
	local, ok := calendar.ParseTimestamp(clock, false)
	if !ok || !strings.Contains(clock, ":") {
		return Value{}, textError(text, to)
	}
	if to.Kind == Time { // DuckDB ignores any word here
		return castTime(IntOf(Timestamp, local), to)
	}
	rule, ok := calendar.ZoneNamed(name)
	if how.ZoneHistory {
		if zone := calendar.CompleteZoneNamed(name); zone != nil {
			rule.Zone, rule.Since = zone, 0
		}
	}
	if to.Kind != TimestampTZ && (name[0] == '+' || name[0] == '-') {
		_, ok = calendar.ParseTimestamp(clock+name, false)
	}
	switch t := time.UnixMicro(local).UTC(); {
	case !ok:
		return Value{}, textError(text, to)
	case to.Kind != TimestampTZ:
		return castTime(IntOf(Timestamp, local), to)
	case t.Year() < rule.Since || t.Year() > 9999:
		return Value{}, problem.New(problem.OutOfRange, "the rules of time zone %s in the year %d are not available here", name, t.Year()).
			WithHint("write the time with an offset from UTC, such as +02:00").Because(calendar.ErrZoneRules)
	default:
		return IntOf(TimestampTZ, local-calendar.LocalOffset(t.Unix(), rule.Zone)*calendar.MicrosPerSecond), nil
	}
}
