package datum

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

func TestCastValue(t *testing.T) {
	ts := IntOf(Timestamp, 1577836800_123456)
	for _, c := range []struct {
		v    Value
		t    Type
		want string
	}{
		{Value{}, TypeOfKind(Integer), "NULL"},
		{IntOf(BigInt, 300), TypeOfKind(SmallInt), "300"},
		{FloatOf(Double, 2.5), TypeOfKind(Integer), "2"},
		{FloatOf(Double, -3.5), TypeOfKind(Integer), "-4"},
		{DecimalOf(0, 25, 1), TypeOfKind(Integer), "3"},
		{ScaledOf(numeric.Int128Of(-25), 1), TypeOfKind(Integer), "-3"},
		{DecimalOf(0, 12345, 3), DecimalType(4, 1), "12.3"},
		{TextOf("1.5e2"), DecimalType(10, 2), "150.00"},
		{TextOf(" 42 "), TypeOfKind(BigInt), "42"},
		{IntOf(Integer, 5), TypeOfKind(Bool), "true"},
		{BoolOf(true), DecimalType(3, 1), "1.0"},
		{TextOf("yes"), TypeOfKind(Bool), "true"},
		{ts, TypeOfKind(Date), "2020-01-01"},
		{ts, TypeOfKind(Time), "00:00:00.123456"},
		{ts, TypeOfKind(TimestampTZ), "2020-01-01 00:00:00.123456+00"},
		{IntOf(Date, 1), TypeOfKind(Timestamp), "1970-01-02 00:00:00"},
		{TextOf("2020-01-01 12:00:00+02"), TypeOfKind(TimestampTZ), "2020-01-01 10:00:00+00"},
		{TextOf("2020-01-01T12:00+02"), TypeOfKind(TimestampTZ), "2020-01-01 10:00:00+00"},
		{TextOf("2020-01-01T12:00Z"), TypeOfKind(Time), "12:00:00"},
		{TextOf("2020-01-01 12:00 Europe/Berlin"), TypeOfKind(Timestamp), "2020-01-01 12:00:00"},
		{TextOf("[1, NULL, 3]"), ListType(TypeOfKind(Integer)), "[1, NULL, 3]"},
		{ListOf([]Value{DecimalOf(0, 5, 1), DecimalOf(0, 1235, 1)}), ListType(DecimalType(5, 2)), "[0.50, 123.50]"},
		{IntOf(Integer, 7), TypeOfKind(Text), "7"},
		{JSONOf(`"2020-01-01"`), TypeOfKind(Date), "2020-01-01"},
		{JSONOf(`2.5`), TypeOfKind(Integer), "2"},
		{JSONOf(`null`), TypeOfKind(Integer), "NULL"},
		{JSONOf(`[1, "2"]`), ListType(TypeOfKind(BigInt)), "[1, 2]"},
		{DecimalOf(0, 125, 2), TypeOfKind(JSON), "1.25"},
		{TextOf(`{"a":1}`), TypeOfKind(JSON), `{"a":1}`},
		{ListOf([]Value{TextOf("a"), {}}), TypeOfKind(JSON), `["a",null]`},
		{TextOf(`\xff`), TypeOfKind(Blob), `\xFF`},
	} {
		if v, err := CastValue(c.v, c.t); err != nil || v.String() != c.want {
			t.Errorf("CAST(%s AS %s): got %s, %v, want %s", c.v, c.t, v, err, c.want)
		}
	}
}

func TestCastValueRefuses(t *testing.T) {
	for _, c := range []struct {
		v    Value
		t    Type
		code problem.Code
		text string
	}{
		{IntOf(BigInt, 1<<40), TypeOfKind(Integer), problem.OutOfRange, "1099511627776 is out of the range of INTEGER"},
		{FloatOf(Double, nan()), TypeOfKind(BigInt), problem.OutOfRange, "nan"},
		{TextOf("99999"), TypeOfKind(SmallInt), problem.OutOfRange, "SMALLINT"},
		{TextOf("abc"), TypeOfKind(Integer), problem.InvalidValue, `"abc" is not a valid INTEGER`},
		{IntOf(Date, calendar.InfinityDate), TypeOfKind(Integer), problem.TypeMismatch, "cannot cast DATE to INTEGER"},
		{BoolOf(true), TypeOfKind(Date), problem.TypeMismatch, "BOOLEAN"},
		{IntOf(Timestamp, calendar.InfinityTimestamp), TypeOfKind(Time), problem.InvalidValue, "infinite"},
		{IntOf(Date, calendar.MaxDate), TypeOfKind(Timestamp), problem.OutOfRange, "TIMESTAMP"},
		{ListOf([]Value{DecimalOf(0, 5, 1), DecimalOf(0, 1235, 1)}), ListType(DecimalType(1, 1)), problem.OutOfRange, "123.5"},
		{TextOf("2020-01-01 10:00:00+02:"), TypeOfKind(TimestampTZ), problem.InvalidValue, "TIMESTAMPTZ"},
		{TextOf("2020-01-01 10:00:00 oops"), TypeOfKind(Timestamp), problem.InvalidValue, "TIMESTAMP"},
		{TextOf("2020-01-01abc"), TypeOfKind(Date), problem.InvalidValue, "DATE"},
		{TextOf("10:00:00 abc"), TypeOfKind(Time), problem.InvalidValue, "TIME"},
		{TextOf("- "), TypeOfKind(Integer), problem.InvalidValue, "INTEGER"},
		{TextOf("é"), TypeOfKind(Blob), problem.InvalidValue, `\x41`},
		{TextOf("{"), TypeOfKind(JSON), problem.InvalidValue, "JSON"},
		{JSONOf(`{"a":1}`), TypeOfKind(Integer), problem.InvalidValue, "INTEGER"},
		{TextOf(strings.Repeat("x", 1000)), TypeOfKind(UUID), problem.InvalidValue, "…"},
	} {
		_, err := CastValue(c.v, c.t)
		if p := problem.As(err); p == nil || p.Code != c.code || !strings.Contains(p.Message+p.Hint, c.text) {
			t.Errorf("CAST(%s AS %s): got %v, want %s with %q", problem.Shorten(c.v.String()), c.t, err, c.code, c.text)
		}
	}
}

// TestCutTimes reads times that are cut off at each character, also with more text after that.
func TestCutTimes(t *testing.T) {
	for _, text := range []string{" -2020-01-01 (BC) 10:00:00.5+02:30:45 ", "2020-01-01T10:00 Europe/Berlin", "10:00:00 -02:30", "1 day 10:00:00.5", "-1.5 months ago"} {
		for end := range len(text) + 1 {
			for _, more := range []string{"", " ", ":", "+", "-", ".", "/", "Z", "0", "é"} {
				for _, k := range []Kind{Date, Time, Timestamp, TimestampTZ, Interval} {
					_, _ = ParseScalar(text[:end]+more, TypeOfKind(k), false)
					_, _ = ParseScalar(text[:end]+more, TypeOfKind(k), true)
				}
			}
		}
	}
}
