package flowplan

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Clock is a function of the current time. It can go back: now() - INTERVAL '1 month' repeats the last
// day of a shorter month, and local time repeats an hour.
type Clock struct {
	Steps []ClockStep `json:"steps"`
	// Once makes a row enter at the first crossing of its bound, or leave at the last.
	Once bool `json:"once,omitempty"`
}

// ClockOp is the kind of a ClockStep.
type ClockOp string

// The kinds of ClockStep, with the fields that they use.
const (
	Shift     ClockOp = "shift"      // Months or Micros
	Truncate  ClockOp = "truncate"   // Months or Micros; Origin is one of its results
	ToLocal   ClockOp = "to local"   // Zone, Postgres
	FromLocal ClockOp = "from local" // like ToLocal
)

// ClockStep is an operation on a time in microseconds.
type ClockStep struct {
	Op       ClockOp `json:"op"`
	Months   int64   `json:"months,omitempty"`
	Micros   int64   `json:"micros,omitempty"`
	Origin   int64   `json:"origin,omitempty"`
	Zone     string  `json:"zone,omitempty"`
	Postgres bool    `json:"postgres,omitempty"` // the dialect in which Zone is written

	rules *time.Location
}

// Far is a time that never comes. Limiting times to it keeps sums from overflowing.
const Far = 1 << 61

// Load finds the rules of the time zones, which At and Crossings need.
func (c *Clock) Load() error {
	for i := range c.Steps {
		s := &c.Steps[i]
		if s.Postgres {
			s.rules, _ = pgvalue.PinnedZone(s.Zone)
		} else if s.Zone != "" {
			s.rules = calendar.CompleteZoneNamed(s.Zone)
		}
		if s.rules == nil && s.Zone != "" {
			return fmt.Errorf("unknown time zone %q", s.Zone)
		}
	}
	return nil
}

// At returns the time that c shows at t.
func (c *Clock) At(t int64) int64 {
	for i := range c.Steps {
		t = c.Steps[i].at(t)
	}
	return t
}

// Lag returns how far c can trail the current time. c may be nil.
func (c *Clock) Lag() (micros int64) {
	if c == nil {
		return 0
	}
	for _, s := range c.Steps {
		switch s.Op {
		case Shift:
			micros -= s.Micros + min(28*s.Months, 31*s.Months)*calendar.MicrosPerDay
		case Truncate:
			micros += s.Micros + 31*s.Months*calendar.MicrosPerDay
		case ToLocal, FromLocal:
			micros += calendar.MicrosPerDay
		}
	}
	return micros
}

// Crossings returns the sorted times at which c alternately reaches x and falls below it. Their number
// is odd.
func (c *Clock) Crossings(x int64) []int64 {
	all := []int64{x}
	for _, s := range slices.Backward(c.Steps) {
		var inner []int64
		for _, limit := range all {
			for _, t := range s.crossings(limit) {
				if i, found := slices.BinarySearch(inner, t); found { // s skips the time between two limits
					inner = slices.Delete(inner, i, i+1)
				} else {
					inner = slices.Insert(inner, i, t)
				}
			}
		}
		all = inner
	}
	return all
}

func (s *ClockStep) at(t int64) int64 {
	const second = calendar.MicrosPerSecond
	switch {
	case s.Op == ToLocal:
		return t + second*calendar.OffsetAt(numeric.FloorDiv(t, second), s.rules)
	case s.Op == FromLocal:
		return t - second*calendar.LocalOffset(numeric.FloorDiv(t, second), s.rules)
	case s.Op == Shift:
		return addMonths(t, s.Months) + s.Micros
	case s.Months == 0:
		return t - numeric.Modulo(t-s.Origin, s.Micros)
	}
	return addMonths(s.Origin, numeric.FloorDiv(monthOf(t)-monthOf(s.Origin), s.Months)*s.Months)
}

// crossings is Clock.Crossings for one step.
func (s *ClockStep) crossings(x int64) []int64 {
	var candidates []int64
	switch {
	case max(x, -x) >= Far:
		return []int64{x}
	case s.Op == Truncate:
		return []int64{addMonths(s.at(x-1), s.Months) + s.Micros}
	case s.Op != Shift:
		candidates = s.zoneCandidates(x)
	case s.Months == 0:
		return []int64{x - s.Micros}
	default: // up to four days give the last day of a month
		day, clock := calendar.SplitTimestamp(addMonths(x, -s.Months))
		for i := range int64(4) {
			candidates = append(candidates, (day+i)*calendar.MicrosPerDay, (day+i)*calendar.MicrosPerDay+clock)
		}
	}
	slices.Sort(candidates)
	return slices.DeleteFunc(slices.Compact(candidates), func(t int64) bool { return (s.at(t-1) < x) == (s.at(t) < x) })
}

// zoneCandidates returns the times that the offsets around x convert to it, and the time at which the
// offset changes. Like calendar.LocalOffset, it assumes at most one change in two days.
func (s *ClockStep) zoneCandidates(x int64) []int64 {
	offset := func(t int64) int64 { return s.at(t) - t }
	from := x - calendar.MicrosPerDay
	before, after := offset(from), offset(x+calendar.MicrosPerDay)
	if before == after {
		return []int64{x - before}
	}
	change := sort.Search(int(2*calendar.MicrosPerDay), func(i int) bool { return offset(from+int64(i)) != before })
	return []int64{x - before, x - after, from + int64(change)}
}

// monthOf counts the months from the year 0 to t.
func monthOf(t int64) int64 {
	year, month, _ := calendar.DateOf(numeric.FloorDiv(t, calendar.MicrosPerDay))
	return 12*year + int64(month) - 1
}

func addMonths(t, months int64) int64 {
	days, clock := calendar.SplitTimestamp(t)
	year, month, day := calendar.DateOf(days)
	months += 12*year + int64(month) - 1
	year, month = numeric.FloorDiv(months, 12), int(numeric.Modulo(months, 12))+1
	return calendar.DaysOf(year, month, min(day, calendar.DaysInMonth(year, month)))*calendar.MicrosPerDay + clock
}
