package differential

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestCastMatrix compares each cast in a SELECT with the stored expression that a view would have.
func TestCastMatrix(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startServer(t)
	var types []datum.Type
	var samples []string
	for _, line := range readLines(t, "casts.txt") {
		name, values, _ := strings.Cut(line, " = ")
		typ, err := datum.ParseType(name)
		s.must(err)
		types, samples = append(types, typ), append(samples, values)
	}
	for i, from := range types {
		for _, to := range types {
			s.compareCast(from, to, samples[i])
		}
	}
}

func (s *server) compareCast(from, to datum.Type, samples string) {
	cast, fields := expr.Cast{X: expr.Column{Name: "v"}, Type: to, Try: true}, []datum.Field{{Name: "v", Type: from}}
	p, err := expr.Compile(cast, fields)
	if problem.Is(err, problem.Unsupported) { // a view with this cast cannot be created
		return
	}
	s.must(err)
	p, err = expr.CompileStored(p.ToStore(cast), fields)
	s.must(err)
	out, err := s.run(fmt.Sprintf("SET enable_indexscan = off; SELECT v, TRY_CAST(v AS %s) FROM (SELECT s::%s AS v FROM unnest(string_split($1, ' ¦ ')) t(s))", to, from), datum.TextOf(samples))
	if err != nil {
		s.t.Errorf("%s to %s: %v", from, to, err)
	}
	for _, row := range out.rows {
		if row[1].Kind() == datum.JSON && !jsonscan.Valid(row[1].Str()) { // such as NaN, which no view can store
			continue
		}
		got, err := p.Eval(datum.Values(row))
		if err != nil || got.String() != row[1].String() {
			s.t.Errorf("%s %s to %s: %s in a view (%v), %s in SELECT", from, row[0], to, got, err, row[1])
		}
	}
}

func TestCastsInViews(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.exec(`CREATE TABLE o (id INT PRIMARY KEY, doc JSON, v TEXT);
		INSERT INTO o VALUES (1, '{"items": [{"sku": "a"}, {"sku": "b"}]}', '2026-03-01 10:00:00 CET');
		CREATE MATERIALIZED VIEW li AS SELECT i->>'sku' sku, try_cast(v AS TIMESTAMPTZ) z FROM o, unnest((doc->'items')::JSON[]) t(i)`)
	s.expectRows("SELECT sku, hour(z) FROM li ORDER BY 1", "[[a 9] [b 9]]")

	// Berlin had no summer time in 1970.
	s.exec("UPDATE o SET v = '1970-07-01 10:00:00 Europe/Berlin'")
	s.expectRows("SELECT hour(try_cast(v AS TIMESTAMPTZ)) FROM o WHERE id = 1", "[[9]]")
	s.expectRows("SELECT hour(z) FROM li", "[[9] [9]]")
}

// TestZoneTable fails if a new release of DuckDB has other time zones or rules than package expr.
func TestZoneTable(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startServer(t)
	table, err := os.ReadFile("../../internal/sql/calendar/zones.txt")
	s.must(err)
	const differs = `SELECT list(DISTINCT zone) FROM samples WHERE (t::TEXT || ' ' || zone)::TIMESTAMPTZ <> timezone(zone, t)`
	out, err := s.run(`WITH lines AS (SELECT string_split(unnest(string_split($1, chr(10))), ' ') f),
		zones AS (SELECT greatest(f[2]::INT, 1970) since, unnest(f[3:]) AS zone FROM lines WHERE f[2]::INT < 9999),
		samples AS (SELECT zone, make_timestamp(since, 1, 1, 0, 0, 0) + to_days((n * n * 13)::INT) t FROM zones, range(45) r(n)) `+differs,
		datum.TextOf(string(table)))
	s.must(err)
	if !out.rows[0][0].IsNull() {
		t.Errorf("the rules of %s differ", out.rows[0][0])
	}
	s.expectRows(`WITH samples(zone, t) AS (VALUES ('CET', TIMESTAMP '2026-03-29 02:30'), ('CET', '2026-10-25 02:30'), ('UTC-02', '2026-01-01')) `+differs, "[[NULL]]")
}
