package pgvalue_test

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func TestLongNumeric(t *testing.T) {
	for text, want := range map[string]string{
		"0": "0", "-1.50": "-1.50", "+7": "7", ".5": "0.5", "-.50": "-0.50", "1e3": "1000", "120e-1": "12.0", "-15e-5": "-0.00015",
		"0.015E2": "1.5", "10e-52": "0." + strings.Repeat("0", 50) + "10",
	} {
		if got, err := pgvalue.LongNumeric(datum.TextOf(text)); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "e1", "1e", "1x", "1.2.3", "NaN", `"1"`, "1e4001", "1e-4001", "1e99999999999", strings.Repeat("9", 4001)} {
		if got, err := pgvalue.LongNumeric(datum.TextOf(text)); err == nil {
			t.Errorf("%.20s: got %.20s, want an error", text, got)
		}
	}
}

func TestHoldLongNumeric(t *testing.T) {
	plain, declared := pgvalue.Builtin(pgvalue.Numeric), pgvalue.Of(datum.DecimalType(38, 2))
	long := "0." + strings.Repeat("3", 40)
	for _, c := range []struct {
		t          pgvalue.Type
		text, want string
		kind       datum.Kind
	}{
		{plain, "1.500000000000", "1.5000000000", datum.Decimal},
		{plain, "0.000000000001000", "0.000000000001", datum.Decimal},
		{plain, "1e30", "1" + strings.Repeat("0", 30), datum.Decimal},
		{plain, long + "00", long, datum.Text},
		{declared, "1.0", "1.0", datum.Decimal},
	} {
		v, err := c.t.Hold(datum.StringOf(datum.JSONB, c.text))
		if err != nil || v.Kind() != c.kind || v.String() != c.want {
			t.Errorf("%s: got the %s %s, %v, want %s", c.text, v.Kind(), v, err, c.want)
		}
	}
}
