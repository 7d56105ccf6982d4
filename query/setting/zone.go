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
