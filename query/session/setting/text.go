package setting

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// A session has at most maxCustom settings with a dot in their names, and maxTextBytes of all values.
const (
	maxCustom    = 1000
	maxTextBytes = 1 << 20
)

// texts has the values that need no field in Values. It is immutable, and may be nil.
type texts struct{ byName map[string]string }

func (t *texts) get(name, otherwise string) string {
	if t != nil {
		if text, ok := t.byName[name]; ok {
			return text
		}
	}
	return otherwise
}

func (t *texts) size() (bytes int) {
	const overhead = 64
	for name, text := range cmp.Or(t, new(texts)).byName {
		bytes += overhead + len(name) + len(text)
	}
	return bytes
}

// store sets a text to the only one of values, or removes it.
func (v *Values) store(name string, values ...string) error {
	next := &texts{map[string]string{}}
	if v.texts != nil {
		maps.Copy(next.byName, v.texts.byName)
	}
	if delete(next.byName, name); len(values) > 0 {
		next.byName[name] = strings.Clone(values[0])
	}
	if v.texts = next; next.size() > maxTextBytes {
		return problem.New(problem.TooExpensive, "the settings of a session can have at most %d MiB", maxTextBytes>>20)
	}
	return nil
}

func errValue(name, text string) *problem.Error {
	return problem.New(problem.InvalidSetting, "invalid value for parameter %q: %.100q", name, text)
}

// stored defines a setting that is kept as the text that normalize returns.
func stored(name, initial, kind string, normalize func(string) (string, error)) definition {
	return definition{
		name: name, kind: kind,
		show: func(s *State, _ *Context) string { return s.texts.get(name, initial) },
		set: func(s *State, values []string) error {
			if len(values) == 0 {
				return s.store(name)
			}
			text, err := normalize(values[0])
			return cmp.Or(err, s.store(name, text))
		},
	}
}

// only restricts a stored setting to the values that are implemented.
func (d definition) only(implemented ...string) definition {
	set := d.set
	d.set = func(s *State, values []string) error {
		if err := set(s, values); err != nil || slices.Contains(implemented, d.show(s, nil)) {
			return err
		}
		return problem.New(problem.Unsupported, "%s = %s is not supported", d.name, d.show(s, nil)).WithHint("use %s", strings.Join(implemented, " or "))
	}
	return d
}

var customName = regexp.MustCompile(`^[\pL_][\pL\d_$]{0,62}(\.[\pL_][\pL\d_$]{0,62}){1,7}$`)

func custom(name string) *definition {
	d := stored(strings.Clone(name), "", "", func(text string) (string, error) { return text, nil })
	if name == "plpgsql.extra_errors" {
		d = choice("plpgsql.extra_errors", "none", "none all shadowed_variables strict_multi_assignment too_many_rows").only("none")
	}
	d.custom = true
	return &d
}

func constant(name, value string) definition {
	return definition{name: name, show: func(*State, *Context) string { return value }}
}

// ofKind sets the vartype of pg_settings.
func (d definition) ofKind(kind string) definition {
	d.kind = kind
	return d
}

func boolean(name, initial string) definition {
	return stored(name, initial, "bool", func(text string) (string, error) {
		var on bool
		err := setBool(&on, []string{text})
		return onOff(on), err
	})
}

func choice(name, initial, choices string) definition {
	return stored(name, initial, "enum", func(text string) (string, error) {
		word, on := strings.ToLower(text), false
		if setBool(&on, []string{word}) == nil {
			word = onOff(on)
		}
		if !slices.Contains(strings.Fields(choices), word) {
			return "", errValue(name, text).WithHint("the values are %s", strings.ReplaceAll(choices, " ", ", "))
		}
		return word, nil
	})
}

func number(name, initial, kind string, least, most float64) definition {
	return stored(name, initial, kind, func(text string) (string, error) {
		n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		if err != nil || math.IsNaN(n) || n < least || n > most {
			return "", errValue(name, text)
		}
		if kind == "integer" {
			return strconv.Itoa(int(math.RoundToEven(n))), nil
		}
		return strconv.FormatFloat(n, 'g', 6, 64), nil
	})
}

var memoryUnits = []string{"kB", "MB", "GB", "TB"}

// kilobytes reads an amount of memory, which may also be a number of units. The result is negative for an invalid one.
func kilobytes(text string, unit int) int {
	digits := strings.TrimRight(text, "kMGTB")
	n, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	if power := slices.Index(memoryUnits, text[len(digits):]); power >= 0 {
		n = math.Ldexp(n, 10*power) / float64(unit)
	} else if digits != text {
		return -1
	}
	if err == nil && n >= 0 && n <= math.MaxInt32 {
		return int(n) * unit
	}
	return -1
}

func memory(name, initial string) definition { return amount(name, initial, "kB", 1, 64) }

func blocks(name, initial string) definition { return amount(name, initial, "8kB", blockKilobytes, 0) }

const blockKilobytes = 8

// amount defines an amount of memory. size and least are in kilobytes.
func amount(name, initial, unit string, size, least int) definition {
	d := stored(name, initial, "integer", func(text string) (string, error) {
		n, power := kilobytes(text, size), 0
		switch {
		case n < least:
			return "", errValue(name, text)
		case n == 0:
			return "0", nil
		}
		for ; n%1024 == 0; power++ {
			n /= 1024
		}
		return strconv.Itoa(n) + memoryUnits[power], nil
	})
	d.unit = unit
	return d
}

// raw returns the value as a number of d's unit, if it has one.
func (d definition) raw(s *State, c *Context) string {
	switch text := d.show(s, c); d.unit {
	case "ms":
		limit, _ := parseTimeout(text) // formatTimeout has written it
		return strconv.FormatInt(limit.Milliseconds(), 10)
	case "kB":
		return strconv.Itoa(kilobytes(text, 1))
	case "8kB":
		return strconv.Itoa(kilobytes(text, blockKilobytes) / blockKilobytes)
	default:
		return text
	}
}
