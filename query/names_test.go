package query

import (
	"context"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Earlier releases allowed two columns whose names differ only in case. Each keeps its exact name.
func TestColumnsThatDifferOnlyInCase(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	integer := datum.Type{Kind: datum.Integer}
	_, create, err := ddl.Edit(s.state.Catalog()).CreateTable(&catalog.Table{
		Namespace: catalog.DefaultNamespace, Name: "t", Versions: []*row.Schema{{
			Version: 1, Key: []int{0},
			Columns: []row.Column{{Name: "id", Type: integer}, {Name: "A", Type: integer}, {Name: "a", Type: integer}},
		}},
	}, 0)
	s.must(err)
	_, err = s.writer.Write(context.Background(), &mutation.Batch{Mutations: create})
	s.must(err)

	s.exec(`INSERT INTO t (id, a, "A") VALUES (1, 2, 3); UPDATE t SET a = a * 10, "A" = "A" * 100 WHERE id = 1`)
	if got := s.exec(`SELECT a, "A" FROM t WHERE id = 1`).lines(); got != "20 | 300\n" {
		t.Errorf("by key: %q", got)
	}
	if _, err := s.run("SELECT sum(a) FROM t"); !problem.Is(err, problem.Ambiguous) {
		t.Errorf("scan: %v", err)
	}
	s.exec(`ALTER TABLE t RENAME COLUMN a TO b`)
	if got := s.exec("SELECT sum(a), sum(b) FROM t").lines(); got != "300 | 20\n" {
		t.Errorf("after the renaming: %q", got)
	}
}

func TestTheKeyOfAStreamGivesAWarning(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	for sql, want := range map[string][]string{
		"CREATE TABLE a (id INT PRIMARY KEY)":            nil,
		"CREATE TABLE b (id INT) WITH (type = 'stream')": nil,
		"CREATE TABLE c (PRIMARY KEY (id)) WITH (type = 'stream') AS SELECT 1 AS id": {
			"the primary key of the stream default.c is not unique: it only chooses the partition of a row",
		},
	} {
		if got := s.exec(sql).summary.Warnings; !slices.Equal(got, want) {
			t.Errorf("%s: %q", sql, got)
		}
	}
}

func TestTheOrderOfAMaterializedViewGivesAWarning(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
	for sql, want := range map[string][]string{
		"CREATE MATERIALIZED VIEW a AS SELECT * FROM t ORDER BY n LIMIT 3":             nil,
		"CREATE MATERIALIZED VIEW b AS SELECT DISTINCT ON (n) * FROM t ORDER BY n, id": nil,
		"CREATE MATERIALIZED VIEW c AS SELECT * FROM t ORDER BY n": {
			"the materialized view default.c does not keep the order of its query: add ORDER BY to the queries that read it",
		},
	} {
		if got := s.exec(sql).summary.Warnings; !slices.Equal(got, want) {
			t.Errorf("%s: %q", sql, got)
		}
	}
}
