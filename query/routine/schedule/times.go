package schedule

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"kalamlog.dev/kalam/internal/problem"
)

var interval = regexp.MustCompile(`(?i)^\s*([1-9]|[1-5][0-9]) +seconds?\s*$`)

// never is the number of years after which a schedule without a next time is due.
const never = 1000

// RunsAtStart reports whether a schedule is due when a server has started, instead of at fixed times.
func RunsAtStart(schedule string) bool {
	word := strings.TrimSpace(schedule)
	return word == "@reboot" || word == "@restart"
}

// Next returns the first time of a schedule after a given one, in UTC. An interval counts from the whole
// second, so that the delays of runs do not accumulate. serverStart is the only time of @reboot.
func Next(schedule string, after, serverStart time.Time) (time.Time, error) {
	if m := interval.FindStringSubmatch(schedule); m != nil {
		d, err := time.ParseDuration(m[1] + "s")
		return after.UTC().Truncate(time.Second).Add(d), err
	}
	if RunsAtStart(schedule) {
		if serverStart.After(after) {
			return serverStart.UTC(), nil
		}
		return after.AddDate(never, 0, 0), nil
	}
	fields := strings.Fields(strings.ReplaceAll(schedule, "$", "L"))
	spec := parse(withoutLongSteps(fields))
	if spec == nil || strings.Contains(schedule, "=") {
		return after, problem.New(problem.InvalidValue, "invalid schedule: %.100s", schedule).WithState("22023").
			WithHint("write five cron fields such as '30 3 * * 6', or an interval from '1 second' to '59 seconds'")
	}
	if len(fields) == len(minimums) && (fields[2][0] == '*' || fields[4][0] == '*') {
		spec.DowOrDom = false // as in Vixie cron, even for */2
	}
	spec.Location = time.UTC
	if next := spec.Next(after.UTC()); !next.IsZero() {
		return next, nil
	}
	return after.AddDate(never, 0, 0), nil // such as February 30
}

// parse returns nil if the fields are invalid.
func parse(fields []string) *cron.SpecSchedule {
	const leapYearGap = 8
	parser := cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DomL | cron.DowOrDom)
	parsed, err := parser.WithMaxSearchYears(leapYearGap).Parse(strings.Join(fields, " "))
	if spec, ok := parsed.(*cron.SpecSchedule); ok && err == nil {
		return spec
	}
	return nil
}

// minimums has the lowest value of each field.
var minimums = [...]string{"0", "0", "1", "1", "0"}

// stepped matches a range with a step. Its groups are the range and the range's first value.
var stepped = regexp.MustCompile(`^(\*|(\w+)-\w+)/0*[1-9][0-9]*$`)

// withoutLongSteps replaces each range whose step passes its end with its first value, which is
// what pg_cron makes of it. The parser refuses such ranges.
func withoutLongSteps(fields []string) []string {
	if len(fields) != len(minimums) {
		return fields
	}
	fields = slices.Clone(fields)
	for i, field := range fields {
		isValid := func(element string) bool {
			alone := minimums
			alone[i] = element
			return parse(alone[:]) != nil
		}
		elements := strings.Split(field, ",")
		for j, element := range elements {
			if m := stepped.FindStringSubmatch(element); m != nil && isValid(m[1]) && !isValid(element) {
				elements[j] = cmp.Or(m[2], minimums[i])
			}
		}
		fields[i] = strings.Join(elements, ",")
	}
	return fields
}
