package setting

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Style returns the settings on which the formats of values depend.
func (v *Values) Style() pgvalue.Style {
	return pgvalue.Style{Zone: v.Zone(), Encoding: v.encoding, Notation: v.notation}
}

var styleDefinitions = []definition{
	{name: "DateStyle", list: true, partial: true, set: setDateStyle, show: func(s *State, _ *Context) string { return s.notation.DateStyle() }},
	{name: "IntervalStyle", kind: "enum", set: setIntervalStyle, show: func(s *State, _ *Context) string { return s.notation.IntervalStyle() }},
	{name: "bytea_output", kind: "enum", set: setByteaOutput, show: showByteaOutput},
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

func setByteaOutput(s *State, values []string) error {
	text := strings.ToLower(joinedOr(values, "hex"))
	if text != "hex" && text != "escape" {
		return errValue("bytea_output", text).WithHint("the values are hex, escape")
	}
	s.notation.EscapeBytea = text == "escape"
	return nil
}

func showByteaOutput(s *State, _ *Context) string {
	if s.notation.EscapeBytea {
		return "escape"
	}
	return "hex"
}

func setEncoding(s *State, values []string) (err error) {
	s.encoding, s.encodingName, err = pgvalue.FindEncoding(joinedOr(values, "UTF8"))
	return err
}

// Zone returns the time zone of PostgreSQL's dialect.
func (v *Values) Zone() *time.Location { return cmp.Or(v.zone, time.UTC) }

var (
	zoneInterval = regexp.MustCompile(`(?i)^interval\s*'\s*([+-]?\d+)(?::([0-5]\d)(?::00)?| hours?)\s*'$`)
	abbreviation = regexp.MustCompile(`^[A-Z]{1,5}$`)
)

func setZone(s *State, values []string) (err error) {
	if s.zone = nil; len(values) == 0 {
		return nil
	}
	const longest = 255
	if s.zone, err = pgvalue.Zone(zoneName(values[0])); err != nil || len(values[0]) > longest {
		return errValue("TimeZone", values[0])
	}
	// An abbreviation has a fixed offset, but a zone of the same name, such as CET, does not.
	if name := s.zone.String(); name == "UTC" {
		s.zone = nil
	} else if abbreviation.MatchString(name) && !slices.Contains([]string{"GMT", "UCT", "EST", "MST", "HST", "GB", "NZ", "PRC", "ROC", "ROK"}, name) {
		return errValue("TimeZone", name).WithHint("use a name such as Europe/Paris")
	}
	return nil
}

// zoneName converts hours or an interval east of Greenwich to POSIX's notation, which counts westward.
func zoneName(text string) string {
	duration := text + "h"
	if m := zoneInterval.FindStringSubmatch(text); m != nil {
		duration = m[1] + "h0" + m[2] + "m"
	}
	east, err := time.ParseDuration(duration)
	if err != nil || east%time.Minute != 0 {
		return strings.Clone(text)
	}
	offset := strings.TrimSuffix(fmt.Sprintf("%02d:%02d", int(east.Abs().Hours()), int(east.Abs().Minutes())%60), ":00")
	if east < 0 {
		return "<-" + offset + ">+" + offset
	}
	return "<+" + offset + ">-" + offset
}
