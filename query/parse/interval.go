package parse

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"kalamlog.dev/kalam/internal/problem"
)

// interval returns the changes that turn an interval in DuckDB's syntax into PostgreSQL's: INTERVAL 1
// DAY and INTERVAL '1' DAY become INTERVAL '1 DAY', and INTERVAL (n) DAY becomes the call
// interval(n, 'day'). word is the token INTERVAL, and rest are those after it. There are no changes
// if PostgreSQL's grammar knows the syntax.
func interval(word Token, rest tokens) []change {
	value := rest.next()
	if value.IsSymbol("(") && rest.closing().Kind == TokenEnd {
		return nil
	}
	unit := rest.next()
	if !isUnit(unit) || rest.peek().Is("to") {
		return nil
	}
	switch {
	case value.Kind == TokenNumber:
		return []change{{value.Start, value.Start, "'", hiddenNothing}, {unit.End, unit.End, "'", hiddenNothing}}
	case value.Kind == TokenString && isWhole(value.Text):
		return []change{{value.End - 1, value.End, " ", hiddenNothing}, {unit.End, unit.End, "'", hiddenNothing}}
	case value.IsSymbol("("):
		return []change{{word.Start, word.End, `"interval"(`, hiddenNothing}, {unit.Start, unit.End, ", '" + unit.Name() + "')", hiddenNothing}}
	}
	return nil
}

// isWhole reports whether a string literal contains a whole number.
func isWhole(literal string) bool {
	_, err := strconv.Atoi(strings.Trim(literal, "'"))
	return err == nil
}

func isUnit(t Token) bool {
	return t.Kind == TokenWord && slices.Contains([]string{
		"microsecond", "millisecond", "second", "minute", "hour", "day", "week", "month", "quarter", "year", "decade", "century", "millennium",
		"microseconds", "milliseconds", "seconds", "minutes", "hours", "days", "weeks", "months", "quarters", "years", "decades", "centuries", "millennia",
	}, t.Name())
}

// checkIntervalCasts refuses a cast such as '3'::INTERVAL DAY, whose field both evaluators would
// ignore. A literal that the field would not change is accepted.
func checkIntervalCasts(text string, ts tokens) error {
	for i := 3; i+1 < len(ts); i++ {
		if !ts[i].Is("interval") || !slices.ContainsFunc(intervalFields, ts[i+1].Is) {
			continue
		}
		operand := ts[i-2]
		if operand.IsSymbol(":") {
			operand = ts[i-3]
		} else if !ts[i-1].Is("as") {
			continue
		}
		last := ts[i+1]
		if i+3 < len(ts) && ts[i+2].Is("to") {
			last = ts[i+3]
		}
		if operand.Kind != TokenString || !fitsField(operand.Text, last) {
			return problem.New(problem.Unsupported, "a cast to INTERVAL cannot have fields").At(CharPosition(text, ts[i+1].Start)).
				WithHint("write INTERVAL '3 days', or n * INTERVAL '1 day'")
		}
	}
	return nil
}

// intervalFields are the fields that truncate an interval, from the largest to the smallest.
var intervalFields = []string{"year", "month", "day", "hour", "minute"}

// fitsField reports whether a string literal names its units, and has no part smaller than a field.
func fitsField(literal string, field Token) bool {
	units := intervalFields[:slices.IndexFunc(intervalFields, field.Is)+1]
	if len(units) == 0 { // SECOND
		return strings.ContainsFunc(literal, unicode.IsLetter)
	}
	words := strings.Fields(strings.ReplaceAll(strings.ToLower(strings.Trim(literal, "'")), "week", "day"))
	for pair := range slices.Chunk(words, 2) {
		if len(pair) < 2 || !isWhole(pair[0]) || !slices.Contains(units, strings.TrimSuffix(pair[1], "s")) {
			return false
		}
	}
	return true
}
