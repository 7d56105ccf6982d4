package rowjson

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/drafting"
)

// BenchmarkDraftCells is BenchmarkDraft for CSV.
func BenchmarkDraftCells(b *testing.B) {
	table := wide(b)
	var names []string
	for _, c := range table.Schema().Columns {
		names = append(names, c.Name)
	}
	var body strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&body, "%d,country-%d,%d.25,2023-11-14 22:13:20", i<<40, i%40, i)
		for c := range 8 {
			fmt.Fprintf(&body, ",%d,%s%d", i*c%1000, strings.Repeat("ab ", (i+c)%8), i)
		}
		body.WriteByte('\n')
	}
	b.SetBytes(int64(body.Len()))
	b.ReportAllocs()
	buf := make([]byte, 0, 64<<10)
	for b.Loop() {
		d := NewDrafter(table, identity.Root, 0, drafting.NewIDs(1), Upsert, AnyRow())
		r := tabular.NewCSV(strings.NewReader(body.String()), buf, 1<<20, tabular.CSVOptions{Separator: ',', Names: names})
		r.Take = d.Cells
		for {
			row, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				b.Fatal(err)
			}
			if _, _, err := d.Draft(row); err != nil {
				b.Fatal(err)
			}
		}
	}
}
