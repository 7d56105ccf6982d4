package datum

import (
	"cmp"
	"math"
	"testing"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

func TestValueText(t *testing.T) {
	for want, v := range map[string]Value{
		"NULL": {}, "true": BoolOf(true), "-7": IntOf(SmallInt, -7), "0.25": DecimalOf(0, 25, 2), "-0.05": ScaledOf(numeric.Int128Of(-5), 2),
		"1e+16": FloatOf(Double, 1e16), "0.0001": FloatOf(Double, 0.0001), "1e-05": FloatOf(Double, 0.00001), "-0.0": FloatOf(Double, math.Copysign(0, -1)),
		"nan": FloatOf(Double, math.NaN()), "-inf": FloatOf(Real, math.Inf(-1)), "0.1": FloatOf(Real, 0.1), "1234567.75": FloatOf(Real, 1234567.8),
		`a\x00\x27`: BlobOf([]byte("a\x00'")), "1969-12-31": IntOf(Date, -1), "0001-01-01 (BC)": IntOf(Date, -719528),
		"infinity": IntOf(Date, calendar.InfinityDate), "12:34:56.7": IntOf(Time, 45296_700000), "24:00:00": IntOf(Time, calendar.MicrosPerDay),
		"1970-01-01 00:00:00.000001": IntOf(Timestamp, 1), "1969-12-31 23:59:59+00": IntOf(TimestampTZ, -1_000_000),
		"01020304-0506-0708-090a-0b0c0d0e0f10":   UUIDOf([16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}),
		`[a, 'b c,', NULL, '', 'it\'s']`:         ListOf([]Value{TextOf("a"), TextOf("b c,"), {}, TextOf(""), TextOf("it's")}),
		"99999999999999999999999999999999999999": ScaledOf(numeric.Int128{Hi: numeric.Pow10(38).Hi, Lo: numeric.Pow10(38).Lo - 1}, 0),
	} {
		if got := v.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCompare(t *testing.T) {
	inOrder := [][]Value{
		{BoolOf(false), BoolOf(true), {}},
		{FloatOf(Double, math.Inf(-1)), FloatOf(Double, -1), FloatOf(Double, 0), FloatOf(Double, math.Inf(1)), FloatOf(Double, math.NaN()), {}},
		{ScaledOf(numeric.Int128Of(-15), 1), ScaledOf(numeric.Int128Of(-1), 0), ScaledOf(numeric.Int128Of(5), 1), ScaledOf(numeric.Int128Of(51), 2), ScaledOf(numeric.Int128Of(1), 0)},
		{TextOf(""), TextOf("A"), TextOf("a"), TextOf("aa"), TextOf("é"), {}},
		{UUIDOf([16]byte{0: 1}), UUIDOf([16]byte{0: 0xff}), {}},
		{ListOf(nil), ListOf([]Value{IntOf(Integer, 1)}), ListOf([]Value{IntOf(Integer, 1), IntOf(Integer, 0)}), ListOf([]Value{IntOf(Integer, 2)}), ListOf([]Value{{}})},
	}
	for _, vs := range inOrder {
		for i, a := range vs {
			for j, b := range vs {
				if got := Compare(a, b); got != cmp.Compare(int64(i), int64(j)) {
					t.Errorf("Compare(%s, %s) is %d", a, b, got)
				}
			}
		}
	}
	if Compare(FloatOf(Double, 0), FloatOf(Double, math.Copysign(0, -1))) != 0 {
		t.Error("0 and -0 differ")
	}
}

func TestAccessorsPanicOnOtherKinds(t *testing.T) {
	for name, fn := range map[string]func(){
		"Bool": func() { TextOf("").Bool() }, "Int": func() { BoolOf(true).Int() }, "Float": func() { IntOf(Integer, 1).Float() },
		"DecimalParts": func() { Value{}.DecimalParts() }, "Str": func() { ListOf(nil).Str() }, "UUIDBytes": func() { TextOf("").UUIDBytes() },
		"List": func() { Value{}.List() }, "IntOf": func() { IntOf(Text, 1) }, "FloatOf": func() { FloatOf(Integer, 1) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s does not panic", name)
				}
			}()
			fn()
		}()
	}
}

func TestValueSize(t *testing.T) {
	if small, large := TextOf("").Size(), TextOf("0123456789").Size(); large-small != 10 {
		t.Errorf("sizes %d and %d", small, large)
	}
	if list := ListOf([]Value{TextOf("abc"), {}}).Size(); list < 3*48+3 {
		t.Errorf("a list's size is %d", list)
	}
}
