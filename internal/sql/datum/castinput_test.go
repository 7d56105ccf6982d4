package datum

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

// TestCastInputYears casts dates as people write them, as a value and in JSON.
func TestCastInputYears(t *testing.T) {
	t.Parallel()
	for _, kind := range []Kind{Date, Timestamp, TimestampTZ} {
		to := Type{Kind: kind}
		for _, text := range []string{"1/2/24", "31/12/24", "24-12-31", "12/31/99", "1/2/2024", "31.12.2024", " 24-1-1 10:00:00", "-44-03-15"} {
			_, err := CastInput(TextOf(text), to)
			_, fromJSON := FromJSON(AppendJSON(nil, TextOf(text)), to)
			for _, err := range []error{err, fromJSON} {
				if !problem.Is(err, problem.InvalidValue) || !strings.Contains(err.Error(), "four digits") {
					t.Errorf("%q as %s: %v", text, to, err)
				}
			}
		}
		for _, text := range []string{"2024-12-31", "2024/1/2", "0024-12-31", "-0044-03-15", "12024-01-01", "0044-03-15 (BC)", "infinity"} {
			if _, err := CastInput(TextOf(text), to); err != nil {
				t.Errorf("%q as %s: %v", text, to, err)
			}
		}
	}
	if v, err := CastInput(TextOf("1:02:03"), Type{Kind: Time}); err != nil || v.String() != "01:02:03" {
		t.Errorf("a time: %s, %v", v, err)
	}
}

// TestCastInputTimes casts texts of which a cast would read only a part.
func TestCastInputTimes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text string
		kind Kind
		want string
	}{
		{"2024-01-02", Date, "2024-01-02"},
		{"2024-01-02 03:04:05", Date, "2024-01-02"},
		{"2024-01-02T03:04:05+02:00", Date, "2024-01-02"},
		{"2024-01-02 and more", Date, ""},
		{"2024-01-02 10:00 and more", Date, ""},
		{"infinity", Date, "infinity"},
		{"10:11:12", Time, "10:11:12"},
		{"2024-01-02 03:04:05", Time, "03:04:05"},
		{"2024-01-02", Time, ""},
		{"10:11:12 or so", Time, ""},
	} {
		v, err := CastInput(TextOf(c.text), Type{Kind: c.kind})
		if c.want == "" && !problem.Is(err, problem.InvalidValue) || c.want != "" && (err != nil || v.String() != c.want) {
			t.Errorf("%q as %s: %s, %v, want %s", c.text, c.kind, v, err, c.want)
		}
	}
}
