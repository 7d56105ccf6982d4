package archiving

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/log"
)

// TimeLayout formats a time with the precision of the log.
const TimeLayout = "2006-01-02T15:04:05.000000Z07:00"

// Target selects the moment to restore. The zero Target is the latest moment.
type Target struct {
	Time     time.Time
	Position log.Position
	Source   string // the ID of a cluster or the name of a range; required if several qualify
}

var (
	minutesWithZone = regexp.MustCompile(`^(\S+[T ]\d\d:\d\d) ?(Z|UTC|[+-][\d:]+)$`)
	separateOffset  = regexp.MustCompile(`(:[\d.]+) ([+-][\d:]+)( [A-Z]+)?$`)
)

// ParseTarget reads "latest", a position, a timestamp, or an age such as "5 minutes ago". A timestamp
// without a time zone is in UTC.
func ParseTarget(text string, now time.Time) (Target, error) {
	text = strings.TrimSpace(text)
	if strings.EqualFold(text, "latest") {
		return Target{}, nil
	}
	if p, err := log.ParsePosition(text); err == nil && !p.IsZero() {
		parts := p.Parts()
		for i := range parts {
			parts[i].Seen = 0 // an entry is atomic
		}
		return Target{Position: log.PositionOf(parts...)}, nil
	}
	if t, ok := parseTime(text, now); ok && t.Year() >= 1970 && t.Year() <= 9999 {
		return Target{Time: t.UTC()}, nil
	}
	return Target{}, fmt.Errorf(`%q is neither a time nor a position: use a form such as "2027-01-31 14:05:00+01", "10 minutes ago" or 1:4711`, text)
}

func parseTime(text string, now time.Time) (time.Time, bool) {
	if age, ok := strings.CutSuffix(strings.ToLower(text), " ago"); ok {
		if d, err := time.ParseDuration(age); err == nil {
			return now.Add(-d), true
		}
		months, days, micros, ok := calendar.ParseInterval(age)
		return time.UnixMicro(now.AddDate(0, -int(months), -int(days)).UnixMicro() - micros), ok
	}
	for _, layout := range []string{time.RFC3339, time.RFC1123Z, "Mon Jan _2 15:04:05 UTC 2006"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	text = minutesWithZone.ReplaceAllString(strings.ToUpper(text), "$1:00 $2")
	micros, ok := calendar.ParseTimestamp(separateOffset.ReplaceAllString(strings.TrimSuffix(text, " Z"), "$1$2"), true)
	return time.UnixMicro(micros), ok
}

func (t Target) isLatest() bool { return t.Time.IsZero() && t.Position.IsZero() }

// String names the moment in a message.
func (t Target) String() string {
	switch {
	case t.isLatest():
		return "the latest moment"
	case t.Time.IsZero():
		return "position " + t.Position.String()
	}
	return t.Time.Format(TimeLayout)
}

// isReachedBy reports whether p is at or after t.
func (t Target) isReachedBy(p point) bool {
	return !t.isLatest() && p.position().Covers(t.Position) && (t.Time.IsZero() || p.Time >= t.Time.UnixMicro())
}

// isPassedBy reports whether p may contain a write that follows t.
func (t Target) isPassedBy(p point) bool {
	for part := range t.Position.All() {
		if p.position().Part(part.Group).Index > part.Index {
			return true
		}
	}
	return !t.Time.IsZero() && p.Time > t.Time.UnixMicro()
}

// route returns the runs of h from the one with the best base backup for t, or nil if h lacks t.
func (t Target) route(h history) (route history) {
	if !t.isLatest() && !t.isReachedBy(h.last().To) {
		return nil
	}
	for i, r := range h {
		// A backup exactly at a position may be later in the groups that the position does not name.
		if r.Base != nil && !t.isPassedBy(*r.Base) && (route == nil || !t.isReachedBy(*r.Base)) {
			route = h[i:]
		}
	}
	return route
}

// isShared reports whether t precedes the point at which two histories diverge.
func (t Target) isShared(a, b history) bool {
	reaches := func(r run) bool { return t.isReachedBy(r.To) }
	i, j := slices.IndexFunc(a, reaches), slices.IndexFunc(b, reaches)
	return i >= 0 && j >= 0 && a[i].ID == b[j].ID
}

// choose returns the route to t. It refuses to guess between different databases.
func (t Target) choose(all []history) (route history, warnings []string, _ error) {
	var chosen history
	for _, h := range all {
		switch last := h.last(); {
		case t.Source != "" && t.Source != last.Cluster && t.Source != last.ID && t.Source != h.name(all):
		case chosen == nil && t.isLatest() && last.damage != nil:
			return nil, nil, fmt.Errorf("the end of the archive is damaged: select an earlier moment with --to%s", listing(all))
		case t.route(h) == nil:
			if chosen == nil && t.isLatest() {
				warnings = append(warnings, "later writes cannot be restored: "+h.describe(all).String())
			}
		case chosen == nil:
			chosen = h
		case !t.isShared(chosen, h) && !t.prefers(chosen, h):
			return nil, nil, fmt.Errorf("%s is ambiguous: select a cluster or a range with --source%s", t, listing(all))
		}
	}
	if chosen == nil {
		return nil, nil, fmt.Errorf("%s is not in %s; the archive has:%s", t, cmp.Or(t.Source, "any range"), listing(all))
	}
	return t.route(chosen), warnings, nil
}

// prefers reports whether the newer of two histories that have t is the intended one. Two restores of
// the same data reuse positions.
func (t Target) prefers(newer, older history) bool {
	return t.Position.IsZero() && newer.replaces(older)
}

func listing(all []history) string {
	var b strings.Builder
	for _, h := range slices.Backward(all) {
		b.WriteString("\n  " + h.describe(all).String())
	}
	return b.String()
}
