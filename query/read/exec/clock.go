package exec

import (
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// Tick is the time after which a live query runs again if it is unknown when its result changes.
const Tick = time.Second

// Times in microseconds.
const (
	resolution = 1000    // the precision of Result.Due
	leastStep  = 200_000 // a value that changes more often counts as continuous
)

// clock finds the times at which the expressions of an execution would have other values. It evaluates
// them at Env.Horizon, and bisects if they differ there.
type clock struct {
	*clockUses
	x       *run
	present []datum.Value // of the inputs
	probed  int64         // the last time other than the present
	probe   []datum.Value // the inputs at that time
}

func newClock(x *run, uses *clockUses) *clock {
	c := &clock{clockUses: uses, x: x}
	c.present = c.save(nil)
	return c
}

func (c *clock) save(dst []datum.Value) []datum.Value {
	for _, in := range c.inputs {
		dst = append(dst, c.x.frame[in.Column])
	}
	return dst
}

func (c *clock) restore(values []datum.Value) {
	for i, in := range c.inputs {
		c.x.frame[in.Column] = values[i]
	}
}

// valueAt evaluates s for another time. Its subqueries keep their present values.
func (c *clock) valueAt(s *plan.Scalar, t int64) (v datum.Value, err error) {
	x := c.x
	for _, column := range s.Columns() {
		x.Column(column)
	}
	defer c.restore(c.present)
	if t == c.probed {
		c.restore(c.probe)
		return x.evalUnobserved(s)
	}
	session := x.Session
	session.Now = t
	for _, in := range c.inputs {
		if in.Call != nil {
			x.frame[in.Column], _, err = session.Call(*in.Call)
		} else {
			x.frame[in.Column], err = x.evalUnobserved(in.Value)
		}
		if err != nil {
			return v, err
		}
	}
	c.probed, c.probe = t, c.save(c.probe[:0])
	return x.evalUnobserved(s)
}

// observe records when s changes for the current row.
func (c *clock) observe(s *plan.Scalar) {
	use := c.of(s)
	if use == nil {
		return
	}
	if use.opaque {
		c.markUnsteady()
	}
	for _, part := range use.parts {
		now := c.x.Session.Now
		valueAt := func(t int64) (datum.Value, error) {
			if t == now {
				return c.x.evalUnobserved(part)
			}
			return c.valueAt(part, t)
		}
		if part.Type().Kind != datum.Bool && (c.x.result.Unsteady || isContinuous(valueAt, now)) {
			c.markUnsteady()
		} else if t, err := nextChange(valueAt, now, c.due()); err != nil { // AND, OR or CASE may guard it
			c.markUnsteady()
		} else {
			c.setDue(t)
		}
	}
}

func (c *clock) markUnsteady() {
	defer c.x.setPart(c.x.setPart(""))
	c.x.result.Unsteady = true
	c.setDue(c.x.Session.Now + Tick.Microseconds())
}

// monotonic evaluates an expression that never returns to an earlier value, for a time.
type monotonic func(t int64) (datum.Value, error)

// isContinuous reports whether an expression changes all the time, rather than in steps.
func isContinuous(valueAt monotonic, now int64) bool {
	last, _ := valueAt(now)
	for i := range int64(2) {
		v, _ := valueAt(now + (i+1)*leastStep)
		if isSame(v, last) {
			return false
		}
		last = v
	}
	return true
}

func isSame(a, b datum.Value) bool {
	return a == b || !a.IsNull() && !b.IsNull() && datum.Compare(a, b) == 0
}

// due returns the time by which the current part has to be computed again anyway.
func (c *clock) due() int64 {
	t := c.x.Horizon
	for _, part := range [...]string{"", c.x.part()} {
		if own, ok := c.x.result.Due[part]; ok {
			t = min(t, own)
		}
	}
	return t
}

func (c *clock) setDue(t int64) {
	if t >= c.due() {
		return
	}
	if c.x.result.Due == nil {
		c.x.result.Due = map[string]int64{}
	}
	c.x.result.Due[c.x.part()] = t
}

// nextChange returns the first time at which an expression has another value than at low, or else high.
func nextChange(valueAt monotonic, low, high int64) (int64, error) {
	now, err := valueAt(low)
	differs := func(t int64) bool {
		var v datum.Value
		if err == nil {
			v, err = valueAt(t)
		}
		return err == nil && !isSame(v, now)
	}
	if !differs(high) {
		return high, err
	}
	for high-low > resolution {
		if middle := low + (high-low)/2; differs(middle) {
			high = middle
		} else {
			low = middle
		}
	}
	return high, err
}

// ends returns the first and the last value that s, a value of an upper or lower bound, has until the
// horizon. A scan must also read the rows that are about to match. c may be nil.
func (c *clock) ends(b *plan.Bound, s *plan.Scalar) (values [2]datum.Value, ok bool) {
	if c == nil || b.Relation != plan.AtMost && b.Relation != plan.AtLeast {
		return values, false
	}
	if use := c.of(s); use == nil || !use.monotonic {
		return values, false
	}
	var now, later error
	values[0], now = c.x.evalUnobserved(s)
	values[1], later = c.valueAt(s, c.x.Horizon)
	return values, now == nil && later == nil
}
