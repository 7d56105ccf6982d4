package copyformat

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// rewrite reads rows of two texts and writes them in the same format.
func rewrite(format string, in io.Reader) (rows string, out []byte, err error) {
	columns := []pgvalue.Column{{Type: pgvalue.Named("text")}, {Type: pgvalue.Named("text")}}
	f, _ := New([]Option{{Name: "format", Value: format}}, true)
	r, _ := f.NewReader(in, columns, pgvalue.Style{})
	w, _ := f.NewWriter(columns, pgvalue.Style{})
	for {
		row, err := r.Read()
		if err != nil {
			return rows, append(out, w.Trailer()...), err
		}
		rows += fmt.Sprintf("%q", row)
		out, _ = w.AppendRow(out, row)
	}
}

// FuzzRows checks that rows do not depend on the sizes of messages, and survive being written.
func FuzzRows(f *testing.F) {
	f.Add("a\\\n\\x41\\101\t\\N\r\n\t\\\\\r\n\\.\r\nignored")
	f.Add("\"a\"\"\n\",\r\"\",b")
	f.Add(signature + "\x00\x00\x00\x00\x00\x00\x00\x01?\x00\x02\xff\xff\xff\xff\x00\x00\x00\x01a\xff\xff")
	f.Fuzz(func(t *testing.T, input string) {
		for _, format := range []string{"text", "csv", "binary"} {
			want, out, end := rewrite(format, strings.NewReader(input))
			if got, _, err := rewrite(format, iotest.OneByteReader(strings.NewReader(input))); got != want || err.Error() != end.Error() {
				t.Errorf("%s in single bytes: got %s, %v; want %s, %v", format, got, err, want, end)
			}
			if got, _, err := rewrite(format, bytes.NewReader(out)); got != want || !errors.Is(err, io.EOF) {
				t.Errorf("%s %q: got %s, %v; want %s", format, out, got, err, want)
			}
		}
	})
}

func TestRowSizeIsLimited(t *testing.T) {
	_, _, err := rewrite("csv", strings.NewReader(`"`+strings.Repeat("abc\n", maxRowBytes/4)))
	if p := problem.As(err); p == nil || p.State != "54000" {
		t.Errorf("got %v", err)
	}
}
