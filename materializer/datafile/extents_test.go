package datafile_test

import (
	"bytes"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

func TestExtentsCoverAFileAndDetectDamage(t *testing.T) {
	const total, limit = 20_000, 8 << 10
	schema := flightsSchema()
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	w := datafile.NewWriter(layout, &file, datafile.WriterOptions{RowGroupRows: 18_000, PageBytes: 1024})
	for first := 0; first < total && err == nil; first += 100 {
		var metas []datafile.Meta
		var rows []row.Row
		for i := first; i < first+100; i++ {
			metas = append(metas, datafile.Meta{Op: row.Inserted, Offset: log.Offset(i), Timestamp: int64(7 * i)})
			rows = append(rows, encoded(t, schema, flight(i))...)
		}
		b := layout.NewBatch()
		b.Append(metas, rows)
		if err = w.Write(b); first == 0 && err == nil {
			err = w.Shrink() // ends the sample, which becomes a single page
		}
	}
	if err != nil || w.Close() != nil {
		t.Fatal("the file was not written", err)
	}
	data := file.Bytes()
	whole, err := datafile.Extents(bytes.NewReader(data), int64(len(data)), int64(len(data)))
	extents, failed := datafile.Extents(bytes.NewReader(data), int64(len(data)), limit)
	if err != nil || failed != nil || len(extents) <= len(whole) {
		t.Fatalf("%d extents with a limit and %d without: %v, %v", len(extents), len(whole), failed, err)
	}
	end := int64(0)
	for i, e := range extents {
		if e.Start != end || e.Pages != (i > 0 && i < len(extents)-1) {
			t.Fatalf("extent %d is %+v, after %d", i, e, end)
		}
		content := bytes.Clone(data[e.Start:e.End])
		if err := e.Check(content); err != nil {
			t.Errorf("extent %d: %v", i, err)
		}
		if content[len(content)-1] ^= 1; e.Pages && e.Check(content) == nil {
			t.Errorf("a flipped bit in extent %d is not detected", i)
		}
		end = e.End
	}
	if end != int64(len(data)) {
		t.Errorf("the extents end at %d of %d", end, len(data))
	}
}
