package query

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// TestIsolation runs random statements of ann's in two servers that differ only in what bob has
// there: his rows, those that he has changed or deleted, how many there are, with which keys. Both
// must answer the same: results, counts, errors, hints and plans. Neither may tell ann a value of
// bob's, nor bob one of ann's, which all carry a mark.
//
// Rows of bob's are such that expressions fail on them which do not fail on ann's: casts and sums.
// The order in which DuckDB evaluates conditions over many rows is the matter of a test of its own,
// duck.TestConditionsStayOutside.
//
// What may differ is not asked for, or masked:
//   - _offset, _partition and positions count the writes of everybody.
//   - The order of rows without ORDER BY, and times, are of no meaning.
//   - A key that bob has in a shared table is taken, as in PostgreSQL: ann inserts none of his.
//   - Who may flush a table sees how many rows its jobs have written: ann may not.
func TestIsolation(t *testing.T) {
	suite.Long(t)
	setRapid(t, 60)
	p := newIsolated(t)
	for _, text := range isolationSeeds() {
		p.compare(t, text)
	}
	for _, text := range p.catalogReads() {
		p.compare(t, text)
	}
	p.readKeys(t)
	n := 0
	rapid.Check(t, func(rt *rapid.T) {
		if n++; n%20 == 0 {
			p.flush()
		}
		text := isolationStatement(rt)
		rt.Log(text)
		p.compare(rt, text)
	})
}

// isolated is two servers. ann has the same in both, bob something else in each.
type isolated struct {
	worlds [2]*tempered
	past   [2]string // a position at which bob had rows that are gone
}

// Values of bob's are texts with a word and numbers of a range. Those of ann's are texts that are
// numbers of a range.
var (
	bobsMark = regexp.MustCompile(`xyzzy|21474[0-7]\d{4}`)
	annsMark = regexp.MustCompile(`313370\d\d`)
)

func newIsolated(t *testing.T) *isolated {
	t.Helper()
	p := &isolated{}
	for i := range p.worlds {
		s := openStack(t)
		s.shrink()
		w := newTempered(s, temper{name: hot})
		p.worlds[i] = w
		s.grant(rights.Everybody, catalog.DefaultNamespace, identity.Select|identity.Write|identity.Subscribe)
		s.exec(`CREATE TABLE u (k INTEGER PRIMARY KEY, n INTEGER, body TEXT, room INTEGER) WITH (type = 'user', partitions = 1);
			CREATE TABLE d (k INTEGER PRIMARY KEY, n INTEGER, body TEXT, room INTEGER, owner TEXT DEFAULT current_user_id());
			CREATE TABLE members (member TEXT, room INTEGER, PRIMARY KEY (member, room));
			CREATE INDEX d_room ON d (room); CREATE INDEX d_n ON d (n); CREATE INDEX u_mixed ON u (room, n, _user); CREATE INDEX u_n ON u (n);
			CREATE POLICY own ON d USING (lower(owner) = current_user_id());
			CREATE POLICY readers ON d FOR SELECT USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
			CREATE POLICY numbers ON d FOR SELECT USING (CAST(body AS INTEGER) = 7);
			CREATE POLICY own ON members FOR SELECT USING (member = current_user_id());
			CREATE VIEW vu AS SELECT k, n, body, room FROM u WHERE n + 1000000 > 0;
			CREATE VIEW vd AS SELECT k, n, body, room FROM d WHERE n + 1000000 > 0;
			INSERT INTO members VALUES ('ann', 1), ('ann', 2);
			INSERT INTO d VALUES (101, 3, '7', 1, 'root'), (102, 4, '8', 2, 'root')`)
		restore(w)
		bobs := 5 + 40*i
		for j := range bobs {
			s.exec(fmt.Sprintf("INSERT INTO members VALUES ('bob', %d)", bobsNumber(i, j)))
		}
		s.exec(bobsRows(i, 0, bobs))
		w.flushAll()
		s.exec("UPDATE u SET body = body || 'old' WHERE _user = 'bob' AND k % 2 = 0; UPDATE d SET body = body || 'old' WHERE owner = 'bob' AND k % 2 = 0")
		w.flushAll()
		p.past[i] = s.log.Position().String()
		s.exec("DELETE FROM u WHERE _user = 'bob' AND k % 3 = 0; DELETE FROM d WHERE owner = 'bob' AND k % 3 = 0")
		s.exec(bobsRows(i, bobs, bobs+5+i))
		s.exec("CREATE USER ann; CREATE USER bob; CREATE USER xyzzy" + strconv.Itoa(i))
	}
	return p
}

// bobsNumber returns a number of bob's in a world.
func bobsNumber(world, i int) int { return 2147400000 + 1000*world + i }

// bobsRows returns statements that insert rows of bob's. Some of their values are as ann has them.
func bobsRows(world, from, to int) string {
	var u, d []string
	for i := from; i < to; i++ {
		number := bobsNumber(world, i)
		n := []int{0, number, 1 + i%9}[i%3]
		room := []string{strconv.Itoa(number), "3", "NULL"}[i/3%3]
		key := []int{i + 1, number}[i%2]
		u = append(u, fmt.Sprintf("('bob', %d, %d, 'xyzzy%d', %s)", key, n, number, room))
		d = append(d, fmt.Sprintf("(%d, %d, 'xyzzy%d', %s, 'bob')", number, n, number, room))
	}
	return "INSERT INTO u (_user, k, n, body, room) VALUES " + strings.Join(u, ", ") + "; INSERT INTO d VALUES " + strings.Join(d, ", ")
}

// restore gives ann the rows that she has at the beginning of each statement.
func restore(w *tempered) {
	var u, d []string
	for k := 1; k <= randomKeys; k++ {
		row := fmt.Sprintf("%d, %d, '%d', %d", k, 1+k%9, 31337000+k, 1+k%4)
		u, d = append(u, "('ann', "+row+")"), append(d, "("+row+", 'ann')")
	}
	w.exec("DELETE FROM u WHERE _user = 'ann'; DELETE FROM d WHERE owner = 'ann'; INSERT INTO u (_user, k, n, body, room) VALUES " +
		strings.Join(u, ", ") + "; INSERT INTO d VALUES " + strings.Join(d, ", "))
}

func (p *isolated) flush() {
	for _, w := range p.worlds {
		w.flushAll()
	}
}

// compare runs a statement of ann's in both worlds. bob has asked the same before her, so that what
// is kept for all clients was made for him.
func (p *isolated) compare(t rapid.TB, text string) {
	t.Helper()
	var told [2]string
	for i, w := range p.worlds {
		sql := strings.ReplaceAll(text, "@", p.past[i])
		if isRead(text) {
			if out := tell(w, "bob", sql); annsMark.MatchString(out) && !annsMark.MatchString(text) {
				t.Errorf("bob sees of ann\n%s\n%s", sql, out)
			}
		}
		told[i] = tell(w, "ann", sql)
		if strings.Contains(told[i], "internal: ") {
			t.Errorf("%s\n%s", sql, told[i])
		}
		if m := bobsMark.FindString(told[i]); m != "" && !bobsMark.MatchString(text) {
			t.Errorf("ann sees %s of bob's\n%s\n%s", m, sql, told[i])
		}
		if (writeWord.MatchString(text) || strings.HasPrefix(text, "TRUNCATE")) && !strings.HasSuffix(text, "ROLLBACK") {
			restore(w)
		}
	}
	if told[0] != told[1] {
		t.Errorf("what ann sees depends on what bob has:\n%s\n%s\n%s", text, told[0], told[1])
	}
}

var durations = regexp.MustCompile(`\b\d+(\.\d+)?(ns|µs|ms|s)\b`)

// tell prints everything that a user gets for a request.
func tell(w *tempered, user, sql string) string {
	var c collect
	err := w.Run(as(user), Request{SQL: sql}, &c)
	var out strings.Builder
	for _, r := range c.results {
		if !isOrdered(sql) {
			slices.SortFunc(r.rows, func(a, b []string) int { return cmp.Compare(strings.Join(a, "|"), strings.Join(b, "|")) })
		}
		out.WriteString(r.print())
	}
	if err != nil {
		out.WriteString(printError(err))
	}
	return durations.ReplaceAllString(out.String(), "TIME")
}

// readKeys lets ann read rows by their keys as GET .../rows/{key} does: her own, those that she sees,
// bob's in either world, and some that nobody has.
func (p *isolated) readKeys(t *testing.T) {
	t.Helper()
	keys := []int{1, randomKeys, 101, 102, 500}
	for i := range 8 {
		keys = append(keys, bobsNumber(0, i), bobsNumber(1, i))
	}
	for _, k := range keys {
		number := datum.IntOf(datum.Integer, int64(k))
		for _, key := range [][]datum.Value{{number}, {datum.TextOf("bob"), number}} {
			for _, table := range []string{"u", "d"} {
				var told [2]string
				for i, w := range p.worlds {
					row, err := w.Lookup(as("ann"), catalog.DefaultNamespace, table, key, log.Position{})
					if told[i] = fmt.Sprint(row.Values); err != nil {
						told[i] = printError(err)
					}
				}
				if told[0] != told[1] {
					t.Errorf("what ann reads by key %v of %s depends on what bob has:\n%s\n%s", key, table, told[0], told[1])
				}
			}
		}
	}
}

// catalogReads returns reads of all that the server tells about itself.
func (p *isolated) catalogReads() []string {
	all := []string{
		"SHOW TABLES", "SHOW SCHEMAS", "SHOW USERS", "SHOW ROLES", "SHOW GRANTS", "SHOW GRANTS FOR bob",
	}
	for _, name := range []string{"u", "d", "members", "vd"} {
		for _, f := range []string{"DESCRIBE %s", "SHOW INDEXES FROM %s", "SHOW POLICIES FROM %s", "SHOW STATS FOR TABLE %s", "SHOW SCHEMA HISTORY FOR %s"} {
			all = append(all, fmt.Sprintf(f, name))
		}
	}
	for _, row := range p.worlds[0].exec("SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema IN ('system', 'information_schema') ORDER BY ALL").rows {
		all = append(all, "SELECT * FROM "+row[0]+"."+row[1], "SELECT count(*) FROM "+row[0]+"."+row[1])
	}
	return all
}

// TestPlanCacheTellsNoLiterals lets ann guess what bob has sent. Replies say whether a plan was known.
func TestPlanCacheTellsNoLiterals(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE u (k INTEGER PRIMARY KEY, body TEXT) WITH (type = 'user'); GRANT ALL ON u TO public")
	ask := func(user, sql string, literal int) string {
		var c collect
		s.must(s.Run(as(user), Request{SQL: fmt.Sprintf(sql, literal)}, &c))
		return c.results[0].summary.PlanCache
	}
	for _, sql := range []string{
		"SELECT k FROM u WHERE body = '%d'", "EXPLAIN SELECT k FROM u WHERE body = '%d'", "INSERT INTO u VALUES (%d, 'x')", "UPDATE u SET body = '%d' WHERE k = 1", "DELETE FROM u WHERE k = %d",
	} {
		ask("bob", sql, 7)
		if same, other := ask("ann", sql, 7), ask("ann", sql, 8); same != other {
			t.Errorf("%s: the plan of what bob has sent is a %s, of another a %s", sql, same, other)
		}
	}
}
