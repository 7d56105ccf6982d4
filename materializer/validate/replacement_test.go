package validate

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

func TestWidening(t *testing.T) {
	kind := func(k datum.Kind) datum.Type { return datum.Type{Kind: k} }
	decimal := func(p, s uint8) datum.Type { return datum.Type{Kind: datum.Decimal, Precision: p, Scale: s} }
	for _, tt := range []struct {
		from, to   datum.Type
		value, key bool
	}{
		{kind(datum.SmallInt), kind(datum.BigInt), true, true},
		{kind(datum.BigInt), kind(datum.Integer), false, false},
		{kind(datum.Real), kind(datum.Double), true, true},
		{kind(datum.Double), kind(datum.Real), false, false},
		{kind(datum.Integer), kind(datum.Double), true, false},
		{kind(datum.BigInt), kind(datum.Double), false, false},
		{kind(datum.BigInt), decimal(19, 0), true, false},
		{kind(datum.BigInt), decimal(19, 2), false, false},
		{decimal(10, 2), decimal(20, 2), true, true},
		{decimal(10, 2), decimal(20, 4), true, false},
		{decimal(10, 2), decimal(11, 4), false, false},
		{kind(datum.UUID), kind(datum.Text), true, false},
		{kind(datum.Text), kind(datum.UUID), false, false},
		{kind(datum.Date), kind(datum.Date), true, true},
	} {
		for key, want := range map[bool]bool{false: tt.value, true: tt.key} {
			if err := Widening("c", tt.from, tt.to, key); (err == nil) != want {
				t.Errorf("%s to %s, key %v: %v", tt.from, tt.to, key, err)
			}
		}
	}
}
