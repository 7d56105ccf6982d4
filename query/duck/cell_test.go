package duck

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestQuotaWithin(t *testing.T) {
	for _, tc := range []struct{ asked, outer, want Quota }{
		{},
		{asked: Quota{Memory: 5}, want: Quota{Memory: 5}},
		{outer: Quota{Memory: 5, Threads: 2}, want: Quota{Memory: 5, Threads: 2}},
		{Quota{Memory: 9, Threads: 1}, Quota{Memory: 5, Threads: 2}, Quota{Memory: 5, Threads: 1}},
	} {
		if got := tc.asked.Within(tc.outer); got != tc.want {
			t.Errorf("%v within %v is %v, not %v", tc.asked, tc.outer, got, tc.want)
		}
	}
}

func openParent(t *testing.T, o Options) *DB {
	t.Helper()
	o.DataDir = t.TempDir()
	db, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

func take(t *testing.T, db *DB, q Quota) *cell {
	t.Helper()
	c, err := db.cells.take(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestCellsHaveTheirQuota: each cell has the memory and the threads of the quota that it was taken
// with, also after cells with other quotas.
func TestCellsHaveTheirQuota(t *testing.T) {
	db := openParent(t, Options{MemoryLimit: "256MiB", Threads: 3})
	for _, tc := range []struct {
		quota           Quota
		memory, threads string
	}{
		{Quota{Memory: 32 << 20, Threads: 1}, "32.0 MiB", "1"},
		{Quota{Memory: 32 << 20, Threads: 2}, "32.0 MiB", "2"},
		{Quota{Threads: 1}, "64.0 MiB", "1"},
		{Quota{Memory: 48 << 20}, "48.0 MiB", "3"},
		{Quota{Memory: 1 << 40}, "256.0 MiB", "3"},
		{Quota{Memory: 32 << 20, Threads: 1}, "32.0 MiB", "1"},
	} {
		c := take(t, db, tc.quota)
		got, _ := one(t, c.conn, "SELECT current_setting('memory_limit'), current_setting('threads')::TEXT")
		if got[0].Str() != tc.memory || got[1].Str() != tc.threads {
			t.Errorf("%v: %s and %s threads, not %s and %s", tc.quota, got[0].Str(), got[1].Str(), tc.memory, tc.threads)
		}
		db.cells.put(c)
	}
}

// TestCellsWaitForMemory: the cells in use together have no more memory than the DB. The next take
// waits until a cell is given back.
func TestCellsWaitForMemory(t *testing.T) {
	db := openParent(t, Options{MemoryLimit: "64MiB"})
	half := Quota{Memory: 32 << 20}
	first, second := take(t, db, half), take(t, db, half)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := db.cells.take(ctx, half); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a third half of the memory: %v", err)
	}
	db.cells.put(first)
	third := take(t, db, half)
	if third != first {
		t.Error("an idle cell with the same quota was not taken again")
	}
	db.cells.put(second)
	db.cells.put(third)
}

// TestBrokenCellsEnd: an internal error of DuckDB in a cell breaks that cell and no other.
func TestBrokenCellsEnd(t *testing.T) {
	db := openParent(t, Options{MemoryLimit: "64MiB"})
	c := take(t, db, Quota{Threads: 1})
	c.broken.Store(true)
	db.cells.put(c)
	next := take(t, db, Quota{Threads: 1})
	defer db.cells.put(next)
	if next == c || db.Broken() {
		t.Errorf("the broken cell is in use again: %t; all of DuckDB counts as broken: %t", next == c, db.Broken())
	}
}

// TestCellsSpillWithinTheRoom: without room for temporary files, a query that spills is ended in a
// cell too.
func TestCellsSpillWithinTheRoom(t *testing.T) {
	suite.Long(t)
	errFull := errors.New("no room")
	var full atomic.Bool
	full.Store(true)
	db := openParent(t, Options{MemoryLimit: "200MB", Threads: 2, Room: func() error {
		if full.Load() {
			return errFull
		}
		return nil
	}})
	c := take(t, db, Quota{Memory: size.Bytes(40e6), Threads: 2})
	defer db.cells.put(c)
	sorted := func(rows string) error {
		_, err := c.conn.Text(t.Context(), "SELECT sum(hash(s) % 2)::TEXT FROM (SELECT md5(i::TEXT) || md5((i + 1)::TEXT) AS s FROM range("+rows+") r(i) ORDER BY 1)")
		return err
	}
	if err := sorted("3000000"); !errors.Is(err, errFull) {
		t.Errorf("without room: %v", err)
	}
	full.Store(false)
	if err := sorted("700000"); err != nil {
		t.Errorf("with room: %v", err)
	}
}
