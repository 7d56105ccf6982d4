package query

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// awaitAhead waits until so many changes were read ahead.
func (s *stack) awaitAhead(changes float64) {
	s.Helper()
	metrics := prometheus.NewRegistry()
	s.must(metrics.Register(s.unflushed))
	tick, deadline := time.NewTicker(time.Millisecond), time.After(time.Minute)
	defer tick.Stop()
	for {
		read := 0.0
		families, err := metrics.Gather()
		s.must(err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if m.GetLabel()[0].GetValue() == "ahead" {
					read = m.GetCounter().GetValue()
				}
			}
		}
		if read >= changes {
			return
		}
		select {
		case <-tick.C:
		case <-deadline:
			s.Fatalf("%.0f changes were read ahead, %.0f are due", read, changes)
		}
	}
}

// TestReadAhead queries a table while it is loaded, changed, flushed and altered, and the server reads
// ahead. Every statement leaves the sum of v at 0 and the number of rows at a multiple of 1,000, so a
// query that saw a part of one, or a row twice, would notice.
func TestReadAhead(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	f := s.withFlusher()
	s.exec("CREATE TABLE t (k BIGINT PRIMARY KEY, v BIGINT, name TEXT) WITH (partitions = 2)")
	now := make(chan struct{}, 2)
	var readers sync.WaitGroup
	for _, quota := range []Quota{{}, {Threads: 1}} {
		readers.Go(func() {
			last := 0
			for range now {
				var c collect
				r := Request{SQL: "SELECT count(*), count(DISTINCT k), sum(v), count(*) FILTER (name <> 'name ' || (k % 1000)) FROM t", Quota: quota}
				if err := s.Run(as("root"), r, &c); err != nil {
					t.Error(err)
					continue
				}
				var rows, keys, sum, wrong int
				if _, err := fmt.Sscanf(c.results[0].lines(), "%d | %d | %d | %d", &rows, &keys, &sum, &wrong); err != nil && rows > 0 {
					t.Errorf("%s: %v", c.results[0].lines(), err)
				}
				if rows%1000 != 0 || keys != rows || sum != 0 || wrong != 0 || rows < last {
					t.Errorf("a query sees %d rows, %d keys, the sum %d and %d wrong names after %d rows", rows, keys, sum, wrong, last)
				}
				last = rows
			}
		})
	}
	for i := range 200 {
		s.exec(fmt.Sprintf("INSERT INTO t (k, v, name) SELECT %d + i, i %% 2 * 2 - 1, 'name ' || i FROM range(1000) r(i)", i*1000))
		switch i % 50 {
		case 20:
			s.exec("UPDATE t SET v = -v WHERE k % 20 < 10")
		case 30:
			s.flushTable(f, "t")
		case 40:
			s.exec(fmt.Sprintf("ALTER TABLE t ADD COLUMN more%d INTEGER DEFAULT 5", i))
		}
		if i%25 == 0 { // others find many new rows, some of which may have been read ahead
			now <- struct{}{}
			now <- struct{}{}
		}
	}
	close(now)
	readers.Wait()
	s.exec("INSERT INTO t (k, v, name) SELECT 200000 + i, i % 2 * 2 - 1, 'name ' || i % 1000 FROM range(50000) r(i)")
	s.awaitAhead(30_000)
	if got := s.exec("SELECT count(*), sum(v), sum(more40), max(length(name)) FROM t").lines(); got != "250000 | 0 | 1250000 | 8\n" {
		t.Errorf("in the end there are %s", got)
	}
}

// TestReadAheadOfDroppedTables drops tables while they are read ahead.
func TestReadAheadOfDroppedTables(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	for range 5 {
		s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT) WITH (partitions = 1); INSERT INTO t SELECT i, 'a' || i FROM range(30000) r(i)")
		s.exec("DROP TABLE t")
	}
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER) WITH (partitions = 1); INSERT INTO t SELECT i, i FROM range(30000) r(i)")
	if got := s.exec("SELECT count(*), sum(a) FROM t").lines(); got != "30000 | 449985000\n" {
		t.Errorf("the last table has %s", got)
	}
}

// TestReadAheadWithLittleMemory loads more than may stay in memory. The largest columns are dropped.
func TestReadAheadWithLittleMemory(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.must(s.Close())
	s.memory = "32MB"
	s.openEngine()
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT, b TEXT, c INTEGER) WITH (partitions = 1)")
	for i := range 10 {
		s.exec(fmt.Sprintf("INSERT INTO t SELECT %d + i, repeat('a' || (i %% 10), 30), repeat('b', 100), i %% 10 FROM range(10000) r(i)", i*10000))
	}
	s.awaitAhead(81920)
	for sql, want := range map[string]string{
		"SELECT sum(length(a)), sum(length(b)) FROM t": "6000000 | 10000000\n", "SELECT c, count(*) FROM t GROUP BY c ORDER BY c LIMIT 1": "0 | 10000\n",
	} {
		if got := s.exec(sql).lines(); got != want {
			t.Errorf("%s: %s", sql, got)
		}
	}
}
