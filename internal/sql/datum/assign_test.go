package datum

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

func declared(t *testing.T, base Type, n int) Type {
	t.Helper()
	typ, err := base.WithWidth(n)
	if err != nil {
		t.Fatal(err)
	}
	return typ
}

func TestAssignValue(t *testing.T) {
	varchar := declared(t, TypeOfKind(Text), 3)
	for _, c := range []struct {
		v    Value
		t    Type
		want string
	}{
		{TextOf("abc"), varchar, "abc"},
		{TextOf("日本語"), varchar, "日本語"},
		{TextOf("abc   "), varchar, "abc"},
		{TextOf("a  "), varchar, "a  "},
		{IntOf(Integer, 123), varchar, "123"},
		{Value{}, varchar, "NULL"},
		{ListOf([]Value{TextOf("abc "), {}}), declared(t, ListType(TypeOfKind(Text)), 3), "[abc, NULL]"},
		{TextOf("2024-01-01 10:00:00.789"), declared(t, TypeOfKind(Timestamp), 0), "2024-01-01 10:00:01"},
		{TextOf("2024-01-01 10:00:00.789"), declared(t, TypeOfKind(Timestamp), 2), "2024-01-01 10:00:00.79"},
		{TextOf("1960-01-01 10:00:00.2"), declared(t, TypeOfKind(TimestampTZ), 0), "1960-01-01 10:00:00+00"},
		{TextOf("2024-01-01 10:00:00.789456"), declared(t, TypeOfKind(TimestampTZ), 6), "2024-01-01 10:00:00.789456+00"},
		{TextOf("infinity"), declared(t, TypeOfKind(Timestamp), 0), "infinity"},
		{TextOf("10:00:00.5"), declared(t, TypeOfKind(Time), 0), "10:00:01"},
		{TextOf("1.005"), DecimalType(5, 2), "1.01"},
	} {
		if v, err := AssignValue(c.v, c.t); err != nil || v.String() != c.want {
			t.Errorf("%s into %s: got %s, %v, want %s", c.v, c.t.Declared(), v, err, c.want)
		}
	}
	for _, v := range []Value{TextOf("abcd"), TextOf("日本語x"), IntOf(Integer, 1234)} {
		if _, err := AssignValue(v, varchar); !problem.Is(err, problem.OutOfRange) {
			t.Errorf("%s into VARCHAR(3): %v", v, err)
		}
	}
}

// TestNumericKeepsDigits gives numbers to a column that is NUMERIC without digits.
func TestNumericKeepsDigits(t *testing.T) {
	t.Parallel()
	unbounded := TypeOfKind(Decimal).AsColumn()
	for _, c := range []struct {
		v    Value
		want string // empty: an error
	}{
		{ScaledOf(numeric.Int128Of(1_123_456_789), 9), "1.1234567890"},
		{ScaledOf(numeric.Int128Of(1_500_000_000_000), 12), "1.5000000000"},
		{ScaledOf(numeric.Int128Of(1_123_456_789_012), 12), "1.123456789012"},
		{TextOf(" -1.5 "), "-1.5000000000"},
		{TextOf("-1.123456789012"), "-1.123456789012"},
		{TextOf("1.5e3"), "1500.0000000000"},
		{TextOf("1e-12"), "0.000000000001"},
		{TextOf("1e-1001"), ""},
		{TextOf("7"), "7.0000000000"},
		{IntOf(Integer, 7), "7.0000000000"},
		{FloatOf(Double, 1.0/3), "0.3333333333"},
		{Value{}, "NULL"},
	} {
		for name, convert := range map[string]func(Value, Type) (Value, error){"Enter": CastInput, "AssignValue": AssignValue} {
			v, err := convert(c.v, unbounded)
			if c.want == "" && !problem.Is(err, problem.OutOfRange) || c.want != "" && (err != nil || v.String() != c.want) {
				t.Errorf("%s of %s: %s, %v, want %s", name, c.v, v, err, c.want)
			}
		}
	}
	list := ListOf([]Value{ScaledOf(numeric.Int128Of(1_123_456_789_012), 12)})
	if v, err := AssignValue(list, ListType(TypeOfKind(Decimal)).AsColumn()); err != nil || v.String() != "[1.123456789012]" {
		t.Errorf("a list: %s, %v", v, err)
	}
}

func TestDeclared(t *testing.T) {
	for want, typ := range map[string]Type{
		"NUMERIC": TypeOfKind(Decimal).AsColumn(), "NUMERIC[]": ListType(DecimalType(18, 3)).AsColumn(),
		"VARCHAR(3)": declared(t, TypeOfKind(Text), 3), "TEXT": TypeOfKind(Text), "TIMESTAMP(0)": declared(t, TypeOfKind(Timestamp), 0), "TIMESTAMP": declared(t, TypeOfKind(Timestamp), 6),
		"TIMESTAMPTZ(3)": declared(t, TypeOfKind(TimestampTZ), 3), "VARCHAR(3)[]": declared(t, ListType(TypeOfKind(Text)), 3), "BLOB": declared(t, TypeOfKind(Blob), 5),
	} {
		if got := typ.Declared(); got != want || !typ.Valid() {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if _, err := TypeOfKind(Text).WithWidth(0); !problem.Is(err, problem.InvalidDefinition) {
		t.Errorf("VARCHAR(0): %v", err)
	}
}

// A value that fits a column is what a cast makes of it.
func TestFits(t *testing.T) {
	t.Parallel()
	for _, v := range []Value{
		BoolOf(true), IntOf(SmallInt, 7), IntOf(BigInt, -7), FloatOf(Double, 0.1), TextOf(" a "), BlobOf([]byte{0xff}), JSONOf(`{"a": 1}`),
		IntOf(Date, 5), IntOf(Timestamp, 5), IntOf(TimestampTZ, 5),
	} {
		own := TypeOfKind(v.Kind())
		if got, err := AssignValue(v, own); !v.Fits(own) || err != nil || got != v {
			t.Errorf("%s fits %s: %t; a cast gives %s, %v", v, own, v.Fits(own), got, err)
		}
		if other := TypeOfKind(Time); v.Fits(other) {
			t.Errorf("%s fits %s", v, other)
		}
	}
	tenth := ScaledOf(numeric.Int128Of(123), 1)
	if !tenth.FitsDecimal(DecimalType(3, 1)) || tenth.FitsDecimal(DecimalType(2, 1)) || tenth.FitsDecimal(DecimalType(5, 2)) || tenth.FitsDecimal(TypeOfKind(Double)) {
		t.Error("a decimal fits a column if it has the scale and few enough digits")
	}
	if TextOf("abcd").Fits(declared(t, TypeOfKind(Text), 3)) || tenth.Fits(DecimalType(5, 2)) {
		t.Error("a value fits that a cast would change")
	}
}
