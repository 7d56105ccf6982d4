package jsonb

import (
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// jsonStep is one step of a path: the key of an object, or the index of an array.
type jsonStep struct {
	key      string
	index    int
	array    bool
	fromBack bool
}

// Path is a constant path into a JSON value.
type Path []jsonStep

// ParsePath reads the right operand of ->: an index, a key, or a path such as "$.a.b[0]". It
// refuses JSON pointers such as "/a/b".
func ParsePath(v datum.Value) (Path, error) {
	if v.Kind() != datum.Text {
		return parsePath("$[" + v.String() + "]")
	}
	switch s := v.RawString(); {
	case s == "":
		return nil, nil
	case s[0] == '$':
		return parsePath(s)
	case s[0] == '/' || strings.IndexByte(s, '"') >= 0:
		return nil, problem.New(problem.Unsupported, "JSON pointer %q is not supported here", problem.Shorten(s)).
			WithHint("write the path as $.a.b[0]")
	default:
		return Path{{key: s}}, nil
	}
}

func parsePath(s string) (Path, error) {
	var path Path
	rest := s[1:]
	for rest != "" {
		var step jsonStep
		var ok bool
		switch {
		case strings.Contains(rest, "*") || strings.HasPrefix(rest, ".."):
			return nil, problem.New(problem.Unsupported, "wildcards in JSON path %q are not supported here", problem.Shorten(s))
		case rest[0] == '.':
			step, rest, ok = pathKey(rest[1:])
		case rest[0] == '[':
			step, rest, ok = pathIndex(rest[1:])
		}
		if !ok {
			return nil, problem.New(problem.InvalidValue, "%q is not a JSON path", problem.Shorten(s)).WithHint("write it as $.a.b[0]")
		}
		path = append(path, step)
	}
	return path, nil
}

func pathKey(s string) (step jsonStep, rest string, ok bool) {
	if s == "" {
		return step, "", false
	}
	if s[0] != '"' {
		end := strings.IndexAny(s, ".[")
		if end < 0 {
			end = len(s)
		}
		return jsonStep{key: s[:end]}, s[end:], end > 0
	}
	key := make([]byte, 0, len(s))
	for i := 1; i < len(s); i++ {
		switch {
		case s[i] == '"':
			return jsonStep{key: string(key)}, s[i+1:], true
		case s[i] == '\\' && i+1 < len(s) && (s[i+1] == '"' || s[i+1] == '\\'):
			i++
		}
		key = append(key, s[i])
	}
	return step, "", false
}

func pathIndex(s string) (step jsonStep, rest string, ok bool) {
	body, rest, ok := strings.Cut(s, "]")
	if !ok || body == "" {
		return step, "", false
	}
	step.array = true
	if body == "#" {
		step.index = 1<<31 - 1
		return step, rest, true
	}
	if body[0] == '#' {
		if body = body[1:]; !strings.HasPrefix(body, "-") {
			return step, "", false
		}
	}
	if body[0] == '-' {
		body, step.fromBack = body[1:], true
	}
	if body == "" || len(body) > 9 {
		return step, "", false
	}
	for i := range len(body) {
		if !ascii.IsDigit(body[i]) {
			return step, "", false
		}
		step.index = step.index*10 + int(body[i]-'0')
	}
	return step, rest, true
}

// Find returns the raw text of the value at the path in valid JSON, or "" if there is none. If an
// object has a key twice, the first one counts.
func (p Path) Find(s string) string {
	for _, step := range p {
		if s = step.find(s); s == "" {
			return ""
		}
	}
	return strings.Trim(s, " \t\r\n")
}

func (step jsonStep) find(s string) (found string) {
	sc := jsonscan.Scanner{Text: s}
	switch c := sc.Peek(); {
	case c == '{' && !step.array:
		sc.Object(0, func(key, raw string) bool {
			if jsonscan.Unquote(key) == step.key {
				found = raw
			}
			return found == ""
		})
	case c == '[' && step.array:
		index := step.index
		if step.fromBack && index != 0 {
			n := 0
			counter := sc
			counter.Array(0, func(int, string) bool { n++; return true })
			index = n - index
		}
		sc.Array(0, func(i int, raw string) bool {
			if i == index {
				found = raw
			}
			return i < index
		})
	}
	return found
}
