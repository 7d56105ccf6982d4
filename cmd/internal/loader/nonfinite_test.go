package loader

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/transform"
)

func TestNonFiniteNumbersAreQuoted(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"a":NaN,"b":[Infinity, -Infinity,-1]}`:   `{"a":"NaN","b":["Infinity", "-Infinity",-1]}`,
		`{"NaN":"is NaN","b":"\" NaN \\","c":NaN}`: `{"NaN":"is NaN","b":"\" NaN \\","c":"NaN"}`,
		"{\"a\":\"broken\n{\"a\":NaN}":             "{\"a\":\"broken\n{\"a\":\"NaN\"}",
		`{"a":None,"b":-Inf`:                       `{"a":None,"b":-Inf`,
		strings.Repeat("NaN,", 5000):               strings.Repeat(`"NaN",`, 5000),
	} {
		for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			if got, err := io.ReadAll(transform.NewReader(in, new(nonFiniteQuoter))); err != nil || string(got) != want {
				t.Errorf("%.60s: got %.60s, %v", text, got, err)
			}
		}
	}
}

func TestJSONOfPython(t *testing.T) {
	t.Parallel()
	const rows = `{"x": 1.5, "y": NaN}, {"x": Infinity, "y": 2}, {"x": -Infinity, "y": 3}`
	const columns, want = "x DOUBLE, y DOUBLE", `1.5 "NaN" / "Infinity" 2 / "-Infinity" 3`
	checkConversions(t, []conversion{
		{name: "array", file: "a.json", text: "[" + rows + "]", columns: columns, rows: want},
		{name: "lines", file: "a.ndjson", text: strings.ReplaceAll(rows, "}, ", "}\n"), columns: columns, rows: want},
		{name: "document", file: "a.json", text: `{"items": [` + rows + "]}", columns: columns, rows: want, note: "one document"},
		{name: "table", file: "a.json", text: "[" + rows + "]", table: "x REAL, y DOUBLE", rows: want},
	})
}
