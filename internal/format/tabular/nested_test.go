package tabular

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"kalamlog.dev/kalam/internal/problem"
)

func nestedRows(r io.Reader, path string) ([]string, error) {
	n := NewNested(r, make([]byte, 0, 16), 1<<10, path)
	var rows []string
	for {
		row, err := n.Next()
		if err != nil {
			return rows, err
		}
		rows = append(rows, string(row))
	}
}

func TestNestedFindsRows(t *testing.T) {
	t.Parallel()
	geo := `{"type":"FeatureCollection","bbox":[1,[2]],"features":[{"type":"Feature","id":1}, {"id":2,"features":[{}]}],"n":12}`
	logs := `{"resourceLogs":[{"resource":{"logRecords":[{"no":1}]},"scopeLogs":[{"scope":{},"logRecords":[{"a":1},{"a":2}]},{"logRecords":[]}]},
		{"scopeLogs":[{"logRecords":[{"a":3}]}]}]}`
	for _, c := range []struct {
		text, path string
		want       []string
	}{
		{``, "a", nil},
		{`{"b":1}`, "a", nil},
		{`{"a":null}{"a":[]}`, "a", nil},
		{`{"a":{"x":"} \" ]"}}` + "\n" + `{"a":[{"x":2}]}`, "a", []string{`{"x":"} \" ]"}`, `{"x":2}`}},
		{`[{"a":{"x":1}},{"a":{"x":2}}]`, "a", []string{`{"x":1}`, `{"x":2}`}},
		{geo, "features", []string{`{"type":"Feature","id":1}`, `{"id":2,"features":[{}]}`}},
		{logs, "resourceLogs[].scopeLogs[].logRecords[]", []string{`{"a":1}`, `{"a":2}`, `{"a":3}`}},
		{logs, "resourceLogs.scopeLogs.logRecords", []string{`{"a":1}`, `{"a":2}`, `{"a":3}`}},
		{`{"long":"` + strings.Repeat("x", 5000) + `","a":[{"x":1}]}`, "a", []string{`{"x":1}`}},
	} {
		for name, r := range map[string]io.Reader{
			"whole": strings.NewReader(c.text), "bytes": iotest.OneByteReader(strings.NewReader(c.text)),
		} {
			rows, err := nestedRows(r, c.path)
			if !errors.Is(err, io.EOF) || fmt.Sprint(rows) != fmt.Sprint(c.want) {
				t.Errorf("%s, %q: %q, %v", name, c.text, rows, err)
			}
		}
	}
}

func TestNestedSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"a":[{"x":1}`: "ends within a JSON value",
		`{"a":[1]}`:     "a row is a JSON object, this is 1",
		`{"a" [1]}`:     "where a colon is due",
		`{a:[1]}`:       "the name of a member is due",
		`{"b":[1}}`:     `'}' where ']' is due`,
		`{"a":[{"x":"` + strings.Repeat("x", 5000) + `"}]}`: "larger than 1024 bytes",
	} {
		_, err := nestedRows(strings.NewReader(text), "a")
		if p := problem.As(err); p == nil || !strings.Contains(p.Message, want) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
}
