package setting

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Style returns the settings on which the formats of values depend.
func (v *Values) Style() pgvalue.Style {
	return pgvalue.Style{Zone: v.Zone(), Encoding: v.encoding, Notation: v.notation}
}

var styleDefinitions = []definition{
	{name: "DateStyle", list: true, partial: true, set: setDateStyle, show: func(s *State, _ *Context) string { return s.notation.DateStyle() }},
	{name: "IntervalStyle", kind: "enum", set: setIntervalStyle, show: func(s *State, _ *Context) string { return s.notation.IntervalStyle() }},
	{name: "client_encoding", set: setEncoding, show: func(s *State, _ *Context) string { return cmp.Or(s.encodingName, "UTF8") }},
}

func joinedOr(values []string, initial string) string {
	if len(values) == 0 {
		return initial
	}
	return strings.Join(values, ", ")
}

func setDateStyle(s *State, values []string) error {
	var ok bool
	text := joinedOr(values, "default")
	if s.notation, ok = s.notation.WithDateStyle(text, s.initial.notation); !ok {
		return errValue("DateStyle", text).WithHint("the formats are ISO, SQL, Postgres and German, and the orders MDY, DMY and YMD")
	}
	return nil
}

func setIntervalStyle(s *State, values []string) error {
	var ok bool
	text := joinedOr(values, "postgres")
	if s.notation, ok = s.notation.WithIntervalStyle(text); !ok {
		return errValue("IntervalStyle", text).WithHint("the values are postgres, postgres_verbose, sql_standard, iso_8601")
	}
	return nil
}

func setEncoding(s *State, values []string) (err error) {
	s.encoding, s.encodingName, err = pgvalue.FindEncoding(joinedOr(values, "UTF8"))
	return err
}
