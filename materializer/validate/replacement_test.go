package validate

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/expr"
)

func TestWidening(t *testing.T) {
	kind := func(k expr.Kind) expr.Type { return expr.Type{Kind: k} }
	decimal := func(p, s uint8) expr.Type { return expr.Type{Kind: expr.Decimal, Precision: p, Scale: s} }
	for _, tt := range []struct {
		from, to   expr.Type
		value, key bool
	}{
		{kind(expr.SmallInt), kind(expr.BigInt), true, true},
		{kind(expr.BigInt), kind(expr.Integer), false, false},
		{kind(expr.Real), kind(expr.Double), true, true},
		{kind(expr.Double), kind(expr.Real), false, false},
		{kind(expr.Integer), kind(expr.Double), true, false},
		{kind(expr.BigInt), kind(expr.Double), false, false},
		{kind(expr.BigInt), decimal(19, 0), true, false},
		{kind(expr.BigInt), decimal(19, 2), false, false},
		{decimal(10, 2), decimal(20, 2), true, true},
		{decimal(10, 2), decimal(20, 4), true, false},
		{decimal(10, 2), decimal(11, 4), false, false},
		{kind(expr.UUID), kind(expr.Text), true, false},
		{kind(expr.Text), kind(expr.UUID), false, false},
		{kind(expr.Date), kind(expr.Date), true, true},
	} {
		for key, want := range map[bool]bool{false: tt.value, true: tt.key} {
			if err := Widening("c", tt.from, tt.to, key); (err == nil) != want {
				t.Errorf("%s to %s, key %v: %v", tt.from, tt.to, key, err)
			}
		}
	}
}
