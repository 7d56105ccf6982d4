package subscribe

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/query"
)

// newStreamRig returns a rig with a stream of readings. They alternate between the projects 0, 1 and 2.
func newStreamRig(t *testing.T, rows int) *sqlRig {
	r := newSQLRigWith(t, Options{}, query.Options{SmallTable: 10})
	r.sql(`CREATE TABLE readings (project INT, n BIGINT, person INT, note TEXT, PRIMARY KEY (project)) WITH (type = 'stream', partitions = 3);
		INSERT INTO readings SELECT i %% 3, i, i %% 4, 'old' FROM range(%d) r(i) ORDER BY i`, rows)
	return r
}

func TestRowOfAStreamCostsItself(t *testing.T) {
	const joined = "SELECT r.n, p.name FROM readings r JOIN people p ON p.id = r.person WHERE r.project = 1"
	for name, sql := range map[string]string{
		"no limit":      "SELECT n, note FROM readings WHERE project = 1 ORDER BY n",
		"newest":        "SELECT n, note FROM readings WHERE project = 1 ORDER BY n DESC LIMIT 20",
		"by offset":     "SELECT n, _offset FROM readings WHERE project = 1 ORDER BY _offset DESC LIMIT 20",
		"by time":       "SELECT n, _timestamp FROM readings WHERE project = 1 ORDER BY _timestamp DESC, n DESC LIMIT 20",
		"by expression": "SELECT n FROM readings WHERE project IN (1, 7) ORDER BY -n LIMIT 20 OFFSET 1",
		"rare rows":     "SELECT n FROM readings WHERE project = 1 AND (n % 100 = 0 OR note LIKE '%w') ORDER BY n DESC LIMIT 5",
		"join":          joined,
		"ordered join":  joined + " AND p.name <> 'p0' ORDER BY r.n DESC LIMIT 20",
		"count":         "SELECT n, (SELECT count(*) FROM labels WHERE ticket = r.n) AS labels FROM readings r WHERE project = 1 ORDER BY n DESC LIMIT 20",
		"after one row": "SELECT r.n, p.name FROM people p JOIN readings r ON r.project = p.id WHERE p.id = 1 ORDER BY r.n DESC LIMIT 20",
	} {
		t.Run(name, func(t *testing.T) {
			r := newStreamRig(t, 3000)
			r.checkCosts(r.list("ann", sql),
				pageWrite{"INSERT INTO readings VALUES (1, 5000, 1, 'new')", 1},
				pageWrite{"INSERT INTO readings VALUES (2, 5001, 1, 'elsewhere')", 0},
				pageWrite{"INSERT INTO readings VALUES (1, 5002, 2, 'new'), (1, 5003, 3, 'new')", 2},
			)
			if scans := r.scans.Load(); scans > 0 {
				t.Errorf("%d executions in DuckDB", scans)
			}
		})
	}
}

func TestFirstRowsOfALargeStream(t *testing.T) {
	r := newStreamRig(t, 120_000)
	newest, all := r.list("ann", "SELECT n FROM readings ORDER BY n DESC LIMIT 3"), r.list("ann", "SELECT n FROM readings ORDER BY -n LIMIT 3")
	r.sql("INSERT INTO readings VALUES (1, 200000, 1, 'new')")
	newest.equalsSelect("an insert")
	all.equalsSelect("an insert")
	if r.scans.Load() != 2 || r.parts.Load() != 1 {
		t.Errorf("%d executions in DuckDB and %d parts", r.scans.Load(), r.parts.Load())
	}
}

// The rows of one statement have the same time. Nodes must agree on their order, however they have computed it.
func TestTiesInAStream(t *testing.T) {
	for _, end := range []string{"ORDER BY r._timestamp DESC LIMIT 9", "ORDER BY note", "ORDER BY note, -person LIMIT 9", "LIMIT 14"} {
		t.Run(end, func(t *testing.T) {
			r := newStreamRig(t, 6)
			sql := "SELECT n, p.name FROM readings r JOIN people p ON p.id = r.person " + end
			l := r.list("ann", sql)
			for i := range 4 {
				r.sql("INSERT INTO readings SELECT i %% 3, i, i %% 4, 'new' FROM range(%d, %d) r(i)", 10*i+10, 10*i+14)
				l.sync()
			}
			if wholes := r.wholes.Load(); wholes != 1 {
				t.Errorf("%d whole executions", wholes)
			}
			fresh := r.list("ann", strings.Replace(sql, "JOIN", "INNER JOIN", 1))
			if got, want := strings.Join(l.rows, ""), strings.Join(fresh.rows, ""); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

func TestStreamWithinAPageRunsInDuckDB(t *testing.T) {
	r := newStreamRig(t, 30)
	for _, sql := range []string{
		"SELECT id, (SELECT count(*) FROM readings WHERE person = p.id) AS n FROM people p ORDER BY id",
		"SELECT project, count(*) AS n FROM readings GROUP BY project",
		"SELECT a.n, b.n AS next FROM readings a JOIN readings b ON b.n = a.n + 1",
	} {
		r.checkCosts(r.list("ann", sql), pageWrite{"INSERT INTO readings VALUES (1, 30, 1, 'new')", -1})
	}
}

func TestRowsLeaveAStreamsWindowInTime(t *testing.T) {
	r, c := newClockRig(t, 10)
	r.sql("CREATE TABLE pings (person INT, at TIMESTAMPTZ) WITH (type = 'stream')")
	ping := func(person int, after time.Duration) {
		r.sql("INSERT INTO pings VALUES (%d, '%s')", person, noon.Add(after).Format(time.RFC3339Nano))
	}
	ping(1, -time.Hour)
	ping(2, -4900*time.Millisecond)
	l := r.list("ann", "SELECT p.name FROM pings JOIN people p ON p.id = person WHERE pings.at > now() - INTERVAL '5 seconds' ORDER BY pings.at")
	ping(3, 0)
	l.want("insert")
	c.Move(time.Second)
	l.awaitChange("delete")
	if got := strings.Join(l.rows, ""); got != `{"name":"p3"}` || r.scans.Load() > 0 {
		t.Errorf("got %s after %d executions in DuckDB", got, r.scans.Load())
	}
}

func TestPagesOfStreamsEqualSelect(t *testing.T) {
	r := newStreamRig(t, 200)
	r.sql(`CREATE POLICY mine ON readings USING (project IN (SELECT project FROM members WHERE member = current_user_id()) AND note <> current_user_id());
		GRANT SELECT ON SCHEMA default TO bob`)
	var lists []*liveList
	for _, end := range []string{"", " ORDER BY r.n", " ORDER BY r.n DESC LIMIT 7", " ORDER BY r.note DESC NULLS FIRST, r.n LIMIT 5 OFFSET 3"} {
		for _, sql := range []string{
			"SELECT r.n, p.name FROM readings r LEFT JOIN people p ON p.id = r.person",
			"SELECT r.n, r.note FROM readings r WHERE r.n > 50 AND r.person IN (SELECT id FROM people WHERE seen = 0)",
			"SELECT r.n, (SELECT max(label) FROM labels WHERE ticket = r.person) AS label FROM readings r WHERE r.project = 2 OR r.note LIKE 'a%'",
		} {
			lists = append(lists, r.list("ann", sql+end), r.list("bob", sql+end))
		}
	}
	n, next := seed.Rand(t).IntN, 200
	draw := func() string {
		next++
		insert := fmt.Sprintf("INSERT INTO readings VALUES (%d, %d, %d, %s)", n(3), next, n(5), []string{"'ann'", "'bob'", "'a'", "'z'", "NULL"}[n(5)])
		return []string{
			insert, insert, insert, insert, insert,
			fmt.Sprintf("UPDATE people SET name = 'p%d' || id, seen = %d WHERE id = %d", n(9), n(4)/3, n(4)),
			fmt.Sprintf("INSERT OR REPLACE INTO labels VALUES (%d, 'l%d')", n(4), n(9)),
			fmt.Sprintf([]string{"INSERT OR REPLACE INTO members VALUES ('%s', %d)", "DELETE FROM members WHERE member = '%s' AND project = %d"}[n(2)], []string{"ann", "bob"}[n(2)], n(3)),
		}[n(8)]
	}
	for range suite.Size(15, 100) {
		writes := []string{draw(), draw(), draw()}
		var writer sync.WaitGroup
		writer.Go(func() { r.sql("%s", strings.Join(writes, "; ")) })
		for _, l := range lists {
			if n(2) == 0 {
				l.sync()
			}
		}
		writer.Wait()
		for _, l := range lists {
			if n(30) == 0 {
				l.resume()
			}
			l.equalsSelect(strings.Join(writes, "; "))
		}
	}
	if scans := r.scans.Load(); scans > 0 {
		t.Errorf("%d executions in DuckDB", scans)
	}
}
