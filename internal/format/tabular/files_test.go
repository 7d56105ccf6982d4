package tabular

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/problem"
)

// The files in testdata were written by pyarrow 20 or later: each has the same three rows, with
// values at the edges, none, and nested ones. old.parquet is in the first version of the format,
// with times of 96 bits.
var (
	written = []string{
		`{"id":1,"small":1,"big":18446744073709551615,"u32":4294967295,"ok":true,"ratio":0.1,"price":"12.30","huge":"12345678901234567890.123",` +
			`"name":"a \"b\"","raw":"AP8=","day":"2024-02-29","clock":"12:30:01.000005","at":"2024-01-02T03:04:05.678","atz":"2024-01-02T03:04:05.678901234Z",` +
			`"tags":["x",null],"deep":[[1,2],[]],"who":{"n":"ann","tags":["q"],"at":{"x":1.5}},"props":{"k":1,"l":null},"items":[{"sku":"a","n":1},{"sku":null,"n":2}]}`,
		`{"id":2,"small":null,"big":null,"u32":null,"ok":null,"ratio":null,"price":null,"huge":null,"name":null,"raw":null,"day":null,"clock":null,` +
			`"at":null,"atz":null,"tags":null,"deep":null,"who":null,"props":null,"items":null}`,
		`{"id":3,"small":-3,"big":0,"u32":0,"ok":false,"ratio":"NaN","price":"-0.05","huge":"-1.000","name":"Zürich","raw":"","day":"1969-12-31",` +
			`"clock":"00:00:00","at":"1969-12-31T23:59:59.999999","atz":"1969-12-31T23:59:59.999999999Z","tags":[],"deep":[null,[3]],` +
			`"who":{"n":null,"tags":null,"at":null},"props":{},"items":[]}`,
	}
	writtenTypes = "id BIGINT, small SMALLINT, big DECIMAL(20,0), u32 BIGINT, ok BOOLEAN, ratio REAL, price DECIMAL(12,2), huge DECIMAL(30,3), " +
		"name TEXT, raw BLOB, day DATE, clock TIME, at TIMESTAMP, atz TIMESTAMPTZ, tags TEXT[], deep INTEGER[][], who JSON, props JSON, items JSON[]"
)

func readAll(t *testing.T, r Reader) []string {
	t.Helper()
	var rows []string
	for {
		row, err := r.Next()
		if errors.Is(err, io.EOF) {
			return rows
		}
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, string(row))
	}
}

func describe(columns []Column) string {
	var all []string
	for _, c := range columns {
		all = append(all, c.Name+" "+c.Type.String())
	}
	return strings.Join(all, ", ")
}

func openParquet(t *testing.T, name string) *Parquet {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewParquet(bytes.NewReader(raw), int64(len(raw)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func TestParquetOfOthers(t *testing.T) {
	t.Parallel()
	p := openParquet(t, "pyarrow.parquet")
	if got := describe(p.Columns()); got != writtenTypes {
		t.Errorf("columns are\n%s, want\n%s", got, writtenTypes)
	}
	if got := strings.Join(readAll(t, p), "\n"); got != strings.Join(written, "\n") {
		t.Errorf("rows are\n%s\nwant\n%s", got, strings.Join(written, "\n"))
	}
	want := `{"id":1,"at":"2024-01-02T03:04:05.678","name":"a \"b\"","price":"12.30","tags":["x",null]}
{"id":2,"at":null,"name":null,"price":null,"tags":null}
{"id":3,"at":"1969-12-31T23:59:59.999999","name":"Zürich","price":"-0.05","tags":[]}`
	if got := strings.Join(readAll(t, openParquet(t, "old.parquet")), "\n"); got != want {
		t.Errorf("old rows are\n%s\nwant\n%s", got, want)
	}
}

func TestArrowOfOthers(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pyarrow.arrows", "pyarrow.arrow"} {
		raw, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		a, err := NewArrow(bytes.NewReader(raw))
		if err != nil {
			t.Fatal(err)
		}
		if got := describe(a.Columns()); got != writtenTypes {
			t.Errorf("%s: columns are\n%s, want\n%s", name, got, writtenTypes)
		}
		if got := strings.Join(readAll(t, a), "\n"); got != strings.Join(written, "\n") {
			t.Errorf("%s: rows are\n%s\nwant\n%s", name, got, strings.Join(written, "\n"))
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A file that was cut off ends in a message, whatever the libraries make of it.
func TestFilesThatAreCutOff(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func([]byte) (Reader, error){
		"pyarrow.parquet": func(raw []byte) (Reader, error) { return NewParquet(bytes.NewReader(raw), int64(len(raw))) },
		"pyarrow.arrows":  func(raw []byte) (Reader, error) { return NewArrow(bytes.NewReader(raw)) },
	} {
		raw, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		for size := 0; size < len(raw)-8; size += 61 {
			r, err := open(raw[:size])
			for err == nil {
				_, err = r.Next()
			}
			if problem.As(err) == nil && !errors.Is(err, io.EOF) {
				t.Errorf("%s of %d bytes: %v", name, size, err)
			}
		}
	}
}

func TestParquetDurations(t *testing.T) {
	t.Parallel()
	var schema bytes.Buffer
	fields := []arrow.Field{{Name: "took", Type: arrow.FixedWidthTypes.Duration_ms}}
	if err := ipc.NewWriter(&schema, ipc.WithSchema(arrow.NewSchema(fields, nil))).Close(); err != nil {
		t.Fatal(err)
	}
	type row struct {
		Took int64 `parquet:"took"`
	}
	p := parquetOf(t, []row{{90}}, parquet.KeyValueMetadata("ARROW:schema", base64.StdEncoding.EncodeToString(schema.Bytes())))
	if note := p.Columns()[0].Note; !strings.HasSuffix(note, "in the unit ms") {
		t.Errorf("the note is %q", note)
	}
}
