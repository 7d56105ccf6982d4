package jsontext

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
)

// Members walks over the object that raw is and gives each member's name and the text of its value.
// It returns the place where an error is; values are delimited, not checked, which expr.FromJSON
// does. With a nil f it looks for errors alone.
func Members(raw []byte, f func(name, value []byte) error) (int, error) {
	at := SkipSpace(raw, 1)
	if at < len(raw) && raw[at] == '}' {
		return at, endOf(raw, at+1)
	}
	for {
		nameEnd, err := stringEnd(raw, at)
		if err != nil {
			return nameEnd, err
		}
		name := raw[at:nameEnd]
		at = SkipSpace(raw, nameEnd)
		if at >= len(raw) || raw[at] != ':' {
			return at, problem.New(problem.BadJSON, "a colon is due after %s", Shortened(name))
		}
		start := SkipSpace(raw, at+1)
		if at, err = ValueEnd(raw, start); err != nil {
			return at, err
		}
		if f != nil {
			if err := callMember(f, name, raw[start:at]); err != nil {
				return start, err
			}
		}
		at = SkipSpace(raw, at)
		switch {
		case at < len(raw) && raw[at] == ',':
			at = SkipSpace(raw, at+1)
		case at < len(raw) && raw[at] == '}':
			return at, endOf(raw, at+1)
		default:
			due := "a comma or } is due after the value of " + Shortened(name)
			return at, problem.New(problem.BadJSON, "%s", cmp.Or(Habit(raw, at), due))
		}
	}
}

// callMember gives f the name without quotes and escapes.
func callMember(f func(name, value []byte) error, quoted, value []byte) error {
	name := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(name, '\\') >= 0 {
		var plain string
		if err := json.Unmarshal(quoted, &plain); err != nil {
			return problem.New(problem.BadJSON, "the name %s is not a JSON string", Shortened(quoted))
		}
		name = []byte(plain)
	}
	return f(name, value)
}

func endOf(raw []byte, at int) error {
	if at != len(raw) {
		return problem.New(problem.BadJSON, "more follows after the row's closing brace")
	}
	return nil
}

// stringEnd returns the place after the string that begins at at.
func stringEnd(raw []byte, at int) (int, error) {
	if at >= len(raw) || raw[at] != '"' {
		return at, problem.New(problem.BadJSON, "%s", cmp.Or(Habit(raw, at), "a member's name in double quotes is due"))
	}
	for i, _ := TextEnd(raw, at+1); i < len(raw); i, _ = TextEnd(raw, min(i+2, len(raw))) {
		switch raw[i] {
		case '"':
			return i + 1, nil
		case '\\':
		default:
			return i, problem.New(problem.BadJSON, "a string holds a raw control character")
		}
	}
	return len(raw), problem.New(problem.BadJSON, "a string is not closed")
}

// ValueEnd returns the place after the value that begins at at. It delimits the value and does not
// check it.
func ValueEnd(raw []byte, at int) (int, error) {
	if at >= len(raw) {
		return at, problem.New(problem.BadJSON, "a value is missing")
	}
	switch raw[at] {
	case '"':
		return stringEnd(raw, at)
	case '{', '[':
		var f Framer
		n, err := f.Scan(raw[at:])
		if err != nil {
			return at + f.At, err
		}
		if n == 0 {
			return len(raw), problem.New(problem.BadJSON, "an array or object is not closed")
		}
		return at + n, nil
	}
	end := at
	for end < len(raw) && !isDelimiter(raw[end]) {
		end++
	}
	if end == at {
		return at, problem.New(problem.BadJSON, "%s", cmp.Or(Habit(raw, at), fmt.Sprintf("a value is due, not %q", raw[at])))
	}
	return end, nil
}
