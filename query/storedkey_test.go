package query

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

func (s *stack) hasHiddenKey(name string) bool {
	return s.state.Catalog().TableNamed("default", name).HasHiddenKey()
}

// tableWithDependents has a placeholder for the primary key of t.
const tableWithDependents = `CREATE USER ann; CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (0), (1), (2);
	CREATE TABLE t (id SERIAL %s, code INT UNIQUE, up INT REFERENCES t (code) ON DELETE SET NULL,
		p INT REFERENCES parent ON UPDATE CASCADE, twice INT GENERATED ALWAYS AS (code * 2) STORED) WITH (partitions = 3, history = '9 days');
	INSERT INTO t (code, up, p) SELECT i, (i + 1) %% 40, i %% 3 FROM range(40) r(i) ORDER BY i;
	ALTER TABLE t ADD note TEXT DEFAULT 'old', ALTER note SET DEFAULT 'new', ADD CONSTRAINT high CHECK (code > 5) NOT VALID;
	CREATE INDEX by_p ON t (p); COMMENT ON TABLE t IS 'table'; COMMENT ON COLUMN t.code IS 'column'; COMMENT ON INDEX by_p IS 'index';
	CREATE TABLE child (code INT PRIMARY KEY REFERENCES t (code) ON DELETE CASCADE); INSERT INTO child SELECT code FROM t;
	CREATE VIEW plain AS SELECT id, p FROM t; CREATE MATERIALIZED VIEW sums AS SELECT p, sum(id) AS total FROM plain GROUP BY p;
	CREATE MATERIALIZED VIEW upper AS SELECT p, total + 1 AS more FROM sums; CREATE INDEX by_total ON sums (total);
	CREATE POLICY even ON t USING (code %% 2 = 0); CREATE POLICY one ON sums USING (p = 1);
	CREATE POLICY follows ON child USING (code IN (SELECT code FROM t));
	GRANT SELECT (id) ON t TO ann; GRANT SELECT ON plain, sums TO ann`

// The oracle is a table that was created with its key.
func TestAddedKeyEqualsDeclaredKey(t *testing.T) {
	const add, hidden = "ALTER TABLE t ADD PRIMARY KEY (id)", "UPDATE t SET p = p WHERE code = 9; "
	for name, c := range map[string]struct {
		groups int
		sql    string
	}{
		"alone":       {1, add},
		"transaction": {1, hidden + add + "; BEGIN; ALTER TABLE t DROP COLUMN _key; COMMIT"},
		"groups":      {3, add + "; ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			added, declared := openGroups(t, c.groups), openStack(t)
			added.exec(fmt.Sprintf(tableWithDependents, "") + ";" + c.sql)
			declared.exec(fmt.Sprintf(tableWithDependents, "PRIMARY KEY"))
			compareWithDeclared(added, declared)
		})
	}
}

func compareWithDeclared(added, declared *stack) {
	random := rand.New(rand.NewPCG(1, 2))
	writes := []string{
		"DELETE FROM t WHERE id = %d", "INSERT INTO t (code) VALUES (%d)", "UPDATE t SET id = id + 100 WHERE id = %d",
		"UPDATE parent SET id = %d WHERE id = 1", "INSERT INTO child VALUES (%d)", "UPDATE t SET up = %d WHERE code = 20",
	}
	script := []string{"COMMENT ON CONSTRAINT t_pkey ON t IS 'key'", "SHOW CREATE TABLE t", "SHOW CREATE TABLE child", "SHOW CREATE MATERIALIZED VIEW sums"}
	for range 40 {
		script = append(script, fmt.Sprintf(writes[random.IntN(len(writes))], random.IntN(60)))
	}
	for _, from := range []string{"t", "t WHERE p = 2", "child", "plain", "sums", "upper", `(SELECT role, "view", privileges FROM system.grants)`} {
		script = append(script, "SELECT * FROM "+from+" ORDER BY ALL")
	}
	for _, user := range []string{"root", "ann"} {
		a, d := added.dialog(user), declared.dialog(user)
		for _, sql := range script {
			if got, want := a(sql), d(sql); got != want || want == string(problem.SyntaxError) {
				added.Errorf("%s: %s gives\n%s\nwant\n%s", user, sql, got, want)
			}
		}
	}
}

func TestAddedKeyLosesNothing(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	for i, c := range []struct {
		before, key, warning string
		converts             bool
	}{
		{"DELETE FROM @ WHERE id = 2", "(id)", "history", true},
		{"ALTER TABLE @ DROP name", "(id)", "dropped", true},
		{"CREATE VIEW @v AS SELECT _key AS k FROM @", "(id)", "uses _key", false},
		{"CREATE POLICY p ON @ USING (_key IS NOT NULL)", "(id)", "uses _key", false},
		{"SELECT 1", "(id) DEFERRABLE", "deferrable", false},
		{"SELECT 1", "(id) INCLUDE (_key)", "", false},
		{"SELECT 1", "(twice)", "generated", false},
		{"INSERT INTO @ VALUES (3, repeat('x', 70000))", "(name)", "too long", false},
	} {
		name := fmt.Sprint("t", i)
		named := strings.NewReplacer("@", name).Replace
		s.exec(named("CREATE TABLE @ (id INT, name TEXT, twice INT GENERATED ALWAYS AS (id * 2) STORED); INSERT INTO @ VALUES (1, 'a'), (2, 'b');" + c.before))
		rows := named("SELECT _key, _offset FROM @ ORDER BY id")
		before, warned := s.exec(rows).lines(), strings.Join(s.exec(named("ALTER TABLE @ ADD PRIMARY KEY "+c.key)).summary.Warnings, "")
		if !strings.Contains(warned, c.warning) || c.warning == "" && warned != "" || s.exec(rows).lines() != before {
			t.Errorf("%v: the rows have changed, or the warning is %q", c, warned)
		}
		if _, err := s.run(named("ALTER TABLE @ DROP COLUMN _key")); s.hasHiddenKey(name) == c.converts || problem.Is(err, problem.Unsupported) == c.converts {
			t.Errorf("%v: the conversion gives %v", c, err)
		}
	}
	s.eventually(func() bool { return len(s.state.Catalog().Unfinished()) == 0 })
}

func TestAddedKeyOfAnOldTableOrCluster(t *testing.T) {
	t.Parallel()
	s := openAt(t, 1, nil, feature.Pipelines)
	s.exec("CREATE TABLE t (id INT)")
	old := s.state.Catalog().TableNamed("default", "t").Copy()
	old.Name = "aged"
	_, create, err := ddl.Edit(s.state.Catalog()).CreateTable(old, 1)
	s.cutOff(create, err)
	s.exec("ALTER TABLE t ADD PRIMARY KEY (id); CREATE TABLE child (id INT REFERENCES t); INSERT INTO t VALUES (1); INSERT INTO child VALUES (1)")
	s.must(s.features.Activate(feature.Recovery))
	if _, err := s.run("ALTER TABLE t DROP COLUMN _key"); !problem.Is(err, problem.Unsupported) {
		t.Fatalf("a copy that older nodes cannot apply gives %v", err)
	}
	s.must(s.features.Activate(feature.Routines))
	s.exec("INSERT INTO aged VALUES (1); ALTER TABLE aged ADD PRIMARY KEY (id)")
	if !s.hasHiddenKey("t") || !s.hasHiddenKey("aged") {
		t.Fatal("a table was converted")
	}
	for range 2 {
		s.must(s.Run(as("root"), Request{SQL: "ALTER TABLE t DROP COLUMN _key", IdempotencyKey: "k"}, drop{}))
	}
	if _, err := s.run("DELETE FROM t"); s.hasHiddenKey("t") || !problem.Is(err, problem.ForeignKey) {
		t.Errorf("t was not converted, or has lost its foreign key: %v", err)
	}
}

// The oracle is a table whose primary key is only a constraint.
func TestUpsertAndMergeSetAnAddedKey(t *testing.T) {
	t.Parallel()
	const setup = `CREATE TABLE t (id INT, code INT UNIQUE, twice INT GENERATED ALWAYS AS (id * 2) STORED);
		INSERT INTO t SELECT i, i FROM range(1, 7) r(i); ALTER TABLE t ADD PRIMARY KEY (id) %s;
		CREATE TABLE child (n INT PRIMARY KEY, id INT REFERENCES t ON UPDATE CASCADE ON DELETE CASCADE); INSERT INTO child SELECT id, id FROM t`
	for _, mode := range []string{"alone", "transaction", "large"} {
		stored, hidden := openStack(t), openStack(t)
		stored.exec(fmt.Sprintf(setup, ""))
		hidden.exec(fmt.Sprintf(setup, "INCLUDE (_key)"))
		if mode == "large" {
			stored.spillAt(2)
		}
		a, b := stored.dialog("root"), hidden.dialog("root")
		if mode == "transaction" {
			a("BEGIN")
		}
		for _, sql := range []string{
			"INSERT INTO t VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET id = 9 RETURNING id, code",
			"INSERT INTO t VALUES (9, 0), (2, 0), (3, 0), (7, 7) ON CONFLICT (id) DO UPDATE SET id = t.id + 10 WHERE t.code < 3",
			"INSERT INTO t VALUES (21, 1), (3, 3), (24, 4), (8, 8) ON CONFLICT (code) DO UPDATE SET id = excluded.id",
			"MERGE INTO t USING range(30) r(x) ON id = x WHEN MATCHED THEN UPDATE SET id = x",
			`MERGE INTO t USING range(4, 13) r(x) ON id = x WHEN MATCHED AND x = 5 THEN DELETE
				WHEN MATCHED THEN UPDATE SET id = x + 100 WHEN NOT MATCHED THEN INSERT (id, code) VALUES (x, -x)`,
		} {
			const rows = "SELECT t.id, code, twice, n FROM t FULL JOIN child ON child.id = t.id ORDER BY ALL"
			if got, want := a(sql)+a(rows), hidden.exec(sql).lines()+b(rows); got != want {
				t.Errorf("%s: %s gives\n%s\nwant\n%s", mode, sql, got, want)
			}
		}
		if got := a("COMMIT"); mode == "transaction" && got != "" {
			t.Error(got)
		}
	}
}

func TestViewOutlivesTheKeyOfItsSource(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT, v INT); ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (1, 1);
		CREATE MATERIALIZED VIEW m AS SELECT id, v FROM t; CREATE INDEX by_v ON m (v); CREATE MATERIALIZED VIEW upper AS SELECT id FROM m`)
	s.exec("BEGIN; ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t ADD PRIMARY KEY (id, v); COMMIT")
	s.exec("INSERT INTO t VALUES (1, 2)")
	if got := s.exec("SELECT * FROM m WHERE v = 2").lines() + s.exec("SELECT * FROM upper").lines(); got != "1 | 2\n1\n1\n" {
		t.Error(got)
	}
}

func TestAddedKeyOfAUserTable(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE USER ann; CREATE TABLE t (id INT) WITH (type = 'user'); INSERT INTO t VALUES (1); ALTER TABLE t OWNER TO ann")
	ann := s.dialog("ann")
	if got := ann("INSERT INTO t VALUES (1); ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (1)"); got != "duplicate_key" || s.hasHiddenKey("t") {
		t.Errorf("the key is hidden, or a duplicate gives %q", got)
	}
	got := ann("ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (1)") + s.exec("SELECT _user, id FROM t ORDER BY 1").lines()
	if got != "ann | 1\nann | 1\nroot | 1\n" {
		t.Error(got)
	}
}

func TestAddedKeyWithConcurrentWriters(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		s.exec("CREATE TABLE t (id INT) WITH (partitions = 1); INSERT INTO t SELECT -1 - i FROM range(9000) r(i)")
		var clients sync.WaitGroup
		for client := range 3 {
			clients.Go(func() {
				for i := range 30 {
					if _, err := s.run("INSERT INTO t VALUES ($1)", integerParam(client*100+i)); err != nil {
						t.Errorf("%d groups: %v", groups, err)
					}
				}
			})
		}
		s.exec("ALTER TABLE t ADD PRIMARY KEY (id)")
		clients.Wait()
		if got := s.exec("SELECT count(*) FROM t").lines(); got != "9090\n" || s.hasHiddenKey("t") {
			t.Errorf("%d groups: the key is hidden, or the count is %s", groups, got)
		}
	}
}

// groupProposer proposes to one Raft group.
type groupProposer struct {
	*log.Log
	group log.GroupID
}

func (p groupProposer) Propose(ctx context.Context, batch []byte) (log.Receipt, error) {
	return p.ProposeTo(ctx, p.group, batch, log.ProposeOptions{})
}

func TestAddedKeyKeepsAWriteThatPassesTheLock(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		s.exec("CREATE TABLE t (id INT) WITH (partitions = 1); INSERT INTO t VALUES (1)")
		writer, migration, done := s.dialog("root"), s.dialog("root"), make(chan error)
		writer("BEGIN; INSERT INTO t VALUES (5)")
		go func() { done <- s.Run(as("root"), Request{SQL: "ALTER TABLE t ADD PRIMARY KEY (id)"}, drop{}) }()
		s.eventually(func() bool { return len(s.state.Catalog().Unfinished()) > 0 })
		migration("BEGIN; CREATE SCHEMA delays_the_switch")
		writer("ROLLBACK")
		s.eventually(func() bool {
			return slices.ContainsFunc(s.state.Catalog().Unfinished(), func(copied *catalog.Table) bool {
				end, _ := s.state.End(log.Partition{Table: copied.ID})
				return end > 0
			})
		})
		m, err := s.state.Catalog().TableNamed("default", "t").RowMutation(mutation.Insert, []datum.Value{datum.UUIDOf([16]byte{1}), integerParam(2)})
		s.must(err)
		_, err = materializer.NewWriter(groupProposer{s.log, s.log.GroupOf(m.Partition)}).Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{m}})
		s.must(err)
		migration("ROLLBACK")
		s.must(<-done)
		if got := s.exec("SELECT id FROM t ORDER BY id").lines(); got != "1\n2\n" || s.hasHiddenKey("t") {
			t.Errorf("%d groups: the key is hidden, or the rows are\n%s", groups, got)
		}
	}
}

func TestSealLastsAsLongAsItsStatement(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)")
	statement, end := s.definitions.ReserveTemporary()
	a := ddl.Alter(s.state.Catalog().TableNamed("default", "t"))
	s.must(a.AddCheck(catalog.Constraint{
		Name: "seal", Expr: expr.Encode(expr.Literal{Value: datum.BoolOf(true)}), Guard: &catalog.Guard{Node: s.log.Node(), Statement: statement, Seals: true},
	}))
	s.cutOff(ddl.Edit(s.state.Catalog()).ReplaceTable(a.Table(), 0).Result())
	run := s.dialog("root")
	if got := run("DELETE FROM t WHERE id = 1"); got != "overloaded" {
		t.Errorf("a delete gives %q", got)
	}
	end()
	s.eventually(func() bool { return run("DELETE FROM t WHERE id = 1") == "" })
}
