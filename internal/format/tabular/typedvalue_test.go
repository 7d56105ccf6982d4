package tabular

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func parquetOf[T any](t *testing.T, rows []T, options ...parquet.WriterOption) *Parquet {
	t.Helper()
	var file bytes.Buffer
	if err := parquet.Write(&file, rows, options...); err != nil {
		t.Fatal(err)
	}
	p, err := NewParquet(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Random values hardly compress, which makes a codec expect a larger page than there is.
func TestParquetWithEveryCodec(t *testing.T) {
	t.Parallel()
	type row struct {
		N int64  `parquet:"n,plain"`
		S string `parquet:"s,plain"`
	}
	var rows []row
	var want []string
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		r := row{random.Int64(), strconv.FormatInt(random.Int64(), 10)}
		rows, want = append(rows, r), append(want, fmt.Sprintf(`{"n":%d,"s":%q}`, r.N, r.S))
	}
	for _, codec := range []compress.Codec{&parquet.Uncompressed, &parquet.Snappy, &parquet.Gzip, &parquet.Brotli, &parquet.Zstd, &parquet.Lz4Raw} {
		for version := 1; version <= 2; version++ {
			if got := readAll(t, parquetOf(t, rows, parquet.Compression(codec), parquet.DataPageVersion(version))); !slices.Equal(got, want) {
				t.Errorf("%s, pages of version %d: the first row is %s, want %s", codec, version, got[0], want[0])
			}
		}
	}
}

func TestPagesDoNotOutgrowTheirHeader(t *testing.T) {
	t.Parallel()
	for _, codec := range boundedCodecs {
		if _, err := codec.Decode(make([]byte, 100), bytes.Repeat([]byte{0xFF}, 50)); err == nil {
			t.Errorf("%s decodes a damaged page", codec)
		}
		if page, err := codec.Encode(nil, make([]byte, 1<<20)); err == nil { // the deprecated LZ4 cannot encode
			if _, err := codec.Decode(make([]byte, 100), page); err == nil {
				t.Errorf("%s decodes a page that is larger than its header says", codec)
			}
		}
	}
}

func TestParquetValuesThatWouldChange(t *testing.T) {
	t.Parallel()
	type text struct{ S string }
	type document struct {
		J []byte `parquet:"j,json"`
	}
	type late struct {
		At int64 `parquet:"at,timestamp(millisecond)"`
	}
	for want, p := range map[string]*Parquet{
		"row 1: a text is not valid UTF-8":             parquetOf(t, []text{{"M\xfcller"}}),
		"row 1: a value of a JSON column is not valid": parquetOf(t, []document{{[]byte(`1,"admin":true`)}}),
		"row 1: a timestamp is out of range":           parquetOf(t, []late{{1 << 62}}),
	} {
		if row, err := p.Next(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %s, %v; want %s", row, err, want)
		}
	}
}

func TestDamagedDictionary(t *testing.T) {
	t.Parallel()
	type row struct {
		S string `parquet:"s,dict"`
	}
	var file bytes.Buffer
	if err := parquet.Write(&file, []row{{"first"}, {"second"}}); err != nil {
		t.Fatal(err)
	}
	raw := bytes.Replace(file.Bytes(), []byte("first"), []byte("frost"), 1)
	if _, err := NewParquet(bytes.NewReader(raw), int64(len(raw))); err == nil || !strings.Contains(err.Error(), "wrong checksum") {
		t.Errorf("err = %v", err)
	}
}

// Old writers annotate a group as a list and repeat the values directly within it.
func TestListsOfTwoLevels(t *testing.T) {
	t.Parallel()
	values := &field{repeated: true, leaf: plainLeaf(parquet.Int32)}
	inner := &field{repeated: true, list: values, fields: []*field{values}}
	outer := &field{list: inner, fields: []*field{inner}}
	if got := outer.columnType().String(); got != "INTEGER[][]" {
		t.Errorf("the type is %s", got)
	}
}

// mapGroup is a group that is annotated as a map, whatever its fields are.
type mapGroup struct{ parquet.Group }

func (mapGroup) Type() parquet.Type { return parquet.Map(parquet.String(), parquet.String()).Type() }

func TestMapWithoutValuesIsAList(t *testing.T) {
	t.Parallel()
	keys := mapGroup{parquet.Group{"key_value": parquet.Repeated(parquet.Group{"key": parquet.Int(32)})}}
	var file bytes.Buffer
	w := parquet.NewWriter(&file, parquet.NewSchema("", parquet.Group{"s": keys}))
	_, err := w.WriteRows([]parquet.Row{{parquet.Int32Value(1).Level(0, 1, 0), parquet.Int32Value(2).Level(1, 1, 0)}})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	p, err := NewParquet(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	if got := describe(p.Columns()) + " " + readAll(t, p)[0]; got != `s INTEGER[] {"s":[1,2]}` {
		t.Errorf("got %s", got)
	}
}

func TestRareTypes(t *testing.T) {
	t.Parallel()
	for want, got := range map[string][]byte{
		`1.5`:                               appendFloat16(nil, 0x3E00),
		`-5.9604645e-08`:                    appendFloat16(nil, 0x8001),
		`"-Infinity"`:                       appendFloat16(nil, 0xFC00),
		`"1969-12-31T23:59:59.999999999Z"`:  appendTime(nil, datum.TimestampTZ, -1, time.Nanosecond),
		`"00:00:00.000000001"`:              appendTime(nil, datum.Time, 1, time.Nanosecond),
		`"-1200"`:                           appendDecimal(nil, big.NewInt(-12), -2),
		`"14 months 3 days 10.005 seconds"`: appendInterval(nil, 14, 3, 10005, time.Millisecond),
		`"-20 seconds"`:                     appendInterval(nil, 0, 0, -20, time.Second),
		`DECIMAL(6,0)`:                      []byte(decimalType(4, -2).String()),
		`TEXT`:                              []byte(decimalType(60, 2).String()),
	} {
		if string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// An Arrow file that is cut off never looks complete, nor does a stream that is cut within a message.
func TestArrowThatIsCutOffIsNotComplete(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for name, allowed := range map[string]int{"pyarrow.arrow": 0, "pyarrow.arrows": 2} { // after the schema and the dictionary
		raw, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		complete := 0
		for size := range len(raw) {
			a, err := NewArrow(bytes.NewReader(raw[:size]))
			for err == nil {
				_, err = a.Next()
			}
			if err == io.EOF && a.Rows() < 3 { //nolint:errorlint // a wrapped one reports damage
				complete++
			}
		}
		if complete > allowed {
			t.Errorf("%s lacks rows without an error at %d sizes", name, complete)
		}
	}
}
