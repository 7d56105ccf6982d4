package query

import (
	"fmt"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

const alteredTable = `CREATE TABLE u (id INT PRIMARY KEY, a INT, b TEXT, qty INT CONSTRAINT q CHECK (qty > 0 AND length(qty::TEXT) < 3));
	INSERT INTO u VALUES (1, NULL, 'keep', 3); ALTER TABLE u ADD CONSTRAINT later CHECK (qty > 9) NOT VALID`

// definitionAndRows returns everything that an ALTER TABLE of u may change.
func definitionAndRows(s *stack) string {
	var c collect
	s.must(s.Run(as("root"), Request{SQL: "DESCRIBE u; SELECT * FROM u ORDER BY id"}, &c))
	return c.results[0].lines() + c.results[1].lines()
}

func TestFailedAlterTableChangesNothing(t *testing.T) {
	s := openStack(t)
	s.exec(alteredTable)
	before := definitionAndRows(s)
	for actions, want := range map[string]problem.Code{
		"DROP COLUMN b, ALTER a SET NOT NULL":                               problem.NotNull,
		"ALTER a SET DEFAULT 1, ALTER a SET NOT NULL":                       problem.NotNull,
		"ADD COLUMN w INT, ALTER w SET NOT NULL":                            problem.NotNull,
		"DROP CONSTRAINT q, ADD CONSTRAINT q CHECK (qty > 5)":               problem.CheckViolation,
		"ADD CHECK (qty > 1), ADD CHECK (qty > 5), ADD CHECK (true)":        problem.CheckViolation,
		"ADD COLUMN w INT DEFAULT 0 CHECK (w > 0)":                          problem.CheckViolation,
		"ADD COLUMN w INT DEFAULT 2, ADD CHECK (w > qty)":                   problem.CheckViolation,
		"ADD w INT DEFAULT 0 CHECK (w > 0), ALTER w SET DEFAULT 1":          problem.CheckViolation,
		"DROP b, ADD b TEXT DEFAULT 'x' CHECK (b = 'keep')":                 problem.CheckViolation,
		"ALTER qty TYPE BIGINT, ADD CHECK (qty * 2000000000 < 0)":           problem.CheckViolation,
		"DROP COLUMN b, ADD CHECK (qty * 2000000000 > 0)":                   problem.OutOfRange,
		"ADD f TIME(0) DEFAULT '00:00:00.6' CHECK (f < '00:00:01')":         problem.CheckViolation,
		"ADD s VARCHAR(2) DEFAULT 'abc'":                                    problem.OutOfRange,
		"DROP COLUMN b, ALTER id TYPE BIGINT, ALTER qty TYPE NUMERIC(12,2)": problem.CheckViolation,
		"DROP COLUMN b, VALIDATE CONSTRAINT later":                          problem.CheckViolation,
	} {
		if err := s.Run(as("root"), Request{SQL: "ALTER TABLE u " + actions}, drop{}); !problem.Is(err, want) {
			t.Errorf("%s: got %v, want %s", actions, err, want)
		}
		if after := definitionAndRows(s); after != before {
			t.Fatalf("%s has left\n%swant\n%s", actions, after, before)
		}
	}
}

func TestAlterTableChecksRowsAsTheyWillBe(t *testing.T) {
	s := openStack(t)
	s.exec(alteredTable)
	s.exec(`ALTER TABLE u DROP CONSTRAINT later, DROP CONSTRAINT q, ADD CONSTRAINT q CHECK (qty * 2000000000 > 0),
		ALTER qty TYPE BIGINT, DROP b, ADD b TEXT DEFAULT 'x' CHECK (b <> 'keep'), ALTER b SET DEFAULT 'y', ALTER b SET NOT NULL,
		ADD w INT NOT NULL DEFAULT 7, ALTER w DROP DEFAULT`)
	s.exec("INSERT INTO u (id, w) VALUES (2, 8)")
	const want = `id | INTEGER | NO | PRI | NULL | NULL
a | INTEGER | YES | NULL | NULL | NULL
qty | BIGINT | YES | NULL | NULL | q: (("qty" * 2000000000) > 0)
b | TEXT | NO | NULL | 'y' | u_b_check: ("b" <> 'keep')
w | INTEGER | NO | NULL | NULL | NULL
1 | NULL | 3 | x | 7
2 | NULL | NULL | y | 8
`
	if got := definitionAndRows(s); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestAlterTableWithAProofIsRepeatedOnce(t *testing.T) {
	s := openStack(t)
	s.exec(alteredTable)
	r := Request{SQL: "ALTER TABLE u DROP COLUMN b, ADD CHECK (qty > 1)", IdempotencyKey: "k"}
	before := definitionAndRows(s)
	s.must(s.Run(as("root"), r, drop{}))
	first := definitionAndRows(s)
	s.must(s.Run(as("root"), r, drop{}))
	if second := definitionAndRows(s); first == before || second != first {
		t.Errorf("before:\n%sthen:\n%sand after the repetition:\n%s", before, first, second)
	}
}

func TestGuardsOfAnEndedStatementAreRemoved(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE u (id INT PRIMARY KEY)")
	c := s.state.Catalog()
	table, err := c.Table("default", "u")
	s.must(err)
	a := ddl.Alter(table)
	s.must(a.AddCheck(catalog.Constraint{
		Name: "_a0", Expr: expr.Encode(expr.Literal{Value: datum.BoolOf(false)}), Unproven: true,
		Guard: &catalog.Guard{Node: s.log.Node(), Statement: "_a", Name: "q"},
	}))
	guard, err := ddl.Edit(c).ReplaceTable(a.Table(), 0).Result()
	s.must(err)
	_, err = s.writer.Write(as("root"), &mutation.Batch{Caller: "root", Mutations: guard})
	s.must(err)
	s.eventually(func() bool {
		return s.Run(as("root"), Request{SQL: "INSERT INTO u VALUES (1)"}, drop{}) == nil
	})
}

func TestAColumnOfAViewCannotBeReplaced(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE d (id INT PRIMARY KEY, hidden BOOLEAN, n INT); CREATE VIEW v AS SELECT id FROM d WHERE NOT hidden")
	s.exec("ALTER TABLE d DROP n, ADD n TEXT")
	err := s.Run(as("root"), Request{SQL: "ALTER TABLE d DROP hidden, ADD hidden BOOLEAN DEFAULT false"}, drop{})
	if !problem.Is(err, problem.DependentObjects) {
		t.Errorf("got %v", err)
	}
}

func TestExistingRowsGetAFittedDefault(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE d (id INT PRIMARY KEY); INSERT INTO d VALUES (1); ALTER TABLE d ADD f TIME(0) DEFAULT '10:00:00.6';
		ALTER TABLE d ALTER f TYPE TIME(3); INSERT INTO d (id) VALUES (2)`)
	if got := s.exec("SELECT f::TEXT FROM d ORDER BY id").lines(); got != "10:00:01\n10:00:00.6\n" {
		t.Errorf("got %q", got)
	}
}

// Either the row or the constraint is refused, and the other action follows the constraint.
func TestAlterTableRacesWithABreakingRow(t *testing.T) {
	s := openStack(t)
	for i := range 20 {
		s.exec(fmt.Sprintf("CREATE TABLE r%d (id INT PRIMARY KEY, n INT, b TEXT)", i))
		run := func(sql string) error { return s.Run(as("root"), Request{SQL: fmt.Sprintf(sql, i)}, drop{}) }
		var inserted error
		var both sync.WaitGroup
		both.Go(func() { inserted = run("INSERT INTO r%d (id, n) VALUES (1, -1)") })
		altered := run("ALTER TABLE r%d DROP COLUMN b, ADD CHECK (n > 0)")
		both.Wait()
		kept := run("SELECT b FROM r%d")
		if (inserted == nil) == (altered == nil) || (kept == nil) == (altered == nil) {
			t.Errorf("INSERT: %v; ALTER TABLE: %v; SELECT: %v", inserted, altered, kept)
		}
	}
}
