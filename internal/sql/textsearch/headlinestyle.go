package textsearch

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// Style has the options of a headline.
type Style struct {
	minWords, maxWords, shortWord, fragments int
	start, stop, delimiter                   string
	whole                                    bool
}

// ParseStyle reads a list such as "MaxWords=10, StartSel='['".
func ParseStyle(options string) (*Style, error) {
	s := &Style{minWords: 15, maxWords: 35, shortWord: 3, start: "<b>", stop: "</b>", delimiter: " ... "}
	in := input{whole: options, rest: options, typeName: "parameter list"}
	for in.skipSpace() {
		if in.take(",") {
			continue
		}
		name := in.option("=")
		if !in.skipSpace() || !in.take("=") || !in.skipSpace() {
			in.fail("syntax error")
		} else if err := s.set(name, in.option(",")); err != nil {
			in.abort(err)
		}
	}
	return s, cmp.Or(in.err, s.check())
}

// option reads a name or a value, which may be quoted.
func (in *input) option(delimiter string) string {
	quote := `"`
	if in.take("'") || in.take("E'") {
		quote = "'"
	} else if !in.take(quote) {
		return in.character() + in.until(delimiter)
	}
	var b strings.Builder
	for in.rest != "" {
		switch {
		case in.take(quote + quote):
			b.WriteString(quote)
		case in.take(quote):
			return b.String()
		case quote == "'" && in.take(`\\`):
			b.WriteByte('\\')
		default:
			b.WriteString(in.takeBytes(1))
		}
	}
	in.fail("syntax error")
	return ""
}

func (s *Style) set(name, value string) error {
	numbers := map[string]*int{"minwords": &s.minWords, "maxwords": &s.maxWords, "shortword": &s.shortWord, "maxfragments": &s.fragments}
	texts := map[string]*string{"startsel": &s.start, "stopsel": &s.stop, "fragmentdelimiter": &s.delimiter}
	switch key := strings.ToLower(name); {
	case numbers[key] != nil:
		n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 32)
		if err != nil {
			return invalid("22P02", "invalid input syntax for type integer: %q", problem.Shorten(value))
		}
		*numbers[key] = int(n)
	case texts[key] != nil && len(value) > math.MaxInt16:
		return invalid("22023", "value for %q is too long", name)
	case texts[key] != nil:
		*texts[key] = value
	case key == "highlightall":
		s.whole = slices.Contains([]string{"1", "on", "true", "t", "y", "yes"}, strings.ToLower(value))
	default:
		return invalid("22023", "unrecognized headline parameter: %q", problem.Shorten(name))
	}
	return nil
}

func (s *Style) check() error {
	switch {
	case s.whole && s.fragments == 0:
	case s.minWords >= s.maxWords:
		return invalid("22023", "MinWords should be less than MaxWords")
	case s.minWords <= 0:
		return invalid("22023", "MinWords should be positive")
	case s.shortWord < 0 || s.fragments < 0:
		return invalid("22023", "ShortWord and MaxFragments should be >= 0")
	}
	return nil
}
