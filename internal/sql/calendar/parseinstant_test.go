package calendar

import (
	"math/rand/v2"
	"testing"
)

// TestParseInstant changes a byte or two of timestamps: what parseInstant reads, scanTimestamp reads
// as the same time.
func TestParseInstant(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	const bytes = "0123456789-:.TZ +\x00é"
	read := 0
	for range 200_000 {
		text := []byte([]string{"2024-02-29T23:59:59Z", "1970-01-01 00:00:00", "0001-12-31T12:30:00.123456Z", "9999-10-05 01:02:03.5"}[random.IntN(4)])
		for range random.IntN(3) {
			text[random.IntN(len(text))] = bytes[random.IntN(len(bytes))]
		}
		us, ok := parseInstant(string(text))
		if !ok {
			continue
		}
		read++
		for _, offset := range []bool{false, true} {
			if want, ok := scanTimestamp(string(text), offset); !ok || us != want {
				t.Fatalf("%q: %d, want %d, %v", text, us, want, ok)
			}
		}
	}
	if read < 50_000 {
		t.Errorf("only %d texts were read", read)
	}
}
