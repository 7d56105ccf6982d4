package subscribe

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

// TestPathsAgreeWithScans combines conditions and results, and compares each query with one whose
// columns are expressions that no index has.
func TestPathsAgreeWithScans(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour, BufferBytes: 2048})
	table := r.create("t", catalog.User, 2, 1, "id BIGINT", "a BIGINT", "b BIGINT")
	r.index(table, "a", "b")
	r.index(table, "b")
	r.index(table, "abs(b)")
	r.putRows(table, 400, func(i int) []any {
		values := []any{[]string{"ann", "bob"}[i%2], i / 2, i % 3, i%61 - 30}
		if i%7 < 2 {
			values[2+i%7] = nil
		}
		return values
	})
	rows := func(sql string) []string {
		s := r.subscribe(as(testContext(t), "ann"), Request{SQL: sql, Snapshot: true})
		defer s.Close()
		events, _ := rowEventsUntil(t, s, event.Ready)
		return events
	}
	conditions := []string{"id# IN (1, 2, 7)", "id# > 100", "a# IS NULL", "a# = 1 AND b# < 9", "b# >= -5", "abs(b#) < 20", "b# = NULL"}
	for _, query := range []string{
		"SELECT id FROM t WHERE %s",
		"SELECT min(b#) AS x, max(b#) AS y FROM t WHERE %s",
		"SELECT id FROM t WHERE %s ORDER BY b# DESC, a# LIMIT 3",
		"SELECT id FROM t WHERE %s ORDER BY abs(b#) NULLS FIRST LIMIT 3",
	} {
		for _, x := range conditions {
			for _, y := range conditions {
				for _, op := range []string{" OR ", " AND "} {
					sql := fmt.Sprintf(query, x+op+y)
					got, want := rows(strings.ReplaceAll(sql, "#", "")), rows(strings.ReplaceAll(sql, "#", " + 0"))
					if !slices.Equal(got, want) {
						t.Fatalf("%s:\ngot  %v\nwant %v", sql, got, want)
					}
				}
			}
		}
	}
}
