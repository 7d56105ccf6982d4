package datafile_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

// shape is the distribution of a column. value gets the row number and a random number.
type shape struct {
	name, query, encoding string
	value                 func(i, x int64) datum.Value
}

var shapes = []shape{
	{"serial", "sum(serial) FROM %s", "DELTA_BINARY_PACKED", func(i, _ int64) datum.Value { return datum.IntOf(datum.BigInt, i) }},
	{"instant", "sum(epoch_us(instant)) FROM %s", "DELTA_BINARY_PACKED", func(i, x int64) datum.Value { return datum.IntOf(datum.Timestamp, 1<<50+i*1000+x%1000) }},
	{"random", "sum(random) FROM %s", "PLAIN", func(_, x int64) datum.Value { return datum.IntOf(datum.BigInt, x) }},
	{"amount", "sum(amount) FROM %s", "DELTA_BINARY_PACKED", func(_, x int64) datum.Value { return datum.IntOf(datum.BigInt, x%1_000_000) }},
	{"room", "count(*) FROM %s GROUP BY room", "RLE_DICTIONARY", func(_, x int64) datum.Value { return datum.IntOf(datum.Integer, x%1000) }},
	{"cyclic", "count(*) FROM %s GROUP BY cyclic", "RLE_DICTIONARY", func(i, _ int64) datum.Value { return datum.TextOf(fmt.Sprint("user-", i%5000)) }},
	{"author", "count(*) FROM %s GROUP BY author", "RLE_DICTIONARY", func(_, x int64) datum.Value { return datum.TextOf(fmt.Sprint("someone-", x%5000, "@example.org")) }},
	{"body", "sum(strlen(body)) FROM %s", "PLAIN", func(_, x int64) datum.Value { return datum.TextOf(fmt.Sprint("message number ", x)) }},
	{"tenant", "count(*) FROM %s GROUP BY tenant", "RLE_DICTIONARY", func(_, x int64) datum.Value { return datum.UUIDOf([16]byte{0: byte(x) >> 1, 15: byte(x % 3)}) }},
	{"price", "sum(price) FROM %s", "RLE_DICTIONARY", func(_, x int64) datum.Value { return datum.FloatOf(datum.Double, float64(x%2000)/100) }},
}

// shapesFile writes a file with the shapes as columns, and returns its path as an SQL string.
func shapesFile(t testing.TB, shapes []shape, rows int64) string {
	t.Helper()
	s := &row.Schema{Version: 1, Key: []int{0}}
	for i, shape := range shapes {
		s.Columns = append(s.Columns, row.Column{ID: uint32(i + 1), Name: shape.name, Type: scalar(shape.value(0, 0).Kind())})
	}
	s.Prepare()
	layout, err := datafile.NewLayout(s)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w, batch, rng := datafile.NewWriter(layout, &out, datafile.WriterOptions{}), layout.NewBatch(), rand.New(rand.NewPCG(1, 2))
	values := make([]datum.Value, len(shapes))
	for i := range rows {
		for c, shape := range shapes {
			values[c] = shape.value(i, rng.Int64())
		}
		if batch.Append([]datafile.Meta{{Op: row.Inserted, Offset: log.Offset(i)}}, encoded(t, s, values)); batch.Rows() == 256 || i == rows-1 {
			err = errors.Join(err, w.Write(batch))
			batch.Reset()
		}
	}
	path := filepath.Join(t.TempDir(), "kalam.parquet")
	if err := errors.Join(err, w.Close(), os.WriteFile(path, out.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return "'" + path + "'"
}

func TestEncodingsSuitTheData(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	db, file := openDuckDB(t), shapesFile(t, shapes, 30_000)
	for _, shape := range shapes {
		var got string
		err := db.QueryRow("SELECT encodings FROM parquet_metadata("+file+") WHERE path_in_schema = ?", shape.name).Scan(&got)
		if err != nil || !strings.Contains(got, shape.encoding) || strings.Contains(got, "DICT") != strings.Contains(shape.encoding, "DICT") {
			t.Errorf("%s has the encodings %s, want %s: %v", shape.name, got, shape.encoding, err)
		}
		var exact bool
		err = db.QueryRow(fmt.Sprintf(`SELECT [stats_min_value, stats_max_value] = (SELECT [list_min(list(%[1]s)), list_max(list(%[1]s))]::TEXT[] FROM %[2]s)
			FROM parquet_metadata(%[2]s) WHERE path_in_schema = '%[1]s'`, shape.name, file)).Scan(&exact)
		if err != nil || !exact {
			t.Errorf("the bounds of %s are wrong: %v", shape.name, err)
		}
	}
}

// The special values are in the middle of a row group. The column "spills" stops repeating before them.
func TestRandomUUIDsHaveNoBounds(t *testing.T) {
	t.Parallel()
	file := shapesFile(t, []shape{
		{name: "random", value: func(i, _ int64) datum.Value { return datum.UUIDOf([16]byte{0: byte(i)}) }},
		{name: "ordered", value: func(i, _ int64) datum.Value { return datum.UUIDOf([16]byte{0: 1, 1: byte(i)}) }},
	}, 200)
	var bounded string
	var found int
	err := openDuckDB(t).QueryRow(`SELECT string_agg(path_in_schema), (SELECT count(*) FROM `+file+` WHERE random > '7fffffff-0000-0000-0000-000000000000')
		FROM parquet_metadata(`+file+`) WHERE path_in_schema IN ('random', 'ordered') AND coalesce(stats_max_value, stats_min_value) IS NOT NULL`).Scan(&bounded, &found)
	if err != nil || bounded != "ordered" || found != 72 {
		t.Errorf("the columns with bounds are %q, and %d rows were found: %v", bounded, found, err)
	}
}

func TestFloatDictionariesKeepNaNAndNegativeZero(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const rows = 300_000
	special := map[int64]float64{rows / 2: -7, rows/2 + 1: math.NaN(), rows/2 + 2: math.Copysign(0, -1)}
	column := func(name string, kind datum.Kind, repeated int64) shape {
		return shape{name: name, value: func(i, _ int64) datum.Value {
			f, ok := special[i]
			if !ok && i < repeated {
				f = float64(i % 5)
			} else if !ok {
				f = float64(i)
			}
			return datum.FloatOf(kind, f)
		}}
	}
	columns := []shape{shapes[0], column("r", datum.Real, rows), column("d", datum.Double, rows), column("spills", datum.Double, 20_000), column("plain", datum.Double, 0)}
	db, file := openDuckDB(t), shapesFile(t, columns, rows)
	for _, c := range columns[1:] {
		for _, condition := range []string{" = 'NaN'", " > 1e9", " < 0", "::TEXT = '-0.0'"} {
			var n int
			if err := db.QueryRow("SELECT count(*) FROM " + file + " WHERE " + c.name + condition).Scan(&n); err != nil || n != 1 {
				t.Errorf("%s%s selects %d rows, want 1: %v", c.name, condition, n, err)
			}
		}
	}
}

// BenchmarkDuckDBReads reports DuckDB's CPU time on a data file, divided by its time on its own copy.
func BenchmarkDuckDBReads(b *testing.B) {
	db := openDuckDB(b)
	files := [2]string{shapesFile(b, shapes, 1_000_000), "'" + filepath.Join(b.TempDir(), "own.parquet") + "'"}
	cpu := func(sql string) float64 {
		var before, after syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
		if _, err := db.Exec(sql); err != nil {
			b.Fatal(err)
		}
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
		return float64(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
	}
	cpu("SET threads = 1; COPY (FROM " + files[0] + ") TO " + files[1])
	for _, shape := range shapes {
		b.Run(shape.name, func(b *testing.B) {
			var took [2]float64
			for b.Loop() {
				for i, file := range files {
					took[i] += cpu("SELECT " + fmt.Sprintf(shape.query, file))
				}
			}
			b.ReportMetric(took[0]/took[1], "ratio")
		})
	}
}
