package nexmark

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/process"
)

func TestViewsEqualTheirQueries(t *testing.T) {
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		t.Skip(`"make test-all" builds the server`)
	}
	ctx := t.Context()
	s, err := process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(t.TempDir(), "data")})
	must(t, err)
	defer s.Kill()
	must(t, CreateTables(ctx, s))
	for _, q := range Queries {
		if err := q.Create(ctx, s); err != nil {
			t.Errorf("%s: %v", q.Name, err)
		}
	}
	for _, b := range Generate(4000, 500, 25*time.Millisecond) {
		must(t, b.Write(ctx, s))
	}
	for _, q := range Queries {
		t.Run(q.Name, func(t *testing.T) {
			count, err := q.Await(ctx, s)
			must(t, err)
			got, want := sortedRows(t, s, "SELECT * FROM "+q.Name), sortedRows(t, s, q.SQL)
			if count == 0 || count != len(got) || count != len(want) {
				t.Fatalf("the view reports %d rows and has %d; the query has %d", count, len(got), len(want))
			}
			for i := range got {
				if got[i] != want[i] {
					t.Fatalf("row %d is %s, want %s", i, got[i], want[i])
				}
			}
		})
	}
}

func sortedRows(t *testing.T, s *process.Server, sql string) []string {
	t.Helper()
	results, err := s.SQL(t.Context(), sql)
	must(t, err)
	var rows []string
	for _, row := range results[0].Rows {
		rows = append(rows, fmt.Sprintf("%s", row))
	}
	slices.Sort(rows)
	return rows
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
