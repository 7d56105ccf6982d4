package setting

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// definition describes a setting.
type definition struct {
	name       string
	list       bool // it takes several values
	local      bool // it always ends with the transaction
	partial    bool // an assignment may keep a part of the current value
	custom     bool
	assumes    bool                                  // it changes the current role
	kind, unit string                                // as in pg_settings
	set        func(s *State, values []string) error // nil if it is read-only
	show       func(s *State, c *Context) string
}

var commonDefinitions = []definition{
	{name: "application_name", set: setApplicationName, show: func(s *State, _ *Context) string { return s.ApplicationName }},
	{
		name: "default_transaction_isolation", kind: "enum",
		set:  func(s *State, values []string) error { return setIsolation(&s.defaultIsolation, values) },
		show: func(s *State, _ *Context) string { return cmp.Or(s.defaultIsolation, readCommitted) },
	},
	{
		name: "default_transaction_read_only", kind: "bool",
		set:  func(s *State, values []string) error { return setBool(&s.DefaultReadOnly, values) },
		show: func(s *State, _ *Context) string { return onOff(s.DefaultReadOnly) },
	},
	boolean("enable_indexscan", "on"),
	timeout("idle_in_transaction_session_timeout", func(v *Values) *time.Duration { return &v.IdleTransaction }),
	timeout("lock_timeout", func(v *Values) *time.Duration { return &v.LockTimeout }),
	fixed("standard_conforming_strings", "on", "true", "yes", "1").ofKind("bool"),
	timeout("statement_timeout", func(v *Values) *time.Duration { return &v.StatementTimeout }),
	{
		name: "transaction_isolation", kind: "enum", local: true,
		set: func(s *State, values []string) error {
			m := s.Modes()
			if err := setIsolation(&m.Isolation, values); err != nil {
				return err
			}
			return s.SetModes(m)
		},
		show: func(s *State, _ *Context) string { return s.Modes().Isolation },
	},
	{
		name: "transaction_read_only", kind: "bool", local: true,
		set:  func(s *State, values []string) error { return setBool(&s.readOnly, values) },
		show: func(s *State, _ *Context) string { return onOff(s.Modes().ReadOnly) },
	},
}

var kalamDefinitions = []definition{
	fixed("client_encoding", "UTF8", "utf-8", "unicode"),
	{name: "search_path", list: true, set: setSchema, show: func(s *State, c *Context) string { return cmp.Or(s.Schema, c.Schema) }},
	fixed("timezone", "UTC", "etc/utc", "gmt"),
}

// fixed defines a setting that has only one value, which has several spellings.
func fixed(name string, spellings ...string) definition {
	return definition{name: name, show: func(*State, *Context) string { return spellings[0] }, set: func(_ *State, values []string) error {
		if len(values) > 0 && !slices.ContainsFunc(spellings, func(s string) bool { return strings.EqualFold(s, values[0]) }) {
			return problem.New(problem.Unsupported, "%s is always %s", name, spellings[0])
		}
		return nil
	}}
}

// maxName is the length in bytes at which PostgreSQL truncates application_name.
const maxName = 63

func setApplicationName(s *State, values []string) error {
	name := cmp.Or(values...)
	s.ApplicationName = strings.Clone(strings.ToValidUTF8(name[:min(len(name), maxName)], ""))
	return nil
}

func setSchema(s *State, values []string) error {
	const longest = 255
	if len(values) > 1 || len(values) == 1 && (values[0] == "" || len(values[0]) > longest) {
		return problem.New(problem.Unsupported, "search_path must name exactly one schema").WithHint("qualify the names in other schemas")
	}
	s.Schema = strings.Clone(cmp.Or(values...))
	return nil
}

const readCommitted = "read committed"

func setIsolation(to *string, values []string) error {
	for _, level := range []string{readCommitted, "read uncommitted", "repeatable read", "serializable"} {
		if len(values) == 0 || strings.EqualFold(level, values[0]) {
			*to = level
			return nil
		}
	}
	return problem.New(problem.InvalidSetting, "%.100q is not an isolation level", values[0])
}

func setBool(to *bool, values []string) error {
	text := strings.ToLower(cmp.Or(values...))
	*to = slices.Contains([]string{"on", "true", "t", "yes", "y", "1"}, text)
	if !*to && len(values) > 0 && !slices.Contains([]string{"off", "false", "f", "no", "n", "0"}, text) {
		return problem.New(problem.InvalidSetting, "%.100q is neither on nor off", values[0])
	}
	return nil
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

func timeout(name string, field func(*Values) *time.Duration) definition {
	return definition{
		name: name, kind: "integer", unit: "ms",
		set: func(s *State, values []string) (err error) {
			if *field(&s.Values) = 0; len(values) > 0 {
				*field(&s.Values), err = parseTimeout(values[0])
			}
			return err
		},
		show: func(s *State, c *Context) string {
			return formatTimeout(Within(*field(&s.Values), *field(&c.Values)))
		},
	}
}

var units = []struct {
	name string
	size time.Duration
}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}, {"us", time.Microsecond}, {"", time.Millisecond}}

func parseTimeout(text string) (time.Duration, error) {
	for _, u := range units {
		number, found := strings.CutSuffix(strings.TrimSpace(text), u.name)
		n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if ms := math.RoundToEven(n * float64(u.size) / float64(time.Millisecond)); found && err == nil && ms >= 0 && ms <= math.MaxInt32 {
			return time.Duration(ms) * time.Millisecond, nil
		}
	}
	return 0, problem.New(problem.InvalidSetting, "%.100q is not a timeout from 0 to %d ms", text, math.MaxInt32).
		WithHint("write milliseconds, or a number with ms, s, min, h or d, such as '5s'")
}

func formatTimeout(d time.Duration) string {
	for _, u := range units {
		if d != 0 && d%u.size == 0 {
			return strconv.FormatInt(int64(d/u.size), 10) + u.name
		}
	}
	return "0"
}
