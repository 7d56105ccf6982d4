package pgvalue

import (
	"regexp"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // a container may have no time zone database

	"kalamlog.dev/kalam/internal/sql/calendar"
)

// abbreviations has the hours east of Greenwich of common time zone abbreviations.
var abbreviations = map[string]float64{
	"z": 0, "zulu": 0, "ut": 0, "utc": 0, "uct": 0, "gmt": 0, "wet": 0, "bst": 1, "cet": 1, "cest": 2, "met": 1,
	"mest": 2, "mez": 1, "mesz": 2, "eet": 2, "eest": 3, "ist": 2, "sast": 2, "wat": 1, "eat": 3, "pkt": 5, "hkt": 8,
	"awst": 8, "jst": 9, "kst": 9, "acst": 9.5, "acdt": 10.5, "aest": 10, "aedt": 11, "nzst": 12, "nzdt": 13,
	"nst": -3.5, "ndt": -2.5, "brt": -3, "ast": -4, "adt": -3, "est": -5, "edt": -4, "cst": -6, "cdt": -5,
	"mst": -7, "mdt": -6, "pst": -8, "pdt": -7, "akst": -9, "akdt": -8, "hst": -10,
}

var (
	zones     sync.Map // lower-case name to *time.Location
	zoneName  = regexp.MustCompile(`^[a-z][-+\w]*(/[-+\w]+)*$`)
	zoneWord  = regexp.MustCompile(`^us/|gmt|utc|[a-z]+`)
	posixZone = regexp.MustCompile(`^(?:[a-z]*|<[-+:\w]+>)([-+]?\d\d?(:\d\d){0,2})$`)
)

// PinnedZone is like Zone, but has the same result on all nodes.
func PinnedZone(name string) (*time.Location, error) { return findZone(name, embeddedZone) }

// Zone returns the time zone that AT TIME ZONE means by an abbreviation, a name, or a POSIX offset such
// as UTC+3, which is west of Greenwich. It reads the node's database, so apply must not use it.
func Zone(name string) (*time.Location, error) { return findZone(name, systemZone) }

func findZone(name string, database func(string) *time.Location) (*time.Location, error) {
	lower := strings.ToLower(name)
	if hours, ok := abbreviations[lower]; ok {
		return time.FixedZone(strings.ToUpper(name), int(hours*3600)), nil
	}
	if !strings.Contains(name, "/") { // most names need no regular expression
		if m := posixZone.FindStringSubmatch(lower); m != nil {
			if west, ok := parseOffset(m[1]); ok {
				return time.FixedZone(name, -int(west)), nil
			}
		}
	}
	if zone := database(name); zone != nil {
		return zone, nil
	}
	return nil, invalid("22023", "time zone %s not recognized", quoted(name))
}

// embeddedZone also accepts the names that operating systems add to the tz database.
func embeddedZone(name string) *time.Location {
	name = strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(name), "posix/"), "right/")
	if name == "posixrules" {
		name = "America/New_York"
	}
	return calendar.ZoneHistory(name)
}

func systemZone(name string) *time.Location {
	lower := strings.ToLower(name)
	if zone, ok := zones.Load(lower); ok {
		return zone.(*time.Location)
	}
	if zoneName.MatchString(lower) && !strings.HasPrefix(lower, "local") { // the local zone differs among nodes
		for _, spelling := range []string{name, zoneWord.ReplaceAllStringFunc(lower, capitalize), strings.ToUpper(name)} {
			if zone, err := time.LoadLocation(spelling); err == nil {
				zones.Store(lower, zone)
				return zone
			}
		}
	}
	return nil
}

func capitalize(word string) string {
	if word == "us/" || word == "gmt" || word == "utc" {
		return strings.ToUpper(word)
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// parseOffset returns the seconds of an offset such as +2, -0330 or +05:45:10.
func parseOffset(text string) (seconds int64, ok bool) {
	text, negative := cutSign(text)
	hours, rest, hasColon := strings.Cut(trim(text), ":")
	minutes, rest, _ := strings.Cut(rest, ":")
	h, m, s := number(hours), number(minutes), number(rest)
	if !hasColon && len(hours) > 2 {
		h, m = h/100, h%100
	}
	if seconds = h*3600 + m*60 + s; negative {
		seconds = -seconds
	}
	return seconds, hours != "" && h < 16 && m < 60 && s < 60
}

func appendOffset(dst []byte, seconds int64) []byte {
	sign := byte('+')
	if seconds < 0 {
		sign, seconds = '-', -seconds
	}
	dst = appendPadded(append(dst, sign), uint64(seconds/3600), 2)
	for rest := uint64(seconds % 3600); rest != 0; rest = rest % 60 * 60 {
		dst = appendPadded(append(dst, ':'), rest/60, 2)
	}
	return dst
}
