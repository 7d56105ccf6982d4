package query

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// Four times the statements allocate four times the memory, not sixteen times. The test is not
// parallel, because it counts the allocations of the process.
func TestTransactionsCostLinearWork(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE INDEX ON t (v); INSERT INTO t VALUES (-1, -1);
		CREATE TABLE members (name TEXT, room INT, PRIMARY KEY (name, room));
		CREATE TABLE p (id INT PRIMARY KEY, room INT, v INT);
		CREATE POLICY member ON p USING (room IN (SELECT room FROM members WHERE name = current_user_id()))`)
	const insert = "INSERT INTO t VALUES (#, #);"
	const many = "INSERT INTO t SELECT # * 1000 + range, # * 1000 + range FROM range(300);"
	for _, c := range []struct {
		name, round string
		rounds      int
	}{
		{"inserts", insert, 200},
		{"key reads", insert + "SELECT v FROM t WHERE id = #;", 150},
		{"updates of one row", "UPDATE t SET v = v + 1 WHERE id = -1; SELECT id FROM t WHERE v >= -1;", 150},
		{"range reads", insert + "SELECT v FROM t WHERE id >= #; SELECT id FROM t ORDER BY id DESC LIMIT 1;", 100},
		{"index reads", insert + "SELECT id FROM t WHERE v = #;", 150},
		{"updates by condition", insert + "UPDATE t SET v = -v WHERE id >= # RETURNING id;", 150},
		{"searches", many + "UPDATE t SET v = (SELECT max(v) FROM t WHERE id = # * 1000) WHERE id = # * 1000 + 1;", 5},
		{"policies", "INSERT INTO p VALUES (#, 1, 0); UPDATE p SET v = v + 1 WHERE id = #; SELECT v FROM p WHERE id = #;", 100},
	} {
		allocated := func(rounds int) float64 {
			sql := []string{"BEGIN; INSERT INTO members VALUES ('ann', 1);"}
			for i := range rounds {
				sql = append(sql, strings.ReplaceAll(c.round, "#", strconv.Itoa(i)))
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s.must(s.Run(as("ann"), Request{SQL: strings.Join(sql, "") + "ROLLBACK"}, new(collect)))
			runtime.ReadMemStats(&after)
			return float64(after.TotalAlloc - before.TotalAlloc)
		}
		ratio := 1 / allocated(c.rounds) * allocated(4*c.rounds)
		if t.Logf("%s: %.1f", c.name, ratio); ratio > 5.5 {
			t.Errorf("%s: 4 times the statements allocate %.1f times the memory", c.name, ratio)
		}
	}
}

// DuckDB gets only those changes of a transaction that the conditions of a query leave.
func TestQueriesGetTheChangesWithinTheirConditions(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE INDEX ON t (v)")
	table, err := s.state.Catalog().Table(catalog.DefaultNamespace, "t")
	s.must(err)
	pending := access.NewPending(&mutation.Batch{}, s.state, 0)
	for i := range 100 {
		m, err := table.RowMutation(mutation.Insert, []datum.Value{integerParam(i), integerParam(i)})
		s.must(err)
		pending.Add([]mutation.Mutation{m})
	}
	for _, c := range []struct {
		column, op string
		want       int
	}{{"id", "=", 1}, {"id", ">=", 3}, {"v", "=", 1}, {"v", ">=", 3}, {"v", "<>", 100}} {
		where := expr.Binary{Op: c.op, L: expr.Column{Name: c.column}, R: expr.Literal{Value: integerParam(97)}}
		changes, err := pending.Changes(table, []*access.Path{access.To(predicate.Of(table, where, ""), nil)})
		s.must(err)
		if got := len(slices.Collect(changes)); got != c.want {
			t.Errorf("%s: %d changes, want %d", expr.SQL(where), got, c.want)
		}
	}
}

// Random statements give the same results and rows in a transaction as one by one.
func TestTransactionsEqualTheirStatements(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	t.Run("memory", func(t *testing.T) { compareWithStatements(t, openStack(t), 8) })
	t.Run("disk", func(t *testing.T) { compareWithStatements(t, openStack(t).spillAt(3), 3) })
}

func compareWithStatements(t *testing.T, s *stack, rounds int) {
	random := seed.Rand(t)
	for _, name := range []string{"together", "apart"} {
		s.exec("CREATE TABLE " + name + " (id INT PRIMARY KEY, v INT); CREATE INDEX ON " + name + " (v)")
	}
	for range seed.Count(t, rounds) {
		var statements []string
		for range 40 {
			statements = append(statements, randomOwnStatement(random))
		}
		sql := strings.Join(statements, ";\n")
		var printed [2]strings.Builder
		for i, name := range []string{"together", "apart"} {
			text := strings.ReplaceAll(sql, "$t", name)
			if i == 0 {
				text = "BEGIN;" + text + ";COMMIT"
			}
			results, err := s.run(text)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			for n, r := range results[1-i:][:len(statements)] {
				printed[i].WriteString(statements[n] + "\n" + r.print())
			}
			printed[i].WriteString(s.exec("SELECT * FROM " + name + " ORDER BY id").print())
		}
		if printed[0].String() != printed[1].String() {
			t.Fatalf("in a transaction:\n%s\none by one:\n%s", &printed[0], &printed[1])
		}
	}
}

func randomOwnStatement(random *rand.Rand) string {
	forms := []string{
		"INSERT INTO $t VALUES (#, #), (# + 20, NULL) ON CONFLICT DO NOTHING",
		"INSERT INTO $t VALUES (#, #) ON CONFLICT (id) DO UPDATE SET v = excluded.v",
		"INSERT INTO $t VALUES (#, #) ON CONFLICT (id) DO UPDATE SET v = excluded.v WHERE $t.v > #",
		"UPDATE $t SET v = # WHERE id = # RETURNING v",
		"UPDATE $t SET v = (v + 3) % 20 WHERE v > #",
		"UPDATE $t SET v = (SELECT max(v) FROM $t WHERE v < #) WHERE id = #",
		"DELETE FROM $t WHERE id = #",
		"DELETE FROM $t WHERE v = #",
		"SELECT * FROM $t WHERE id IN (#, #) ORDER BY id",
		"SELECT * FROM $t WHERE id > # ORDER BY id LIMIT 3",
		"SELECT * FROM $t WHERE id < # ORDER BY id DESC LIMIT 3 OFFSET 1",
		"SELECT * FROM $t ORDER BY id DESC LIMIT 2",
		"SELECT * FROM $t WHERE v >= # ORDER BY v, id LIMIT 4",
		"SELECT * FROM $t WHERE v IN (#, #, #) ORDER BY v DESC, id DESC LIMIT 4",
		"SELECT * FROM $t ORDER BY v NULLS FIRST, id LIMIT 6",
		"SELECT count(*) FROM $t WHERE v <= #",
		"SELECT sum(a.v), sum(b.id) FROM $t a, $t b WHERE a.id < # AND b.v > #",
	}
	form := forms[random.IntN(len(forms))]
	for strings.Contains(form, "#") {
		form = strings.Replace(form, "#", strconv.Itoa(random.IntN(20)), 1)
	}
	return form
}
