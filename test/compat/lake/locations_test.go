package lake

import (
	"fmt"
	"maps"
	"path"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestTwoClustersInOneReader(t *testing.T) {
	suite.Needs(t, "DuckDB")
	t.Parallel()
	first, second := start(t, t.TempDir()), start(t, t.TempDir())
	duckdb, token := first.startReader("duckdb", first.analyst("app")), second.analyst("app")
	first.job(twoRows)
	second.sql("CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (40); CREATE TABLE app.unflushed AS SELECT 7 AS id")
	if a, b := first.load("app.t").List, second.load("app.t").List; path.Dir(a) == path.Dir(b) {
		t.Fatalf("%s and %s have the same location", a, b) // DuckDB would hang
	}
	code := fmt.Sprintf(`import duckdb
duckdb.sql("ATTACH '' AS other (TYPE iceberg, ENDPOINT '%s/iceberg', TOKEN '%s')")
for source in "(SELECT id FROM lake.app.t UNION SELECT id FROM other.app.t)", "lake.app.t", "other.app.t", "other.app.unflushed":
    print(duckdb.execute("SELECT sum(id) FROM " + source).fetchall()[0][0])`, second.URL, token)
	if got := (&lake{server: first}).ask(duckdb, map[string]any{"code": code}); got != "43\n3\n40\n7\n" {
		t.Errorf("DuckDB prints %s", got)
	}
}

func TestManifestEntries(t *testing.T) {
	suite.Needs(t, "PyIceberg")
	t.Parallel()
	s := start(t, t.TempDir())
	pyiceberg := s.startReader("pyiceberg", s.analyst("app"))
	s.job(twoRows)
	const code = `from __main__ import load_table
files = load_table("app.t").inspect.entries()["data_file"].to_pylist()
print([sum(f["record_count"] for f in files if f["content"] == content) for content in (0, 1)])`
	if got := (&lake{server: s}).ask(pyiceberg, map[string]any{"code": code}); got != "[3, 1]\n" {
		t.Errorf("PyIceberg prints %s", got)
	}
}

func TestLocationsSurviveAnUpgrade(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), fmt.Sprintf("KALAM_CLUSTER_MAX_FEATURE_VERSION=%d", feature.Safeguards-1))
	s.job("CREATE SCHEMA app; " + twoRows)
	old := s.load("app.t")
	files := s.files(old)
	s.options.Env = s.options.Env[1:]
	s.crash()
	current := s.load("app.t")
	if path.Dir(old.List) != "s3:/iceberg/files/1000/metadata" || current.List == old.List {
		t.Errorf("the list is %s before the upgrade, and %s after it", old.List, current.List)
	}
	for _, old.credentials = range [][]string{old.credentials, current.credentials} {
		if !maps.Equal(s.files(old), files) {
			t.Error("the files at the old location have changed")
		}
	}
}

func TestFirstLoadFlushes(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir())
	s.job("CREATE SCHEMA app; CREATE TABLE app.t AS SELECT 1 AS id; FLUSH TABLE app.t")
	for _, step := range []struct{ sql, rows string }{
		{"INSERT INTO app.t VALUES (2)", "2"},
		{"INSERT INTO app.t VALUES (3)", "2"}, // later loads start no flush
		{"CREATE TABLE app.u AS SELECT id FROM app.t; DROP TABLE app.t; ALTER TABLE app.u RENAME TO t", "3"},
	} {
		s.sql(step.sql)
		if got := s.load("app.t").Summary["total-records"]; got != step.rows {
			t.Errorf("after %s, the snapshot has %q rows, want %s", step.sql, got, step.rows)
		}
	}
}
