package types

import (
	"math"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func part(group GroupID, index Index, seen uint32) Part { return Part{group, index, seen} }

func TestPositionTextForm(t *testing.T) {
	t.Parallel()
	for text, parts := range map[string][]Part{
		"0":                        nil,
		"1:4711":                   {part(1, 4711, 0)},
		"1:4711.3":                 {part(1, 4711, 3)},
		"1:2,3:4.5":                {part(1, 2, 0), part(3, 4, 5)},
		"7:18446744073709551615.1": {part(7, math.MaxUint64, 1)},
	} {
		p, err := ParsePosition(text)
		if err != nil || !slices.Equal(p.Parts(), parts) || p.String() != text || PositionOf(parts...).String() != text {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
	for _, text := range []string{
		"", "1", "1:", ":1", "1:0", "0:1", "1:1.0", "1:1.", "01:1", "1:01", "1:+1", "1:-1", " 1:1", "1:1 ", "1:1,", ",1:1", "1:1,1:2", "2:1,1:1",
		"1:18446744073709551616", "1:1.4294967296", "1:1.1.1", "a:b", "1:1;2:2", "00",
		"1:1.0.1", "1:1..123456789012345678", "1:1.00.123456789012345678", "1:1.0.123456789012345678,2:1", "0.1.123456789012345678",
	} {
		if p, err := ParsePosition(text); !problem.Is(err, problem.PositionInvalid) {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
}

func TestPositionWithTag(t *testing.T) {
	t.Parallel()
	for text, untagged := range map[string]string{
		"0.0.123456789012345678":         "0",
		"1:10.0.123456789012345678":      "1:10",
		"1:7.10.123456789012345678":      "1:7.10",
		"1:2.5,3:4.0.123456789012345678": "1:2.5,3:4",
	} {
		p, err := ParsePosition(text)
		if err != nil || p.Tag() != 123456789012345678 || p.String() != text || p.WithTag(0).String() != untagged {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
}

func TestPositionOrder(t *testing.T) {
	t.Parallel()
	ascending := []Position{
		{},
		PositionOf(part(1, 4, 1)), PositionOf(part(1, 4, 2)), PositionOf(part(1, 4, 0)), PositionOf(part(1, 5, 3)),
		PositionOf(part(1, 5, 3), part(2, 1, 0)), PositionOf(part(1, 6, 0), part(2, 1, 0)),
	}
	for i, p := range ascending {
		for j, q := range ascending {
			if p.Covers(q) != (i >= j) {
				t.Errorf("%s covers %s: %v", p, q, p.Covers(q))
			}
			if m := p.Max(q); m.String() != ascending[max(i, j)].String() {
				t.Errorf("max of %s and %s: %s", p, q, m)
			}
		}
	}
	a, b := PositionOf(part(1, 9, 0), part(2, 1, 0)), PositionOf(part(2, 2, 0))
	if a.Covers(b) || b.Covers(a) || a.Max(b).String() != "1:9,2:2" {
		t.Errorf("positions beside each other: %s", a.Max(b))
	}
	if !PositionOf(part(1, 0, 0)).IsZero() || PositionOf(part(2, 3, 1), part(1, 1, 0), part(2, 2, 0)).String() != "1:1,2:3.1" {
		t.Error("PositionOf does not normalize")
	}
}

func FuzzParsePosition(f *testing.F) {
	for _, s := range []string{"0", "1:4711", "1:4711.3,2:1", "1:1,1:1", "", "9:9.9.9", "1:7.0.123456789012345678"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		p, err := ParsePosition(s)
		if err != nil {
			if !problem.Is(err, problem.PositionInvalid) {
				t.Fatal(err)
			}
			return
		}
		if p.String() != s || !p.Covers(p) || p.Max(p).WithTag(p.Tag()).String() != s || PositionOf(p.Parts()...).WithTag(p.Tag()).String() != s {
			t.Fatalf("%q became %q", s, p)
		}
	})
}
