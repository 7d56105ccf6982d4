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

// readCSV returns the rows of text, and how it ended.
func readCSV(r io.Reader, o CSVOptions) ([]string, error) {
	c := NewCSV(r, make([]byte, 0, 16), 1<<10, o)
	var rows []string
	for {
		row, err := c.Next()
		if err != nil {
			return rows, err
		}
		rows = append(rows, string(row))
	}
}

func TestCSVFindsCells(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 600)
	for _, c := range []struct {
		text    string
		options CSVOptions
		want    []string
	}{
		{text: ""},
		{text: "a,b\n"},
		{text: "a,b\n1,2", want: []string{`{"a":"1","b":"2"}`}},
		{text: "\r\na,b\r\n1,\r\n\r\n,2\r\n", want: []string{`{"a":"1","b":null}`, `{"a":null,"b":"2"}`}},
		{text: "a\rx\ry\r", want: []string{`{"a":"x"}`, `{"a":"y"}`}},
		{text: "a;b\n1,5;\"\"\n", want: []string{`{"a":"1,5","b":""}`}},
		{text: "a\tb\n1\t\"x\ny\"\n", want: []string{`{"a":"1","b":"x\ny"}`}},
		{text: "sep=|\na|b,c,d\n1|2\n", want: []string{`{"a":"1","b,c,d":"2"}`}},
		{text: "sep=;\na;b\n1;2\n", options: CSVOptions{Separator: ';'}, want: []string{`{"a":"1","b":"2"}`}},
		{text: "sep=;\n1;2\n", options: CSVOptions{Names: []string{"a", "b"}}, want: []string{`{"a":"1","b":"2"}`}},
		{text: "a,b\n,\n  \n1,2\n", want: []string{`{"a":"1","b":"2"}`}},
		{text: "a\tb\n1\t\"\n2\t\"\n", options: CSVOptions{Quote: NoQuote}, want: []string{`{"a":"1","b":"\""}`, `{"a":"2","b":"\""}`}},
		{text: "a\tb\n1\t\"\n2\t\"\n", options: CSVOptions{Quote: DoubleQuote}, want: []string{`{"a":"1","b":"\n2\u0009"}`}},
		{text: "a,b\n'x,''y',\"\n", options: CSVOptions{Quote: SingleQuote}, want: []string{`{"a":"x,'y","b":"\""}`}},
		{text: " a , b \n 1 , 2 \n", want: []string{`{"a":"1 ","b":"2 "}`}},
		{text: "a,b,\n1,2,\n", want: []string{`{"a":"1","b":"2"}`}},
		{text: "a,b\n\"say \"\"hi\"\", and\",\"\"\"\"\n", want: []string{`{"a":"say \"hi\", and","b":"\""}`}},
		{text: "a,b\n5\" pipe,c\\d\n", want: []string{`{"a":"5\" pipe","b":"c\\d"}`}},
		{text: "a,b\n" + long + ",\"" + long[:300] + "\"\n", want: []string{`{"a":"` + long + `","b":"` + long[:300] + `"}`}},
		{text: "1,NA\n\"NA\",2\n", options: CSVOptions{Names: []string{"a", "b"}, Null: []string{"NA"}}, want: []string{`{"a":"1","b":null}`, `{"a":"NA","b":"2"}`}},
	} {
		for name, r := range map[string]io.Reader{
			"whole": strings.NewReader(c.text), "bytes": iotest.OneByteReader(strings.NewReader(c.text)),
			"halves": iotest.HalfReader(strings.NewReader(c.text)), "eof with data": iotest.DataErrReader(strings.NewReader(c.text)),
		} {
			rows, err := readCSV(r, c.options)
			if !errors.Is(err, io.EOF) || fmt.Sprint(rows) != fmt.Sprint(c.want) {
				t.Errorf("%s, %q: %q, %v", name, c.text, rows, err)
			}
		}
	}
}

// TestCellsEndAtEveryPlace puts each byte at each place of what is looked at together.
func TestCellsEndAtEveryPlace(t *testing.T) {
	t.Parallel()
	for c := range 256 {
		for at := range 20 {
			text := []byte(strings.Repeat("é", 10) + "\t")
			text[at] = byte(c)
			want := len(text) - 1
			if c == '\t' || c == '\n' || c == '\r' {
				want = at
			}
			if got := plainCell(text, '\t'); got != want {
				t.Fatalf("%q ends at %d, want %d", text, got, want)
			}
		}
	}
}

func TestCSVSaysWhereATextBreaks(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a,b\n1,2\n1,2,3\n":                     "row 2: line 3: the number of its cells is 3, that of the columns 2",
		"a,b\n\"x\ny\",2\n1\n":                  "row 2: line 4: the number of its cells is 1, that of the columns 2",
		"a,b\r1,2\r\r1\r":                       "row 2: line 4: the number of its cells is 1",
		"a\tb\n1\t\"\n2\tx\n3\t\"\n":            "row 1: line 2: a double quote joins 3 lines",
		"a,b\n1,\"x\n":                          "row 1: line 2: a cell begins with a double quote, and no other closes it",
		"a,b\n1,\"x\"y\n":                       "row 1: line 2: more follows after the closing double quote",
		"a,b\n1,\"" + strings.Repeat("x", 5000): "row 1: line 2: it is larger than 1024 bytes",
		"a,b\n1," + strings.Repeat("x", 5000):   "row 1: line 2: it is larger than 1024 bytes",
	} {
		_, err := readCSV(iotest.HalfReader(strings.NewReader(text)), CSVOptions{})
		if p := problem.As(err); p == nil || !strings.Contains(p.Message, want) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
	broken := errors.New("gone")
	rows, err := readCSV(io.MultiReader(strings.NewReader("a\nb\nc"), iotest.ErrReader(broken)), CSVOptions{})
	if len(rows) != 1 || !errors.Is(err, broken) {
		t.Errorf("%q, %v", rows, err)
	}
}

// A text that is broken off has no further rows: whoever goes on after a bad row must come to an end.
func TestNoRowFollowsABrokenSource(t *testing.T) {
	t.Parallel()
	gone := problem.New(problem.Cancelled, "the client broke the body off")
	for name, open := range map[string]func(io.Reader) Reader{
		"CSV":  func(r io.Reader) Reader { return NewCSV(r, nil, 1<<10, CSVOptions{}) },
		"JSON": func(r io.Reader) Reader { return NewJSON(r, nil, 1<<10) },
	} {
		r := open(io.MultiReader(strings.NewReader("{\"a\":1}\n{\"a\":2}\n{\"a\""), iotest.ErrReader(gone)))
		refused := 0
		for ; refused < 10; refused++ {
			_, err := r.Next()
			for err == nil {
				_, err = r.Next()
			}
			if _, ok := r.Rejected(); !ok {
				break
			}
		}
		if refused == 10 {
			t.Errorf("%s: rows are refused for ever", name)
		}
	}
}

func FuzzCSV(f *testing.F) {
	f.Add("a,b\n1,\"x\"\"y\"\n", 3)
	f.Fuzz(func(t *testing.T, text string, chunk int) {
		whole, _ := readCSV(strings.NewReader(text), CSVOptions{})
		pieces, _ := readCSV(iotest.OneByteReader(strings.NewReader(text)), CSVOptions{})
		if fmt.Sprint(whole) != fmt.Sprint(pieces) {
			t.Errorf("%q read whole and by bytes", text)
		}
	})
}

func BenchmarkCSV(b *testing.B) {
	line := "us70006vll,2016-11-08T04:55:45.000Z,4.25,\"10 km NNE of Somewhere, Chile\",12\n"
	text := "id,at,magnitude,place,felt\n" + strings.Repeat(line, 10_000)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		c := NewCSV(strings.NewReader(text), make([]byte, 0, 64<<10), 1<<20, CSVOptions{})
		for {
			if _, err := c.Next(); err != nil {
				break
			}
		}
	}
}
