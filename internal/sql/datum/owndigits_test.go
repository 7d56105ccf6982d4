package datum_test

import (
	"math/big"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

var plainNumeric = datum.TypeOfKind(datum.Decimal).AsColumn()

func ownValue(t interface{ Fatalf(string, ...any) }, text string) datum.Value {
	v, err := datum.AssignValue(datum.TextOf(text), plainNumeric)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

func TestPlainNumericKeepsItsDigits(t *testing.T) {
	for _, c := range []struct {
		input, own, shown string
		long, hasOwn      bool
	}{
		{"1.5", "1.5", "1.5000000000", false, false},
		{"1.50", "1.50", "1.5000000000", false, true},
		{" +001.5e2 ", "150", "150.0000000000", false, false},
		{"-0.0", "0.0", "0.0000000000", false, true},
		{"-1e-11", "-0.00000000001", "-0.00000000001", true, true},
		{"0.123456789010", "0.123456789010", "0.12345678901", true, true},
		{"1e17", "100000000000000000", "100000000000000000.0000000000", false, true},
	} {
		v := ownValue(t, c.input)
		if v.OwnText() != c.own || v.String() != c.shown || v.IsLong() != c.long || v.HasOwnDigits() != c.hasOwn {
			t.Errorf("%q is %s, shown as %s, long %t, with own digits %t", c.input, v.OwnText(), v, v.IsLong(), v.HasOwnDigits())
		}
		if _, err := datum.WithoutOwnDigits(v); (err != nil) != c.long {
			t.Errorf("%q without its own digits: %v", c.input, err)
		}
	}
	for _, input := range []string{"1e28", "1e-1001", "0." + strings.Repeat("1", datum.MaxPlaces+1), "1e", ".", "1.2.3", "1e99999999999"} {
		if v, err := datum.AssignValue(datum.TextOf(input), plainNumeric); err == nil {
			t.Errorf("%.20q was stored as %s", input, v)
		}
	}
}

func TestDeclaredScaleRoundsALongValue(t *testing.T) {
	for _, c := range []struct {
		input string
		to    datum.Type
		want  string
	}{
		{"0.12345678905", datum.DecimalType(38, 10), "0.1234567891"},
		{"-0.00000000005", datum.DecimalType(38, 10), "-0.0000000001"},
		{"0.4999999999999", datum.TypeOfKind(datum.Integer), "0"},
		{"0.1234567890125", datum.DecimalType(38, 12), "0.123456789013"},
		{"0.30000000000000004", datum.TypeOfKind(datum.Double), "0.30000000000000004"},
	} {
		if v, err := datum.AssignValue(ownValue(t, c.input), c.to); err != nil || v.String() != c.want || v.HasOwnDigits() {
			t.Errorf("%s as %s is %s, %v; want %s", c.input, c.to, v, err, c.want)
		}
	}
}

func TestLongValuesAgreeWithRationals(t *testing.T) {
	seed.Rapid(t)
	numbers := rapid.StringMatching(`-?[01]{1,3}\.(0000000000|9999999999|[0-9]{0,10})[059]{0,30}1?`)
	rapid.Check(t, func(t *rapid.T) {
		a, b := numbers.Draw(t, "a"), numbers.Draw(t, "b")
		x, y := ownValue(t, a), ownValue(t, b)
		rational := func(text string) *big.Rat {
			r, _ := new(big.Rat).SetString(text)
			return r
		}
		if got, want := datum.Compare(x, y), rational(a).Cmp(rational(b)); got != want {
			t.Fatalf("the comparison gives %d, want %d", got, want)
		}
		for _, c := range []struct {
			got  datum.Exact
			want *big.Rat
		}{
			{x.Exact().Plus(y.Exact()), new(big.Rat).Add(rational(a), rational(b))},
			{x.Exact().Minus(y.Exact()), new(big.Rat).Sub(rational(a), rational(b))},
			{x.Exact().Times(y.Exact()), new(big.Rat).Mul(rational(a), rational(b))},
			{x.Negated().Exact(), new(big.Rat).Neg(rational(a))},
		} {
			if v, err := c.got.In(plainNumeric.Plain()); err != nil || rational(v.String()).Cmp(c.want) != 0 {
				t.Fatalf("got %s, %v; want %s", v, err, c.want.FloatString(90))
			}
		}
		if back, _, err := datum.DecodeValue(datum.AppendValue(nil, x)); err != nil || back.OwnText() != x.OwnText() || back.IsLong() != x.IsLong() {
			t.Fatalf("%s was decoded as %s", x.OwnText(), back.OwnText())
		}
	})
}
