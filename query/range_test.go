package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/indexing"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// rangeColumn is a column of the random table and constants to compare it with.
type rangeColumn struct {
	name      string
	constants []string
}

// rangeColumns are those of TestRangeReadsEqualDuckDB; the first three are the key.
var rangeColumns = []rangeColumn{
	{"room", []string{"'a'", "'b'", "'ab'", "''", "'é'", "'zz'", "NULL", "'a' || 'b'"}},
	{"day", []string{"DATE '2024-01-02'", "'2024-01-03'", "TIMESTAMP '2024-01-02 12:00:00'", "'2024-01-01'", "TIMESTAMP '2024-01-03 00:00:00'", "NULL"}},
	{"id", []string{"0", "1", "5", "-3", "2.5", "3.0", "3000000000", "1e0", "'4'", "NULL", "2 + 2", "7::BIGINT"}},
	{"n", []string{"0", "1", "-1", "2.5", "NULL", "'2'", "1000000"}},
	{"f", []string{"0", "-0.0", "0.5", "1e0", "'nan'", "1", "'inf'"}},
	{"d", []string{"0", "1.5", "1.50", "1.505", "2", "'1.5'", "NULL"}},
	{"note", []string{"'x'", "'xy'", "NULL", "'X'", "'x%'", "''"}},
	{"seen", []string{"'2024-01-01'", "TIMESTAMPTZ '2024-01-01 00:00:00+00'", "DATE '2024-01-02'", "now()", "NULL"}},
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func randomRow(rng *rand.Rand) string {
	null := func(s string) string {
		if rng.IntN(5) == 0 {
			return "NULL"
		}
		return s
	}
	return fmt.Sprintf("(%s, '2024-01-0%d', %d, %s, %s, %s, %s, %s)", pick(rng, []string{"'a'", "'b'", "'ab'", "'abc'", "''", "'é'", "'a_'", "'a%'"}), 1+rng.IntN(4), rng.IntN(12)-3,
		null(strconv.Itoa(rng.IntN(5)-2)), null(pick(rng, []string{"0", "-0.0", "0.5", "1", "'nan'", "'inf'", "'-inf'"})), null(pick(rng, []string{"0", "1.5", "2", "-1.25"})),
		null(pick(rng, []string{"'x'", "'xy'", "'X'", "''", "'xx'", "'y'"})), null(fmt.Sprintf("'2024-01-0%d'", 1+rng.IntN(3))))
}

func randomCondition(rng *rand.Rand, columns []rangeColumn) string {
	c := pick(rng, columns)
	k := func() string { return pick(rng, c.constants) }
	switch rng.IntN(9) {
	case 0, 1:
		return fmt.Sprintf("%s = %s", c.name, k())
	case 2:
		return fmt.Sprintf("%s %s %s", k(), pick(rng, []string{"<", "<=", ">", ">=", "="}), c.name)
	case 3:
		return fmt.Sprintf("%s IN (%s, %s, %s)", c.name, k(), k(), k())
	case 4:
		return fmt.Sprintf("%s BETWEEN %s AND %s", c.name, k(), k())
	case 5:
		if c.name == "room" || c.name == "note" {
			return fmt.Sprintf("%s LIKE '%s'", c.name, pick(rng, []string{"a%", "ab%", "a_", "%b", "x%", "x", "é%", `a\%%`, "a_c%", "%"}))
		}
	case 6:
		if c.name == "room" || c.name == "note" {
			return fmt.Sprintf("starts_with(%s, 'a')", c.name)
		}
	}
	return fmt.Sprintf("%s %s %s", c.name, pick(rng, []string{"<", "<=", ">", ">=", "<>"}), k())
}

// randomQuery returns a query; exact says that its answer has one order.
func randomQuery(rng *rand.Rand) (sql string, exact bool) {
	items := pick(rng, []string{"*", "id, room", "n + 1 AS m, note, id, day, room", "room AS id, id AS room, day", "count(*)", "count(*) AS c"})
	sql = "SELECT " + items + " FROM r"
	var conditions []string
	first := rangeColumns
	for range 1 + rng.IntN(4) {
		if rng.IntN(2) == 0 {
			first = rangeColumns[:3]
		}
		conditions = append(conditions, randomCondition(rng, first))
	}
	if rng.IntN(6) == 0 {
		conditions = append(conditions, "room IN ('a', 'ab')", "day = '2024-01-02'", fmt.Sprintf("id IN (%d, 1, 5, 6)", rng.IntN(9)))
	}
	sql += " WHERE " + strings.Join(conditions, " AND ")
	if strings.HasPrefix(items, "count") || rng.IntN(3) == 0 {
		return sql, false
	}
	var order []string
	direction := pick(rng, []string{"", " DESC"})
	for _, c := range pick(rng, [][]string{{"room", "day", "id"}, {"id", "room", "day"}, {"n", "room", "day", "id"}, {"note", "n", "room", "day", "id"}, {"n", "note", "room", "day", "id"}, {"day", "r.id", "r.room"}}) {
		if rng.IntN(12) == 0 {
			direction = pick(rng, []string{"", " DESC", " NULLS FIRST", " DESC NULLS FIRST", " ASC NULLS LAST"})
		}
		order = append(order, c+direction)
	}
	sql += " ORDER BY " + strings.Join(order, ", ")
	if rng.IntN(2) == 0 {
		sql += fmt.Sprintf(" LIMIT %d", rng.IntN(6))
	}
	if rng.IntN(3) == 0 {
		sql += fmt.Sprintf(" OFFSET %d", rng.IntN(4))
	}
	return sql, !strings.Contains(items, "AS id")
}

// TestRangeReadsEqualDuckDB runs random queries over random rows both ways, with and without
// indexes.
func TestRangeReadsEqualDuckDB(t *testing.T) {
	suite.Long(t)
	s, rng := openStack(t), seed.Rand(t)
	s.exec(`CREATE TABLE r (room TEXT, day DATE, id INTEGER, n BIGINT, f DOUBLE, d DECIMAL(10,2), note TEXT, seen TIMESTAMPTZ, PRIMARY KEY (room, day, id))`)
	rows := make([]string, 150)
	for i := range rows {
		rows[i] = randomRow(rng)
	}
	s.exec("INSERT INTO r VALUES " + strings.Join(rows, ", ") + " ON CONFLICT DO NOTHING")
	ways := map[string]int{}
	for round, index := range []string{"", "CREATE INDEX by_n ON r (n)", "CREATE INDEX ON r (note, n)", "CREATE INDEX by_time ON r (seen, f)", "CREATE INDEX ON r (d); DROP INDEX by_n"} {
		if index != "" {
			s.exec(index)
		}
		for range 120 {
			sql, exact := randomQuery(rng)
			state, duckdb, way := s.bothWays(sql, exact)
			if state != duckdb {
				t.Errorf("round %d: %s (%s)\n  state:  %s\n  duckdb: %s", round, sql, way, state, duckdb)
			}
			ways[way]++
		}
	}
	t.Logf("%v", ways)
	for _, way := range []string{"key", "range", "index"} {
		if ways[way] < 5 {
			t.Errorf("only %d answers by %s", ways[way], way)
		}
	}
}

// bothWays runs a query from the state, if that is possible, and with DuckDB. Rows are sorted
// unless their order is exact.
func (s *stack) bothWays(sql string, exact bool, params ...datum.Value) (state, duckdb, way string) {
	s.Helper()
	show := func(c collect, err error) string {
		if err != nil {
			return err.Error()
		}
		rows := make([]string, 0, len(c.results[0].rows))
		for _, r := range c.results[0].rows {
			rows = append(rows, strings.Join(r, "|"))
		}
		if !exact {
			slices.Sort(rows)
		}
		return fmt.Sprintf("%v %q %d", c.results[0].columns, rows, c.results[0].summary.RowCount)
	}
	var c, d collect
	st, p := s.planned(sql, params...)
	err := s.reads.FromDuckDB(as("root"), st, p, nil, &d)
	duckdb = show(d, err)
	way, err = s.reads.FromState(as("root"), st, p, nil, &c)
	if s.must(err); way == "" {
		return duckdb, duckdb, "duckdb"
	}
	return show(c, nil), duckdb, way
}

// TestWideReadsAreDuckDBs: of a range that holds more than the state may be asked for nothing is
// answered before that is known.
func TestWideReadsAreDuckDBs(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE wide (id INTEGER PRIMARY KEY, n INTEGER)")
	s.exec(fmt.Sprintf("INSERT INTO wide SELECT i, i %% 7 FROM range(%d) AS t(i)", 10_500))
	for sql, want := range map[string]string{
		"SELECT * FROM wide WHERE id >= 0":                             "duckdb",
		"SELECT count(*) FROM wide WHERE id >= 0":                      "duckdb",
		"SELECT * FROM wide WHERE id >= 0 ORDER BY id LIMIT 3":         "range",
		"SELECT * FROM wide ORDER BY id DESC LIMIT 3 OFFSET 2":         "range",
		"SELECT * FROM wide WHERE n = 3 ORDER BY id LIMIT 3":           "range",
		"SELECT * FROM wide WHERE n = 9 ORDER BY id LIMIT 3":           "duckdb",
		"SELECT * FROM wide WHERE id > 10400 AND id < 10410":           "range",
		"SELECT * FROM wide ORDER BY n LIMIT 3":                        "duckdb",
		"SELECT * FROM wide WHERE n = 1":                               "duckdb",
		"SELECT ID, N AS Nn FROM wide WHERE id = 5":                    "key",
		`SELECT ID, N AS "Nn" FROM Wide WHERE Id = 5`:                  "key",
		"SELECT * FROM wide WHERE id IN (1, 5, 20000)":                 "key",
		"SELECT * FROM wide WHERE id BETWEEN 5 AND 6 ORDER BY n, id":   "range",
		"SELECT id FROM wide WHERE id < 100 AND CAST(n AS TEXT) = '1'": "range",
	} {
		state, duckdb, way := s.bothWays(sql, strings.Contains(sql, "ORDER BY id") || strings.Contains(sql, "n, id"))
		if way != want || state != duckdb {
			t.Errorf("%s: by %s, want %s\n  state:  %.300s\n  duckdb: %.300s", sql, way, want, state, duckdb)
		}
	}
}

// TestIndexStatements uses an index under restarts, for the rows of users, and not before it is
// built.
func TestIndexStatements(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY, tag TEXT) WITH (type = 'user')")
	for _, user := range []string{"ann", "bob"} {
		var c collect
		s.must(s.Run(as(user), Request{SQL: "INSERT INTO notes SELECT i, 'tag' || i % 10 FROM range(50) AS t(i)"}, &c))
	}
	s.exec("CREATE INDEX by_tag ON notes (tag)")
	var c collect
	s.must(s.Run(as("ann"), Request{SQL: "SELECT id FROM notes WHERE tag = 'tag3' ORDER BY id DESC LIMIT 2"}, &c))
	if got := c.results[0].lines(); got != "43\n33\n" {
		t.Errorf("ann sees %q", got)
	}
	if table, _ := s.state.Catalog().Table("default", "notes"); len(table.Indexes) != 1 || !table.Indexes[0].Ready || table.Kind != catalog.User {
		t.Errorf("indexes %+v", table.Indexes)
	}
}

// TestIndexBuildGoesOn: an index whose build was cut off, by the end of the server say, is
// completed by the next one from where it was. Rows change meanwhile.
func TestIndexBuildGoesOn(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE long (id INTEGER PRIMARY KEY, n INTEGER)")
	s.exec("INSERT INTO long SELECT i, i % 100 FROM range(9000) AS t(i)")
	s.must(s.Close())
	c := s.state.Catalog()
	table, err := c.Table("default", "long")
	s.must(err)
	write := func(ms ...mutation.Mutation) {
		_, err := s.writer.Write(t.Context(), &mutation.Batch{Mutations: ms})
		s.must(err)
	}
	ms, err := ddl.Edit(c).CreateIndex(table, "by_n", []string{"n"}, 1).Result()
	s.must(err)
	write(ms...)
	half, err := row.EncodeKey(nil, []datum.Value{integerParam(4000)})
	s.must(err)
	write(indexing.Range{Index: 1, Partition: log.Partition{Table: table.ID, ID: 1}, To: half, Rows: 1000}.Mutation())
	s.openEngine()
	s.exec("UPDATE long SET n = 200 WHERE id IN (1, 2, 3, 4500, 8999)")
	s.exec("DELETE FROM long WHERE id = 5")
	s.awaitIndex("by_n")
	for _, sql := range []string{"SELECT * FROM long WHERE n = 7 ORDER BY id", "SELECT * FROM long WHERE n >= 99 ORDER BY n DESC, id", "SELECT id FROM long WHERE n = 5 ORDER BY id"} {
		state, duckdb, way := s.bothWays(sql, true)
		if way != "index" || state != duckdb {
			t.Errorf("%s (%s)\n  state:  %.300s\n  duckdb: %.300s", sql, way, state, duckdb)
		}
	}
}

// awaitIndex returns when an index can be used.
func (s *stack) awaitIndex(name string) {
	changed := make(chan struct{}, 1)
	s.state.OnCatalogChange(func(*catalog.Catalog) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for {
		if _, ix := s.state.Catalog().Index("default", name); ix.Ready {
			return
		}
		<-changed
	}
}
