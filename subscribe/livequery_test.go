package subscribe

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

// TestCompiledQueries shows the fingerprint, columns and rows of queries, or their error codes.
// Clients of earlier releases depend on all of them.
func TestCompiledQueries(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "n INTEGER", "Name TEXT", "ä BIGINT")
	r.putRows(table, 3, func(i int) []any { return []any{i, i % 2, fmt.Sprint("x", i/2), nil} })
	fixed := *table
	fixed.ID, fixed.Created = 1, 1
	params := []datum.Value{datum.IntOf(datum.BigInt, 2), datum.TextOf("0.5")}
	datadriven.RunTest(t, "testdata/queries.txt", func(t *testing.T, d *datadriven.TestData) string {
		s, err := r.registry.Subscribe(testContext(t), Request{SQL: d.Input, Params: params, Snapshot: true})
		if err != nil {
			return string(problem.As(err).Code)
		}
		defer s.Close()
		q, err := s.table.guard.State().Compile(&fixed)
		if err != nil {
			t.Fatal(err)
		}
		out := hex.EncodeToString(q.Fingerprint[:6])
		for name, typ := range q.Columns {
			out += fmt.Sprintf(", %s %s", name, typ)
		}
		rows, _ := rowEventsUntil(t, s, event.Ready)
		return out + "\n" + strings.Join(rows, "\n")
	})
}

// BenchmarkOpen opens different queries, and reads their initial rows.
func BenchmarkOpen(b *testing.B) {
	r := newRig(b, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "org BIGINT", "name TEXT")
	r.index(table, "org")
	r.putRows(table, 5000, func(i int) []any { return []any{i, i % 500, "x"} })
	for _, c := range [][2]string{{"key", "id = %d"}, {"index", "org = %d"}, {"mixed", "org = %d AND lower(name) = 'x'"}, {"top", "org = %d ORDER BY id LIMIT 5"}} {
		b.Run(c[0], func(b *testing.B) {
			ctx := testContext(b)
			for i := 0; b.Loop(); i++ {
				s, err := r.registry.Subscribe(ctx, Request{SQL: fmt.Sprintf("SELECT * FROM t WHERE id > -1 AND id < %d AND "+c[1], 5000+i, i%500), Snapshot: true})
				if err != nil {
					b.Fatal(err)
				}
				until(b, s, isReady)
				s.Close()
			}
		})
	}
}
