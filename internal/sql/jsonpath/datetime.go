package jsonpath

import (
	"cmp"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// moment is a result of the method datetime.
type moment struct {
	time.Time
	form *timeForm
}

type timeForm struct {
	name, layout     string
	hasDate, hasZone bool
}

var timeForms = []timeForm{
	{"date", time.DateOnly, true, false},
	{"time with time zone", "15:04:05.999999-07:00", false, true},
	{"time without time zone", "15:04:05.999999", false, false},
	{"timestamp with time zone", "2006-01-02T15:04:05.999999-07:00", true, true},
	{"timestamp without time zone", "2006-01-02T15:04:05.999999", true, false},
}

// parseMoment reads the ISO 8601 forms.
func parseMoment(text string) (item, error) {
	for i, form := range timeForms {
		for _, layout := range []string{form.layout, strings.TrimSuffix(form.layout, ":00")} {
			if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), time.UTC); err == nil {
				return item{quote(t.Format(form.layout)), &moment{t, &timeForms[i]}}, nil
			}
		}
	}
	return item{}, suppressible("22031", "datetime format is not recognized: %.100q", text)
}

func (m *moment) compare(o *moment) (order int, ok bool, _ error) {
	switch {
	case m.form.hasDate != o.form.hasDate:
		return 0, false, nil
	case m.form.hasZone != o.form.hasZone:
		return 0, false, problem.New(problem.Unsupported, "cannot compare %s and %s without time zone usage", m.form.name, o.form.name)
	case m.form.hasDate:
		return m.Compare(o.Time), true, nil
	}
	_, offset := m.Zone()
	_, otherOffset := o.Zone()
	return cmp.Or(m.Compare(o.Time), cmp.Compare(otherOffset, offset)), true, nil
}
