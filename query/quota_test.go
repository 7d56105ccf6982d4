package query

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestGreedyQueriesEndAlone: a query that would take all memory is refused; those that run beside
// it get their answers.
func TestGreedyQueriesEndAlone(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.must(s.Close())
	s.memory = "100MB"
	s.openEngine()
	const greedy = "SELECT length(string_agg(repeat('x', 1000), '')) FROM range(100000000)"
	ctx, cancel := context.WithTimeout(as("root"), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for range 2 {
				if err := s.Run(ctx, Request{SQL: greedy}, &collect{}); !problem.Is(err, problem.OutOfMemory) {
					t.Errorf("the greedy query: %v", err)
				}
			}
		})
	}
	for range 4 {
		wg.Go(func() {
			for range 20 {
				var c collect
				err := s.Run(ctx, Request{SQL: "SELECT count(DISTINCT md5(i::TEXT)) FROM range(20000) t(i)"}, &c)
				if err != nil || c.results[0].lines() != "20000\n" {
					t.Errorf("a modest query: %v", err)
				}
			}
		})
	}
	wg.Wait()
}

// TestLimitsOfOneQuery: a query is bounded by its own limits, however much memory there is, and by
// the server's for each query.
func TestLimitsOfOneQuery(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, name TEXT); INSERT INTO t SELECT i, 'name ' || i FROM range(1000) r(i)")
	const hungry = "SELECT length(string_agg(repeat(name, 30), '')) FROM t, range(300)" // 80 MB
	run := func(l Quota, sql string) (string, error) {
		var c collect
		err := s.Run(as("root"), Request{SQL: sql, Quota: l}, &c)
		if err != nil {
			return "", err
		}
		return c.results[0].lines(), nil
	}
	free, err := run(Quota{}, hungry)
	s.must(err)
	own := Quota{Memory: 32 << 20, Threads: 1}
	refused := func(l Quota) {
		t.Helper()
		p := problem.As(func() error { _, err := run(l, hungry); return err }())
		if p == nil || p.Code != problem.OutOfMemory || p.Message != "the query needs more memory than it may take: 32MiB" {
			t.Errorf("the hungry query with limits %v: %v", l, p)
		}
	}
	refused(own)
	if got, err := run(own, "SELECT count(*), max(name) FROM t"); err != nil || got != "1000 | name 999\n" {
		t.Errorf("a modest query: %q, %v", got, err)
	}
	if got, err := run(Quota{Memory: 600 << 20}, hungry); err != nil || got != free {
		t.Errorf("the hungry query with enough memory: %q, %v", got, err)
	}
	s.reads.PerQuery = own
	refused(Quota{})
	refused(Quota{Memory: 400 << 20})
}

func TestStatementsThatAreTooDeep(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	common := "WITH c0 AS (SELECT 1 x)"
	for i := range 1000 {
		common += fmt.Sprintf(", c%d AS (FROM c%d)", i+1, i)
	}
	for sql, want := range map[string]problem.Code{
		common + " FROM c0": problem.Unsupported,
		"SELECT json_contains(repeat('[', 200000) || repeat(']', 200000), '1')": problem.InvalidValue,
		"SELECT json_extract('{}', '$' || repeat('.**', 100000))":               problem.InvalidValue,
		"SELECT variant_normalize(1::VARIANT) IS NULL":                          problem.Forbidden, // it recurses without a limit
		"SELECT variant_contains(1::VARIANT, 1::VARIANT)":                       problem.Forbidden,
		"SELECT json_set('{}', '$' || repeat('.a', 5000), '1')":                 problem.InvalidValue,
	} {
		if _, err := s.run(sql); !problem.Is(err, want) {
			t.Errorf("%.80s: got %.200v, want %s", sql, err, want)
		}
	}
	// The syntax tree of the deepest query is JSON too.
	deepest := strings.Repeat("(SELECT ", 120) + "1" + strings.Repeat(")", 120)
	if got := s.exec("SELECT " + deepest + " AS x").lines(); got != "1\n" {
		t.Errorf("got %q", got)
	}
}

func TestDefaultsOfAddedColumnsAreBounded(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	long := func(n int) string { return " DEFAULT '" + strings.Repeat("x", n) + "'" }
	s.exec("CREATE TABLE d (id INT PRIMARY KEY, first TEXT" + long(20000) + "); INSERT INTO d (id) VALUES (1)")
	s.exec("ALTER TABLE d ADD COLUMN a TEXT" + long(5000) + "; ALTER TABLE d ALTER COLUMN a DROP DEFAULT")
	if _, err := s.run("ALTER TABLE d ADD COLUMN b TEXT" + long(5000)); !problem.Is(err, problem.TooExpensive) {
		t.Errorf("got %v", err)
	}
	nulls := "ALTER TABLE d ADD COLUMN l TEXT[] DEFAULT [" + strings.Repeat("NULL, ", 1000) + "'x']"
	if _, err := s.run(nulls); !problem.Is(err, problem.TooExpensive) {
		t.Errorf("a list: got %v", err)
	}
	s.exec("ALTER TABLE d ADD COLUMN b TEXT; ALTER TABLE d ALTER COLUMN b SET" + long(20000))
	s.exec("ALTER TABLE d DROP COLUMN a; ALTER TABLE d ADD COLUMN c TEXT" + long(5000))
	if got := s.exec("SELECT length(b), length(c) FROM d").lines(); got != "NULL | 5000\n" {
		t.Errorf("got %q", got)
	}
}
