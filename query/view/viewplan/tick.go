package viewplan

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// ticking returns r with the value of n if that is a function of the current time that changes only from
// day to day. Otherwise the value is nil.
func (rw rewriter) ticking(r *relation, n expr.Node) (*relation, expr.Node) {
	if !usesClock(n) || symbolsIn(n) != nil {
		return r, nil
	}
	if c, place, unit := dateField(n); unit != "" {
		t := &c.Args[place]
		start := call("date_trunc", text(unit), *t)
		if strings.HasSuffix(c.Name, "_in_zone") {
			start = call("pg_date_trunc_in_zone", c.Args[0], *t, text(unit))
		}
		if r, *t = rw.ticking(r, start); *t != nil {
			return r, c
		}
	}
	if steps, _ := tryStepsOf(n); !slices.ContainsFunc(steps, isDaily) {
		return r, nil
	}
	rw.symbols.requireVersion2("the current date")
	r, symbol := rw.withTick(r, clockOf(n))
	return r, rw.symbols.cast(ref(symbol), datum.TypeOf(valueAt(n, sampleTime)))
}

func isDaily(s flowplan.ClockStep) bool {
	return s.Op == flowplan.Truncate && (s.Months > 0 || s.Micros >= microsPerDay)
}

// withTick returns r with a column for the time of a clock.
func (rw rewriter) withTick(r *relation, clock *flowplan.Clock) (*relation, string) {
	for in := r; in.rowwise(); in = in.inputs[0] {
		if reflect.DeepEqual(in.Clock, clock) {
			return r, in.Name
		}
	}
	r = above(r, flowplan.Node{Op: flowplan.Tick, Name: rw.symbols.add(timestampTZ), Clock: clock})
	return r, r.Name
}

// dateFormat matches formats of to_char that show no time of day.
var dateFormat = regexp.MustCompile(`^(?i:FM|IYYY|YY|MM|MONTH|MON|DD|DAY|DY|IW|WW|Q|[-/., ])+$`)

// dateField returns a copy of n and the period in which it is constant, if it extracts fields of the date
// from the argument at a place.
func dateField(n expr.Node) (c expr.Call, place int, unit string) {
	c, _ = n.(expr.Call)
	field := strings.TrimPrefix(strings.TrimSuffix(c.Name, "_in_zone"), "pg_")
	if field == "extract" || field == "date_part" {
		field = strings.ToLower(constantOf(c.Args[len(c.Args)-2]).Str())
	}
	c.Args = slices.Clone(c.Args)
	switch field {
	case "year", "quarter", "month", "week":
		return c, len(c.Args) - 1, field
	case "day", "dow", "isodow", "doy", "isoyear", "dayofweek", "dayofmonth", "dayofyear":
		return c, len(c.Args) - 1, "day"
	case "time_to_char":
		if format, err := expr.Constant(c.Args[len(c.Args)-1]); err == nil && !format.IsNull() && dateFormat.MatchString(format.Str()) {
			return c, len(c.Args) - 2, "day"
		}
	}
	return c, 0, ""
}
