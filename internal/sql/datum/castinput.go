package datum

import (
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
)

// CastInput converts a value that a user gives for a column of type t. It is Convert, but refuses
// values that a cast would silently change: a date whose year has fewer than four digits (DuckDB
// reads 1/2/24 as a day in the year 1), and text after a date. A plain NUMERIC keeps its digits.
func CastInput(v Value, t Type) (Value, error) {
	if t.Kind == List && v.kind != List && CastCost(v, t).Bytes > maxListBytes {
		return Value{}, problem.New(problem.TooExpensive, "the text has too many elements for a list")
	}
	if t.KeepsDigits() {
		if r, ok, err := keepDigits(v, t); ok {
			return r, err
		}
	}
	if v.kind == Text {
		if p := checkYear(v.str, t); p != nil {
			return Value{}, p
		}
		if (t.Kind == Date || t.Kind == Time) && !wholeTime(v.str, t) || t.Kind == Interval && hasWordsAfterClock(v.str) {
			return Value{}, textError(v.str, t)
		}
	}
	if err := CheckYears(v, t); err != nil {
		return Value{}, err
	}
	r, err := Convert(v, t)
	if err != nil {
		return Value{}, err
	}
	if r.kind == Text && t.Alias != nil && t.Format() != nil {
		return Normalize(r.str, t)
	}
	return r, checkDigits(v, r, t)
}

// CheckYears is checkYear for the texts within a list, within the text of a list, or in JSON.
func CheckYears(v Value, t Type) error {
	elem, texts := t, TypeOfKind(Text)
	for elem.Kind == List && elem.Elem != nil {
		elem, texts = *elem.Elem, ListType(texts)
	}
	if !HoldsDates(t) || v.kind != List && v.kind != JSON && (v.kind != Text || t.Kind != List) {
		return nil
	}
	if v.kind == JSON && t.Kind != List {
		v = TextOf(strings.Trim(v.str, "\" \t\r\n"))
	} else if written, err := CastValue(v, texts); err == nil && v.kind != List {
		v = written
	}
	return CheckTexts(v, elem)
}

// HoldsDates reports whether t is a date or timestamp, or a list of them.
func HoldsDates(t Type) bool {
	for t.Kind == List && t.Elem != nil {
		t = *t.Elem
	}
	return t.Kind == Date || t.Kind.IsTimestamp()
}

// wholeTime reports whether all of a text is a date or time of type t, or a timestamp that contains
// one.
func wholeTime(s string, t Type) bool {
	if _, ok := ParseScalar(s, t, true); ok {
		return true
	}
	_, ok := calendar.ParseTimestamp(s, true)
	return ok && (t.Kind == Date || strings.Contains(s, ":"))
}

// checkYear refuses a date or timestamp that begins with a day, or with a year of fewer than four
// digits.
func checkYear(s string, t Type) *problem.Error {
	if t.Kind != Date && !t.Kind.IsTimestamp() || len(s) > 4 && calendar.TwoDigitsAt(s, 0) < 100 && calendar.TwoDigitsAt(s, 2) < 100 {
		return nil
	}
	year := strings.TrimLeft(strings.TrimLeft(s, " \t\r\n"), "-")
	digits := 0
	for digits < len(year) && ascii.IsDigit(year[digits]) {
		digits++
	}
	if digits == 0 || digits >= 4 || digits == len(year) || !strings.ContainsRune(`-/\. `, rune(year[digits])) {
		return nil
	}
	return problem.New(problem.InvalidValue, "%q is not a valid %s: the year comes first and needs four digits", problem.Shorten(s), t).
		About(problem.Shorten(s)).WithHint("write it as YYYY-MM-DD")
}

// CheckCast refuses the cast of a constant text that DuckDB would read as another day than its
// author meant: '1/2/24'::DATE is a day in the year 1.
func CheckCast(text string, t Type) *problem.Error {
	p := checkYear(text, t)
	if p != nil && strings.Contains(text, "(BC)") { // the author means a year that long ago
		return nil
	}
	return p
}

// CheckTexts is CheckCast for a text, or for each one in a list.
func CheckTexts(v Value, t Type) error {
	if v.kind == List {
		for _, e := range *v.list {
			if err := CheckTexts(e, t); err != nil {
				return err
			}
		}
	}
	if p := CheckCast(v.str, t); v.kind == Text && p != nil {
		return p
	}
	return nil
}
