package query

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// followers are the readers of the tables orders and customers in the schema @. Their budgets are small, so that
// builds and backlogs last for many writes.
var followers = []struct{ name, definition string }{
	{"filter", "QUEUE @.filter WITH (budget = 20, ordered_by = 'customer') AS SELECT id, customer, n FROM @.orders WHERE n % 2 = 0"},
	{"joined", `QUEUE @.joined WITH (budget = 20) AS SELECT o.id, o.n, c.level FROM @.orders o JOIN @.customers c ON c.id = o.customer
		WHERE o.n % 3 > 0 AND c.level > 0`},
	{"lonely", "QUEUE @.lonely WITH (budget = 20) AS SELECT id FROM @.customers c WHERE NOT EXISTS (SELECT 1 FROM @.orders WHERE customer = c.id AND n % 4 = 0)"},
	{"busy", "QUEUE @.busy WITH (budget = 20) AS SELECT customer, max(n) AS n FROM @.orders GROUP BY customer HAVING count(*) % 2 = 0"},
	{"totals", "MATERIALIZED VIEW @.totals WITH (budget = 20) AS SELECT customer, sum(n) AS total, max(id) AS id FROM @.orders GROUP BY customer"},
	{"copied", "MATERIALIZED VIEW @.copied WITH (budget = 20) AS SELECT id, n FROM @.orders"},
	{"top", "MATERIALIZED VIEW @.top WITH (budget = 20) AS SELECT max(id) AS id, count(*) AS n FROM @.copied"},
}

// followTwins has the same readers in two schemas. Only the tables in the schema altered are changed.
type followTwins struct {
	*stack
	random *rand.Rand
	lastID int
	offset int64 // is added to new values of n
}

func openFollowTwins(t *testing.T, s *stack) *followTwins {
	f := &followTwins{stack: s, random: rand.New(rand.NewPCG(seed.Of(t), 0)), lastID: 120}
	for schema, number := range map[string]string{"altered": "INT", "model": "BIGINT"} {
		group := ""
		if s.log.Groups() > 1 {
			group = " WITH (group = 2)"
		}
		s.exec("CREATE SCHEMA " + schema + group)
		s.exec(strings.NewReplacer("@", schema, "NUMBER", number).Replace(`CREATE TABLE @.customers (id INT PRIMARY KEY, level INT);
			CREATE TABLE @.orders (id NUMBER, customer NUMBER, n NUMBER); ALTER TABLE @.orders ADD PRIMARY KEY (id);
			CREATE INDEX by_customer ON @.orders (customer)`))
	}
	f.both("INSERT INTO @.customers SELECT i, i % 3 FROM range(20) r(i); INSERT INTO @.orders SELECT i, i % 20, i FROM range(120) r(i)")
	for _, reader := range followers {
		f.both("CREATE " + reader.definition)
	}
	return f
}

func (f *followTwins) both(sql string) {
	f.Helper()
	f.exec(strings.ReplaceAll(sql, "@", "model"))
	f.exec(strings.ReplaceAll(sql, "@", "altered"))
}

// write returns a random write.
func (f *followTwins) write() string {
	id, customer, n := f.random.IntN(f.lastID), f.random.IntN(20), f.offset+f.random.Int64N(100)
	switch f.random.IntN(6) {
	case 0:
		return fmt.Sprintf("DELETE FROM @.orders WHERE id = %d", id)
	case 1:
		return fmt.Sprintf("UPDATE @.orders SET n = %d, customer = %d WHERE id = %d", n, customer, id)
	case 2:
		return fmt.Sprintf("UPDATE @.orders SET n = n + 1 WHERE customer = %d", customer)
	case 3:
		return fmt.Sprintf("UPDATE @.customers SET level = %d WHERE id = %d", n%3, customer)
	}
	f.lastID++
	return fmt.Sprintf("INSERT INTO @.orders VALUES (%d, %d, %d)", f.lastID, customer, n)
}

// alter runs a statement in the schema altered, and keeps writing until its builds have ended. Once the
// statement has committed, the values no longer fit an INT if widens is set.
func (f *followTwins) alter(sql string, widens bool) {
	f.Helper()
	f.both("UPDATE @.orders SET n = n + 1") // it leaves a backlog
	orders := func() [2]uint64 {
		t := f.state.Catalog().TableNamed("altered", "orders")
		if t == nil { // its group has committed the migration before the catalog
			return [2]uint64{}
		}
		return [2]uint64{uint64(t.ID), uint64(t.Schema().Version)}
	}
	before, done := orders(), make(chan error, 1)
	go func() {
		_, err := f.run(strings.ReplaceAll(sql, "@", "altered"))
		done <- err
	}()
	f.eventually(func() bool { return orders() != before || len(done) > 0 })
	if widens {
		f.offset = 1 << 40
	}
	for i := 0; i < 25 || len(done) == 0 && i < 200; i++ {
		f.both(f.write())
	}
	if err := <-done; err != nil {
		f.Fatalf("%s: %v", sql, err)
	}
}

func (f *followTwins) compare() {
	f.Helper()
	for _, reader := range followers {
		columns := "*"
		if strings.HasPrefix(reader.definition, "QUEUE") {
			columns = "* EXCLUDE (_job, _due, _attempts)"
		}
		query := "SELECT " + columns + " FROM %s." + reader.name + " ORDER BY ALL"
		f.expectRows(fmt.Sprintf(query, "altered"), f.exec(fmt.Sprintf(query, "model")).lines())
	}
}

// finishJobs takes and deletes the jobs of the ordered queue, of which none may be left behind.
func (f *followTwins) finishJobs() {
	f.Helper()
	for jobs := f.exec("TAKE 1000 FROM altered.filter").rows; len(jobs) > 0; jobs = f.exec("TAKE 1000 FROM altered.filter").rows {
		f.exec("DELETE FROM altered.filter WHERE _attempts > 0")
	}
	f.expectRows("SELECT count(*) FROM altered.filter", "0\n")
}

func eachFollowMode(t *testing.T, test func(f *followTwins), modes ...string) {
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			groups := 1
			if mode == "groups" {
				groups = 3
			}
			f := openFollowTwins(t, openGroups(t, groups))
			if mode == "large" {
				f.spillAt(50)
			}
			test(f)
			f.compare()
			f.finishJobs()
			f.verifyAll()
		})
	}
}

func TestReadersFollowANewKey(t *testing.T) {
	t.Parallel()
	eachFollowMode(t, func(f *followTwins) {
		f.alter("ALTER TABLE @.orders DROP CONSTRAINT orders_pkey", false)
		f.compare()
		f.alter("ALTER TABLE @.orders ADD PRIMARY KEY (id); ALTER TABLE @.orders DROP COLUMN IF EXISTS _key", false)
	}, "small", "large", "groups")
}

func TestReadersFollowANewKeyInATransaction(t *testing.T) {
	t.Parallel()
	eachFollowMode(t, func(f *followTwins) {
		// These give the same jobs in one transaction as in two.
		const before, after = "INSERT INTO @.orders VALUES (1000, 1, 2), (1001, 1, 4);", "INSERT INTO @.orders VALUES (1002, 2, 2), (1003, 2, 4);"
		f.exec(strings.ReplaceAll("UPDATE @.customers SET level = level;"+"BEGIN;"+before+after+"COMMIT", "@", "model"))
		f.exec(strings.ReplaceAll("BEGIN;"+before+"ALTER TABLE @.orders DROP CONSTRAINT orders_pkey; ALTER TABLE @.orders ADD PRIMARY KEY (id, customer);"+
			after+"COMMIT", "@", "altered"))
	}, "small", "large")
}

func TestWritesBetweenTwoKeysKeepTheHiddenKey(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT, v INT); ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (1, 1);
		CREATE QUEUE q AS SELECT a.id, b.v FROM t a JOIN t b ON a.v = b.id`)
	s.exec("BEGIN; ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (2, 1); ALTER TABLE t ADD PRIMARY KEY (id, v); COMMIT")
	s.expectRows("SELECT id, v FROM q ORDER BY id", "1 | 1\n2 | 1\n")
	if !s.hasHiddenKey("t") {
		t.Error("the second copy would have lost a job")
	}
}

// A program of release 0.3 could drop an added primary key under any reader, because it was only a constraint.
func TestAddedKeyIsDroppedUnderAnyReader(t *testing.T) {
	t.Parallel()
	s := openStack(t).withSystemClock()
	s.exec(`CREATE TABLE t (id INT, due TIMESTAMPTZ); ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (1, '2001-01-01'), (2, '2999-01-01');
		CREATE TABLE notes (id INT PRIMARY KEY) WITH (type = 'user'); INSERT INTO notes VALUES (1);
		CREATE TABLE clicks (id INT) WITH (type = 'stream'); INSERT INTO clicks VALUES (1);
		CREATE QUEUE due AS SELECT id FROM t WHERE due <= now();
		CREATE QUEUE clicked AS SELECT t.id FROM clicks JOIN t USING (id);
		CREATE MATERIALIZED VIEW personal AS SELECT t.id, notes._user FROM notes JOIN t USING (id);
		CREATE MATERIALIZED VIEW latest AS SELECT id, max(due) AS due FROM t GROUP BY id;
		CREATE QUEUE fresh AS SELECT id FROM latest;
		ALTER TABLE t DROP CONSTRAINT t_pkey;
		INSERT INTO t VALUES (1, '2002-01-01'), (3, NULL); INSERT INTO clicks VALUES (2)`)
	s.expectRows("SELECT id FROM due", "1\n1\n")
	s.expectRows("SELECT id FROM clicked ORDER BY id", "1\n1\n2\n")
	s.expectRows("SELECT id FROM personal", "1\n1\n")
	s.expectRows("SELECT id FROM fresh ORDER BY id", "1\n2\n3\n")
	s.verifyAll()
}
