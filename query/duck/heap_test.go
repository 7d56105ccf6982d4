package duck

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// smallConn returns a connection to a database with little memory.
func smallConn(t *testing.T) *Conn { return connWith(t, "32MiB") }

func connWith(t *testing.T, memory string) *Conn {
	t.Helper()
	db, err := Open(Options{DataDir: t.TempDir(), MemoryLimit: memory, Threads: 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	c, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Release(c) })
	return c
}

// doubling returns queries of a few hundred bytes whose plans have billions of nodes.
func doubling() []string {
	tables, aliases := "WITH c0 AS (SELECT i FROM range(3) r(i))", "SELECT i AS a0"
	for i := range 40 {
		tables += fmt.Sprintf(", c%d AS NOT MATERIALIZED (FROM c%d UNION ALL FROM c%[2]d)", i+1, i)
		aliases += fmt.Sprintf(", a%d + a%[1]d AS a%d", i, i+1)
	}
	return []string{
		tables + " SELECT count(*) FROM c40",
		aliases + " FROM range(3) r(i)",
		// The time zone takes a query within the query.
		"SELECT max(a40) FROM range(3) a(i), range('2024-01-01 00:00 CET'::TIMESTAMPTZ, '2024-01-02', INTERVAL 1 DAY), (" + aliases + " FROM range(3) r(i))",
		"SELECT " + strings.Repeat("nullif(", 40) + "i" + strings.Repeat(", 1)", 40) + " FROM range(3) r(i)",
	}
}

// These queries return only if planning can be ended.
func TestPlanningEndsAtTheDeadline(t *testing.T) {
	c := connWith(t, "8GiB")
	for _, sql := range doubling() {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		_, err := c.Text(ctx, sql)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%.100s: got %.200v, want a timeout", sql, err)
		}
		if got, err := c.Text(t.Context(), "SELECT "+strings.Repeat("nullif(", 9)+"2"+strings.Repeat(", 1)", 9)); got != "2" {
			t.Fatalf("after %.100s: got %s, %v", sql, got, err)
		}
	}
}

func TestLargeResultsAreStreamedWithinTheMemoryLimit(t *testing.T) {
	suite.Long(t)
	rows, err := smallConn(t).Query(t.Context(), "SELECT repeat('x', 5000) FROM range(100000)", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for n := range 100000 {
		if ok, err := rows.Next(); !ok || len(rows.Values()[0].Str()) != 5000 {
			t.Fatalf("row %d: %v, %v", n, ok, err)
		}
	}
}

func TestComputedValuesCountTowardsTheMemoryLimit(t *testing.T) {
	suite.Long(t)
	c := smallConn(t)
	for _, sql := range []string{
		"SELECT repeat('x', 3000000) FROM range(20000)",
		"SELECT list_resize([repeat('x', 1000000)], 5000 + i, repeat('y', 1000000)) FROM range(1) r(i)",
		"SELECT list_resize([true], 2000000 + i, true) FROM range(1) r(i)",
		"SELECT bitstring('1', 100000000 + i::INT) FROM range(1) r(i)",
		doubling()[3],
		"SELECT max(k)::TEXT FROM (SELECT approx_top_k(i, 30000) k FROM range(200) r(i) GROUP BY i)",
		"SELECT length(repeat('x', 300000000))",
		"SELECT sum(length(repeat(repeat('x', 1000), 200 + i // 1000))) FROM range(2000) r(i)",
		"SELECT len(range(40000000))",
		"SELECT len(list_resize([1], 80000000))",
		"SELECT len(string_split(repeat(repeat('x,', 1000), 12000 + i), ',')) FROM range(1) r(i)",
		"SELECT length(list_reduce(range(29)::TEXT[], (a, b) -> a || a))",
		"SELECT length(replace(repeat('x', 9000), 'x', repeat('y', 9000)))",
		"SELECT length(regexp_replace(repeat('x', 9000), 'x', repeat('y', 9000), 'g'))",
		"SELECT length(printf('%80000000d', i)) FROM range(1) r(i)",
		"SELECT damerau_levenshtein(repeat('x', 3000), repeat('y', 3000)) + length(format('{:80000000}', 1))",
		"SELECT [" + strings.Repeat("repeat(repeat('x', 1000), 8000), ", 40) + "i::TEXT][i] = '' FROM range(1) r(i)",
	} {
		_, err := c.Text(t.Context(), sql)
		if e, ok := errors.AsType[*Error](err); !ok || e.Type != "Out of Memory" {
			t.Errorf("%.100s: got %.200v, want Out of Memory", sql, err)
		}
		// Nothing of the failed query stays allocated.
		if got, err := c.Text(t.Context(), "SELECT length(repeat(repeat('x', 1000), 30000 + i)) FROM range(1) r(i)"); got != "30000000" {
			t.Fatalf("after %.100s: got %s, %v", sql, got, err)
		}
	}
}
