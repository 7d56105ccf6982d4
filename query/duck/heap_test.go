package duck

import (
	"errors"
	"strings"
	"testing"
)

func TestComputedValuesCountTowardsTheMemoryLimit(t *testing.T) {
	db, err := Open(Options{DataDir: t.TempDir(), MemoryLimit: "32MiB", Threads: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	c, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Release(c)
	for _, sql := range []string{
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
