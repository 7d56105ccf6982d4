package datafile_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

type countingReader struct {
	*bytes.Reader
	read int
}

func (r *countingReader) ReadAt(b []byte, at int64) (int, error) {
	r.read += len(b)
	return r.Reader.ReadAt(b, at)
}

func TestRowsAt(t *testing.T) {
	suite.Long(t)
	const total = 20_000
	schema := flightsSchema()
	schema.Columns = append(schema.Columns, row.Column{ID: 99, Name: "stops", Type: list(scalar(datum.Text))})
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	w := datafile.NewWriter(layout, &file, datafile.WriterOptions{RowGroupRows: 15_000, PageBytes: 1024})
	for first := 0; first < total; first += 100 {
		var metas []datafile.Meta
		var rows []row.Row
		for i := first; i < first+100; i++ {
			stops := datum.ListOf(slices.Repeat([]datum.Value{datum.TextOf(fmt.Sprint(sha256.Sum256([]byte(strconv.Itoa(i)))))}, i%4))
			metas = append(metas, datafile.Meta{Op: row.Inserted, Offset: log.Offset(i), Timestamp: int64(7 * i)})
			rows = append(rows, encoded(t, schema, append(flight(i), stops))...)
		}
		b := layout.NewBatch()
		b.Append(metas, rows)
		if err := w.Write(b); err != nil {
			t.Fatal(err)
		}
		if first > 0 {
			continue
		}
		if err := w.Shrink(); err != nil { // ends the sample, which becomes a single page
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	in := &countingReader{Reader: bytes.NewReader(file.Bytes())}
	r, err := datafile.NewReader(layout, in, in.Size())
	if err != nil {
		t.Fatal(err)
	}
	all := collectRows(t, r.Rows(0))
	in.read = 0
	if collectRows(t, r.RowsAt([]int64{14_990})); in.read > file.Len()/4 {
		t.Errorf("read %d of %d bytes for one row", in.read, file.Len())
	}
	for _, step := range []int64{7, 33, 199, 1001} {
		var numbers []int64
		for n := step - 1; n < total; n += step {
			numbers = append(numbers, n)
		}
		rows, times := collectRows(t, r.RowsAt(numbers)), collectRows(t, r.TimestampsAt(numbers))
		for i, n := range numbers {
			if fmt.Sprint(rows[i]) != fmt.Sprint(all[n]) || times[i].Timestamp != 7*n {
				t.Fatalf("step %d: got %v at time %d, want %v", step, rows[i], times[i].Timestamp, all[n])
			}
		}
	}
}

func collectRows(t *testing.T, rows iter.Seq2[datafile.Row, error]) (all []datafile.Row) {
	t.Helper()
	for r, err := range rows {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, r)
	}
	return all
}
