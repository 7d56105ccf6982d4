package shell

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/jedib0t/go-pretty/v6/text"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

func resultOf(columns []string, values ...string) *wire.Result {
	r := &wire.Result{RowCount: 1}
	var row []json.RawMessage
	for i, c := range columns {
		r.Columns = append(r.Columns, wire.Column{Name: c, Type: "TEXT"})
		raw, _ := json.Marshal(values[i]) // a string always has a JSON text
		row = append(row, raw)
	}
	r.Rows = append(r.Rows, row)
	return r
}

func drawnBy(t *testing.T, l look, r *wire.Result) string {
	t.Helper()
	var b strings.Builder
	if err := draw(l.table(&b, r), r); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestTable(t *testing.T) {
	t.Parallel()
	r := resultOf([]string{"id", "größe", "plan"}, "1", "世界 \\ \"x\"", "a\n  b\tc")
	r.Columns[0].Type = "BIGINT"
	r.Rows = append(r.Rows, []json.RawMessage{[]byte("1234"), []byte("null"), []byte(`{"a": 1}`)})
	want := `
┌──────┬────────────┬──────────┐
│ id   │ größe      │ plan     │
├──────┼────────────┼──────────┤
│    1 │ 世界 \ "x" │ a        │
│      │            │   b\tc   │
│ 1234 │ NULL       │ {"a": 1} │
└──────┴────────────┴──────────┘
`
	if got := "\n" + drawnBy(t, look{}, r); got != want {
		t.Errorf("got%swant%s", got, want)
	}
}

func TestTablesFit(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("größe ", 40)
	r := resultOf([]string{"id", "body", "note"}, "1", long, "short")
	for _, width := range []int{40, 80, 200} {
		drawn := drawnBy(t, look{width: width}, r)
		if got := text.LongestLineLen(drawn); got > width {
			t.Errorf("a table is %d wide on a terminal of %d", got, width)
		}
		if !strings.Contains(drawn, "short") || !strings.Contains(drawn, "…") {
			t.Errorf("the wrong column was cut:\n%s", drawn)
		}
	}
	if drawn := drawnBy(t, look{}, r); !strings.Contains(drawn, long) {
		t.Errorf("a value for a script was cut:\n%s", drawn)
	}
}

func TestVertical(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	r := resultOf([]string{"id", "größe"}, "1", "a\nb")
	if err := draw(look{}.vertical(&out, r), r); err != nil {
		t.Fatal(err)
	}
	want := "-[ row 1 ]\nid    | 1\ngröße | a\n      | b\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

// TestCleaner passes a text on in pieces of every size.
func TestCleaner(t *testing.T) {
	t.Parallel()
	const from, want = "größe\t世\x1b[1m\n\u202eabc\xff\r", `größe` + "\t" + `世\u001b[1m` + "\n" + `\u202eabc\xff\r`
	for size := 1; size <= len(from); size++ {
		var out strings.Builder
		c := &terminal.Writer{Out: &out}
		for at := 0; at < len(from); at += size {
			if _, err := c.Write([]byte(from[at:min(at+size, len(from))])); err != nil {
				t.Fatal(err)
			}
		}
		if out.String() != want {
			t.Errorf("in pieces of %d: %q, want %q", size, out.String(), want)
		}
	}
}

func TestPager(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ command, in, want string }{
		{"tr a b", "a\n", "a\n"},
		{"tr a b", "a\na\na\na\n", "b\nb\nb\nb\n"},
		{"", "a\na\na\na\n", "a\na\na\na\n"},
		{"no-such-program", "a\na\na\na\n", "a\na\na\na\n"},
		{"true", strings.Repeat("a\n", 1<<20), ""},
	} {
		var out bytes.Buffer
		p := &pager{terminal: &out, rows: 3, command: c.command}
		for line := range strings.Lines(c.in) {
			if _, err := p.Write([]byte(line)); err != nil {
				break
			}
		}
		if err := p.Close(); err != nil {
			t.Errorf("%s: %v", c.command, err)
		}
		if out.String() != c.want {
			t.Errorf("%s: %.50q, want %q", c.command, out.String(), c.want)
		}
	}
}

func TestFooter(t *testing.T) {
	t.Parallel()
	for want, f := range map[string]footer{
		"(1 row, position 1:2)":  {rows: 1, columns: 1, position: "1:2"},
		"(0 rows)":               {columns: 2, statement: "SELECT 1"},
		"CREATE TABLE (1.23ms)":  {statement: "create  table t (id INT)", took: 1234567},
		"CREATE INDEX":           {statement: "CREATE UNIQUE INDEX i ON t (a)"},
		"INSERT (0 rows)":        {statement: "/* x */ INSERT INTO t SELECT 1"},
		"CREATE TABLE (2 rows)":  {statement: "CREATE TABLE t AS SELECT 1", rows: 2},
		"DROP MATERIALIZED VIEW": {statement: "drop materialized view v"},
		"COMMIT":                 {statement: "COMMIT"},
	} {
		if f.String() != want {
			t.Errorf("%s, want %s", f, want)
		}
	}
}
