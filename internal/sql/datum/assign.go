package datum

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// AssignValue converts v to the type of the column that it is written to. It is CastValue, and
// applies the width that the column was declared with as PostgreSQL does: it refuses a text that is
// too long, unless only spaces are too much, and rounds a time. The error is a *problem.Error.
func AssignValue(v Value, t Type) (Value, error) {
	if t.KeepsDigits() {
		if r, ok, err := keepDigits(v, t); ok {
			return r, err
		}
	}
	r, err := CastValue(v, t)
	if err == nil {
		err = checkDigits(v, r, t)
	}
	if err != nil {
		return Value{}, err
	}
	return fitWidth(r, t)
}

// Fits reports whether v can stand in a column of type t without a cast. It may say no of a value
// that a cast would leave as it is, and does so of all decimals: see FitsDecimal.
func (v Value) Fits(t Type) bool {
	return v.kind == t.Kind && t.Width == 0 && t.Enum == nil && t.Alias == nil && v.kind != Decimal && v.kind != List
}

// FitsDecimal is Fits for decimals, and false for other values.
func (v Value) FitsDecimal(t Type) bool {
	return v.kind == Decimal && t.Kind == Decimal && t.Width == 0 && v.scale == t.Scale && v.own == 0 && v.str == "" &&
		numeric.FitsPrecision(v.Unscaled(), t.Precision)
}

// checkDigits refuses a number v whose digits were lost when a cast to t made r of it. It applies
// if t is a Decimal that does not round, and keepDigits does not take v. Floats may be rounded, because they are not
// exact anyway.
func checkDigits(v, r Value, t Type) error {
	switch {
	case r.kind == List && v.kind == List && t.Elem != nil:
		for i, e := range *r.list {
			if err := checkDigits((*v.list)[i], e, *t.Elem); err != nil {
				return err
			}
		}
		return nil
	case r.kind != Decimal || t.Width == 0:
		return nil
	}
	given := v
	if v.kind == Text {
		var err error
		if given, err = ParseNumber(strings.TrimLeft(strings.TrimSpace(v.str), "+-")); err != nil {
			return nil //nolint:nilerr // a cast accepts more than literals do
		}
		if r.Unscaled().Negative() {
			r = ScaledOf(r.Unscaled().Neg(), r.scale)
		}
	}
	switch {
	case given.kind == Decimal && compareDecimal(given, r) == 0, v.kind != Text && given.kind != Decimal:
		return nil
	case given.kind.IsInteger(), given.kind == Double && numeric.DecimalToFloat(r.Unscaled(), r.scale, false) == given.RawFloat():
		return nil
	}
	return tooManyPlaces(v.String(), t.Scale)
}

// tooManyPlaces returns the refusal of a number that cannot keep its own digits.
func tooManyPlaces(number string, scale uint8) error {
	return problem.New(problem.OutOfRange, "%s has more than the %d digits behind the point that NUMERIC holds", problem.Shorten(number), scale).
		WithHint("round it, or declare the column as NUMERIC(p,s), which rounds to s digits")
}

// InColumn adds the name of a column to the message of err, which is about a value of that column.
func InColumn(name string, err error) error {
	p := problem.As(err)
	if p == nil {
		return fmt.Errorf("column %q: %w", name, err)
	}
	c := *p
	c.Message, c.Column = fmt.Sprintf("column %q: %s", name, p.Message), name
	return &c
}

func fitWidth(v Value, t Type) (Value, error) {
	switch {
	case v.kind == List && t.Elem != nil && !t.Elem.Equal(t.Elem.Plain()):
		out := make([]Value, len(*v.list))
		for i, e := range *v.list {
			var err error
			if out[i], err = fitWidth(e, *t.Elem); err != nil {
				return Value{}, err
			}
		}
		return ListOf(out), nil
	case v.kind == Text && t.Alias != nil && t.Format() != nil:
		return Normalize(v.str, t)
	case v.kind == Interval && t.Alias != nil:
		return t.IntervalModifier().Fit(v)
	case v.kind == Null || t.Width == 0:
		return v, nil
	case v.kind == Text:
		return fitText(v, t)
	case v.kind == Time || v.kind.IsTimestamp() && calendar.FiniteTimestamp(v.Int()):
		return roundTime(v, t)
	}
	return v, nil
}

func fitText(v Value, t Type) (Value, error) {
	most := int(t.Width)
	if len(v.str) <= most {
		return v, nil
	}
	size := utf8.RuneCountInString(v.str)
	if size <= most {
		return v, nil
	}
	end := ByteOffset(v.str, int64(most))
	if strings.Trim(v.str[end:], " ") != "" {
		return Value{}, problem.New(problem.OutOfRange, "%q has %d characters, %s holds %d", problem.Shorten(v.str), size, t.Declared(), most).
			WithState("22001").WithReason(problem.VarcharTooLong).About(strconv.Itoa(most))
	}
	return TextOf(v.str[:end]), nil
}

// roundTime rounds half up to the digits of a second that t has.
func roundTime(v Value, t Type) (Value, error) {
	unit := int64(calendar.MicrosPerSecond)
	for range t.Width - 1 {
		unit /= 10
	}
	us, ok := numeric.Add(v.Int(), unit/2)
	us = numeric.FloorDiv(us, unit) * unit
	if !ok || v.kind != Time && !calendar.FiniteTimestamp(us) {
		return Value{}, outOfRange(v, t)
	}
	return IntOf(v.kind, us), nil
}
