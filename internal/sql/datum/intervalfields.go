package datum

import (
	"math"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// IntervalModifier is PostgreSQL's modifier of an interval type. The high half has a bit for each field,
// and the low half the digits of the seconds.
type IntervalModifier int

const (
	monthField, yearField, dayField     = 1 << 1, 1 << 2, 1 << 3
	hourField, minuteField, secondField = 1 << 10, 1 << 11, 1 << 12
	allFields, allDigits                = 0x7FFF, 0xFFFF
	microsecondDigits                   = 6
)

var fieldNames = map[int]string{
	allFields: "", yearField: "year", monthField: "month", dayField: "day", hourField: "hour", minuteField: "minute", secondField: "second",
	yearField | monthField: "year to month", dayField | hourField: "day to hour", dayField | hourField | minuteField: "day to minute",
	dayField | hourField | minuteField | secondField: "day to second", hourField | minuteField: "hour to minute",
	hourField | minuteField | secondField: "hour to second", minuteField | secondField: "minute to second",
}

// IntervalType returns the type that PostgreSQL's grammar describes with the bits of the fields and an
// optional precision. A column of this type needs feature.Conversions.
func IntervalType(modifiers []int) (Type, error) {
	fields, digits := modifiers[0], allDigits
	if len(modifiers) > 1 {
		digits = min(modifiers[1], microsecondDigits)
	}
	if _, known := fieldNames[fields]; !known || digits < 0 || len(modifiers) > 2 {
		return Type{}, problem.New(problem.InvalidDefinition, "invalid modifier for type interval").WithState("22023")
	}
	return Type{Kind: Interval, Alias: &Alias{Name: "interval", Modifiers: []int{fields<<16 | digits}}}, nil
}

// IntervalModifier returns 0 unless t is an interval with fields or a precision.
func (t Type) IntervalModifier() IntervalModifier {
	if a := t.WithoutDomain().Alias; t.Kind == Interval && a != nil && len(a.Modifiers) == 1 {
		return IntervalModifier(a.Modifiers[0])
	}
	return 0
}

// Fields returns the words of the fields, such as "day to second", or "" for all.
func (m IntervalModifier) Fields() string { return fieldNames[int(m>>16)] }

// Digits returns the precision, if one is declared.
func (m IntervalModifier) Digits() (n int, declared bool) {
	return min(int(m&allDigits), microsecondDigits), m != 0 && m&allDigits != allDigits
}

// Suffix returns what follows the word "interval".
func (m IntervalModifier) Suffix() (text string) {
	if m.Fields() != "" {
		text = " " + m.Fields()
	}
	if n, declared := m.Digits(); declared {
		text += "(" + strconv.Itoa(n) + ")"
	}
	return text
}

// Fit drops what an interval has below the last field, and rounds its seconds away from zero.
func (m IntervalModifier) Fit(v Value) (Value, error) {
	const minute = 60 * calendar.MicrosPerSecond
	months, days, us := v.IntervalParts()
	switch fields := m >> 16; {
	case m == 0:
	case fields&secondField != 0:
		digits, _ := m.Digits()
		unit := int64(math.Pow10(microsecondDigits - digits))
		rounded, ok := numeric.Add(us, unit/2*max(min(us, 1), -1))
		if !ok {
			return Value{}, outOfRange(v, TypeOfKind(Interval))
		}
		us = rounded - rounded%unit
	case fields&minuteField != 0:
		us -= us % minute
	case fields&hourField != 0:
		us -= us % (60 * minute)
	case fields&dayField != 0:
		us = 0
	case fields&monthField != 0:
		days, us = 0, 0
	default:
		months, days, us = months-months%12, 0, 0
	}
	return IntervalOf(months, days, us), nil
}
