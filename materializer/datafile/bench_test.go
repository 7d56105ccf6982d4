package datafile_test

import (
	"fmt"
	"io"
	"path/filepath"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

const benchRows = 500_000

// flightsSchema is the schema of the public flights data set.
func flightsSchema() *row.Schema {
	kinds := []datum.Kind{datum.BigInt, datum.Timestamp, datum.Integer, datum.Integer, datum.Text, datum.Text}
	s := &row.Schema{Version: 1, Key: []int{0}}
	for i, name := range []string{"id", "date", "delay", "distance", "origin", "destination"} {
		s.Columns = append(s.Columns, row.Column{ID: uint32(i + 1), Name: name, Type: scalar(kinds[i])})
	}
	return s
}

func flight(i int) []datum.Value {
	x := uint64(i) * 0x9E3779B97F4A7C15
	return []datum.Value{
		datum.IntOf(datum.BigInt, int64(i)), datum.IntOf(datum.Timestamp, 978307200000000+int64(i)*60_000_000), datum.IntOf(datum.Integer, int64(x>>40%180)-30),
		datum.IntOf(datum.Integer, int64(x>>30%2500)+30), datum.TextOf(fmt.Sprintf("A%02d", x>>20%200)), datum.TextOf(fmt.Sprintf("B%02d", x>>25%200)),
	}
}

// BenchmarkWrite measures the time for a row from its values to the file, BenchmarkDuckDBCopy the
// time that DuckDB takes for the same rows.
func BenchmarkWrite(b *testing.B) {
	layout, err := datafile.NewLayout(flightsSchema())
	if err != nil {
		b.Fatal(err)
	}
	var rows []row.Row
	for i := range benchRows {
		rows = append(rows, encoded(b, layout.Schema(), flight(i))...)
	}
	metas := make([]datafile.Meta, benchRows)
	for i := range metas {
		metas[i] = datafile.Meta{Op: row.Inserted, Offset: log.Offset(i), Timestamp: int64(i)}
	}
	batch := layout.NewBatch()
	for b.Loop() {
		var w *datafile.Writer
		for i := 0; i < benchRows; i += 256 {
			end := min(i+256, benchRows)
			batch.Append(metas[i:end], rows[i:end])
			if w == nil {
				w = datafile.NewWriter(layout, io.Discard, datafile.WriterOptions{})
			}
			if err := w.Write(batch); err != nil {
				b.Fatal(err)
			}
			batch.Reset()
		}
		if err := w.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)*benchRows/b.Elapsed().Seconds(), "rows/s")
}

func BenchmarkDuckDBCopy(b *testing.B) {
	db := openDuckDB(b)
	if _, err := db.Exec(`CREATE TABLE f AS SELECT i AS id, make_timestamp(978307200000000 + i * 60000000) AS date, (hash(i) % 180)::INTEGER - 30 AS delay,
		(hash(i + 1) % 2500)::INTEGER AS distance, 'A' || (hash(i + 2) % 200) AS origin, 'B' || (hash(i + 3) % 200) AS destination,
		0::INTEGER AS _partition, i AS _offset, make_timestamp(i)::TIMESTAMPTZ AS _timestamp, 'insert' AS _op, NULL::BIGINT AS _previous FROM range(?) t(i)`, benchRows); err != nil {
		b.Fatal(err)
	}
	path := filepath.Join(b.TempDir(), "f.parquet")
	for b.Loop() {
		if _, err := db.Exec("COPY f TO '" + path + "' (FORMAT parquet)"); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)*benchRows/b.Elapsed().Seconds(), "rows/s")
}
