package query

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// keyTwins runs statements on a table t whose added key is stored, and on one whose key is a constraint.
type keyTwins struct {
	*testing.T
	stacks  [2]*stack
	dialogs [2]func(string, ...datum.Value) string
}

func openKeyTwins(t *testing.T, mode string) *keyTwins {
	k := &keyTwins{T: t}
	for i := range k.stacks {
		if mode == "groups" {
			k.stacks[i] = openGroups(t, 3)
		} else {
			k.stacks[i] = openStack(t)
		}
	}
	if mode == "large" {
		k.stacks[0].spillAt(2)
	}
	k.signIn("root")
	return k
}

func (k *keyTwins) signIn(user string) {
	k.dialogs[0], k.dialogs[1] = k.stacks[0].dialog(user), k.stacks[1].dialog(user)
}

// exec runs statements that must succeed. An @ follows the columns of an added key.
func (k *keyTwins) exec(sql string) {
	k.Helper()
	k.stacks[0].exec(strings.ReplaceAll(sql, "@", ""))
	k.stacks[1].exec(strings.ReplaceAll(sql, "@", " INCLUDE (_key)"))
}

// same compares the rows of a query. $1 is the element of params for each twin.
func (k *keyTwins) same(sql string, params ...datum.Value) {
	k.Helper()
	half := len(params) / 2
	if got, want := k.stacks[0].exec(sql, params[:half]...).lines(), k.stacks[1].exec(sql, params[half:]...).lines(); got != want {
		k.Errorf("%s with %v gives\n%swant\n%s", sql, params, got, want)
	}
}

func eachKeyMode(t *testing.T, f func(k *keyTwins, mode string), modes ...string) {
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			f(openKeyTwins(t, mode), mode)
		})
	}
}

func TestKeyChangeKeepsHistoryAndReaders(t *testing.T) {
	t.Parallel()
	eachKeyMode(t, func(k *keyTwins, mode string) {
		replace := `INSERT INTO t VALUES (7, 1), (17, 1), (27, 1); ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (7, 2);
			ALTER TABLE t ADD PRIMARY KEY (id, v)@; INSERT INTO t VALUES (7, 3)`
		if mode != "groups" {
			replace = "BEGIN;" + replace + "; COMMIT"
		}
		var moments [][]datum.Value
		for _, sql := range []string{
			"CREATE TABLE t (id INT, v INT); INSERT INTO t SELECT i, i % 3 FROM range(6) r(i)",
			"ALTER TABLE t ADD PRIMARY KEY (id)@; CREATE VIEW plain AS SELECT id, v FROM t; CREATE QUEUE q AS SELECT * FROM plain WHERE v > 0",
			"CREATE MATERIALIZED VIEW m AS SELECT v, sum(id) AS total FROM t GROUP BY v; UPDATE t SET v = 5 WHERE id < 2",
			"ALTER TABLE t ADD gone INT DEFAULT 4; UPDATE t SET v = 6 WHERE id = 4; DELETE FROM t WHERE id = 2; ALTER TABLE t DROP gone",
			replace,
			"ALTER TABLE t DROP CONSTRAINT t_pkey",
			"ALTER TABLE t ADD note TEXT DEFAULT 'n'; UPDATE t SET v = v + 1 WHERE id < 4; DELETE FROM t WHERE id = 5",
		} {
			k.exec(sql)
			moments = append(moments, []datum.Value{datum.TextOf(k.stacks[0].log.Position().String()), datum.TextOf(k.stacks[1].log.Position().String())})
		}
		if n := len(k.stacks[0].state.Catalog().TableNamed("default", "t").Predecessors); n != 4 {
			k.Errorf("the table was copied %d times", n)
		}
		for _, at := range moments {
			k.same("SELECT * FROM t AS OF POSITION $1 ORDER BY ALL", at...)
		}
		k.same("SELECT _op, id, v, note FROM CHANGES(t) ORDER BY ALL")
		k.same("SELECT _op, id, v FROM CHANGES(t, since => $1) ORDER BY ALL", moments[2]...)
		k.same("SELECT count(DISTINCT _offset * 1000 + _partition) FROM CHANGES(t)")
		k.same("SELECT id, string_agg(_op || v, ' ' ORDER BY _offset) FROM CHANGES(t) WHERE id < 7 GROUP BY id ORDER BY id")
		k.same("SELECT _op, id, v FROM CHANGES(t, until => $1) ORDER BY ALL", moments[0]...)
		k.same("SELECT id, v FROM q ORDER BY ALL")
		k.same("SELECT * FROM m ORDER BY ALL")
		k.same("SELECT * FROM m AS OF POSITION $1 ORDER BY ALL", moments[3]...)
	}, "small", "large", "groups")
}

func TestAddedKeyRenumbersALoad(t *testing.T) {
	t.Parallel()
	eachKeyMode(t, func(k *keyTwins, mode string) {
		add := "INSERT INTO t SELECT i, i + 100 FROM range(30, 40) r(i); ALTER TABLE t ADD PRIMARY KEY (id)@"
		if mode != "groups" {
			add = "BEGIN;" + add + "; COMMIT"
		}
		k.exec("CREATE TABLE t (id INT, v INT); INSERT INTO t SELECT i, i + 100 FROM range(30) r(i)")
		k.exec(add + "; UPDATE t SET v = -v WHERE id % 2 = 0")
		k.same("SELECT t.id, c.id, c.v FROM t JOIN CHANGES(t) c ON c._partition = t._partition AND c._offset = t._offset ORDER BY ALL")
		k.exec(strings.Repeat("UPDATE t SET v = v + 1000 WHERE id = 1;", 20) + "UPDATE t SET v = v * 2")
		k.exec("ALTER TABLE t DROP CONSTRAINT t_pkey; UPDATE t SET v = v * 2")
		k.same("SELECT id, string_agg(v::TEXT, ' ' ORDER BY _offset) FROM CHANGES(t) GROUP BY id ORDER BY id")
		k.exec("ALTER TABLE t DROP id")
		k.same("SELECT _op, v FROM CHANGES(t) ORDER BY ALL")
	}, "small", "large", "groups")
}

func TestKeyChangeEndsTheHistoryOnlyOfAViewThatLosesItsKey(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT, v INT); ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (1, 2);
		CREATE MATERIALIZED VIEW m AS SELECT id, v FROM t; CREATE MATERIALIZED VIEW grouped AS SELECT v, max(id) AS top FROM t GROUP BY v`)
	past := func() string { return fmt.Sprintf("SELECT * FROM m AS OF POSITION '%s' ORDER BY 1", s.log.Position()) }
	before := past()
	s.exec("ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (3, 2)")
	s.expectRows(strings.Replace(before, " m ", " grouped ", 1), "2 | 1\n")
	s.expectRows("SELECT * FROM grouped", "2 | 3\n")
	if _, err := s.run(before); !problem.Is(err, problem.Trimmed) {
		t.Errorf("the lost history gives %v", err)
	}
	if want, got := s.exec("SELECT * FROM m ORDER BY 1").lines(), s.exec(past()).lines(); got != want {
		t.Errorf("the new history has %q, want %q", got, want)
	}
}

func TestKeyChangeKeepsDeferredChecks(t *testing.T) {
	t.Parallel()
	for _, spill := range []int{0, 1} {
		s := openStack(t).spillAt(spill)
		s.exec(`CREATE TABLE p (id INT UNIQUE); CREATE TABLE t (id INT, v INT); INSERT INTO t VALUES (-1, -1);
			ALTER TABLE t ADD CONSTRAINT up FOREIGN KEY (v) REFERENCES p (id) DEFERRABLE NOT VALID`)
		for i, change := range []string{"t ADD PRIMARY KEY (id)", "p ADD PRIMARY KEY (id)", "t DROP CONSTRAINT t_pkey", "p DROP CONSTRAINT p_pkey"} {
			orphans := fmt.Sprintf("BEGIN; SET CONSTRAINTS up DEFERRED; INSERT INTO t VALUES (%d, %[1]d), (1%[1]d, %[1]d); ALTER TABLE %s;", i, change)
			if _, err := s.run(orphans + "COMMIT"); !problem.Is(err, problem.ForeignKey) {
				t.Errorf("%s: an orphan gives %v", change, err)
			}
			s.exec(orphans + fmt.Sprintf("INSERT INTO t VALUES (2%d, %[1]d); INSERT INTO p VALUES (%[1]d); COMMIT", i))
			if s.hasHiddenKey(change[:1]) != strings.Contains(change, "DROP") {
				t.Errorf("%s has not changed the stored key", change)
			}
		}
	}
}

func TestAddedKeyIsSetUnderPolicies(t *testing.T) {
	t.Parallel()
	eachKeyMode(t, func(k *keyTwins, _ string) {
		k.exec(`CREATE USER ann; CREATE TABLE t (id INT, v INT); INSERT INTO t SELECT i, i FROM range(9) r(i); ALTER TABLE t ADD PRIMARY KEY (id)@;
			GRANT ALL ON t TO ann; CREATE POLICY s ON t FOR SELECT USING (v <> 0); CREATE POLICY i ON t FOR INSERT WITH CHECK (v > 50);
			CREATE POLICY u ON t FOR UPDATE USING (v < 7) WITH CHECK (id < 500 AND v < 7); CREATE POLICY d ON t FOR DELETE USING (v = 8)`)
		k.signIn("ann")
		const upsert, merge = "INSERT INTO t VALUES %s ON CONFLICT (id) DO UPDATE SET id = excluded.v", `MERGE INTO t USING (VALUES %s) r(x, y) ON id = x
			WHEN MATCHED AND y = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET id = y WHEN NOT MATCHED THEN INSERT VALUES (x, y)`
		for _, c := range [][3]string{
			{upsert, "(1, 61), (2, 62), (20, 60)"},
			{upsert, "(0, 63)", "forbidden"},
			{upsert, "(7, 63)", "forbidden"},
			{upsert, "(3, 30)", "forbidden"},
			{upsert, "(3, 600)", "forbidden"},
			{upsert, "(3, 63), (4, 64), (21, 1)", "forbidden"},
			{merge, "(3, 33), (4, 4), (8, 0), (22, 60)"},
			{merge, "(5, 35), (6, 0)", "forbidden"},
			{merge, "(5, 35), (6, 36), (23, 1)", "forbidden"},
			{merge, "(5, 600)", "forbidden"},
		} {
			for i, run := range k.dialogs {
				if got := run(fmt.Sprintf(c[0], c[1])); got != c[2] {
					k.Errorf("twin %d: %v gives %q", i, c, got)
				}
			}
		}
		k.same("SELECT * FROM t ORDER BY id")
	}, "small", "large")
}

func TestKeyChangeKeepsTheHiddenColumn(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT, v INT); INSERT INTO t VALUES (2, 1), (1, 2); CREATE UNIQUE INDEX ix ON t (id)")
	const keys = "SELECT _key FROM t ORDER BY v"
	want := s.exec(keys).lines()
	for _, sql := range []string{
		"ALTER TABLE t ADD PRIMARY KEY USING INDEX ix",
		"INSERT INTO t VALUES (0, 3); DELETE FROM t WHERE _key = (SELECT max(_key) FROM t)",
		"INSERT OR REPLACE INTO t VALUES (1, 4); UPDATE t SET id = id + 5",
		"ALTER TABLE t ALTER id TYPE TEXT USING id::TEXT",
		"ALTER TABLE t DROP CONSTRAINT ix, ADD PRIMARY KEY (v)",
	} {
		s.exec(sql)
		if got := s.exec(keys).lines(); got != want || s.hasHiddenKey("t") && strings.Contains(sql, "INDEX") {
			t.Errorf("%s: the key is hidden, or _key is\n%swant\n%s", sql, got, want)
		}
	}
	s.exec("ALTER TABLE t DROP COLUMN _key")
	if _, err := s.run(keys); !problem.Is(err, problem.UnknownColumn) {
		t.Errorf("the dropped column gives %v", err)
	}
}

func TestVersionsAscendAcrossKeyChanges(t *testing.T) {
	t.Parallel()
	eachKeyMode(t, func(k *keyTwins, _ string) {
		s := k.stacks[0]
		s.exec("CREATE TABLE t (id INT, v INT); INSERT INTO t SELECT i, i FROM range(9) r(i)")
		for _, change := range []string{"ADD PRIMARY KEY (id)", "DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id)", "DROP CONSTRAINT t_pkey"} {
			last := strings.TrimSpace(s.exec("SELECT max(_offset) FROM t").lines())
			s.exec("ALTER TABLE t " + change)
			s.wantResult("SELECT count(*) FROM t WHERE _offset > "+last, "9\n")
			s.exec("UPDATE t SET v = v + 1")
			s.wantResult("SELECT count(*) FROM t JOIN CHANGES(t) c ON c._partition = t._partition AND c._offset = t._offset AND c.v = t.v", "9\n")
		}
	}, "small", "large", "groups")
}
