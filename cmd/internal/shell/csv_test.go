package shell

import (
	"strings"
	"testing"
)

// TestUnixLines passes a CSV on in pieces of every size. What stands in quotes is data.
func TestUnixLines(t *testing.T) {
	t.Parallel()
	const from, want = "a,b\r\n\"x\r\ny\",\"\"\"\r\n\"\r\n1,2\r\n", "a,b\n\"x\r\ny\",\"\"\"\r\n\"\n1,2\n"
	for size := 1; size <= len(from); size++ {
		var out strings.Builder
		lines := &unixLines{out: &out}
		for at := 0; at < len(from); at += size {
			if _, err := lines.Write([]byte(from[at:min(at+size, len(from))])); err != nil {
				t.Fatal(err)
			}
		}
		if out.String() != want {
			t.Errorf("in pieces of %d: %q, want %q", size, out.String(), want)
		}
	}
}
