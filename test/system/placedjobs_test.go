package system

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/process"
)

// apartCluster has groups 2 and 3 on one node each, neither of which leads the first group.
type apartCluster struct {
	*clusterRig
	first, two, three int // the nodes
}

func newApartCluster(t *testing.T, nodes int) apartCluster {
	t.Helper()
	c := apartCluster{clusterRig: newPlacedCluster(t, nodes, "KALAM_S3_METADATA_LOOKUP=false")}
	c.first = c.leader(1)
	c.two, c.three = c.first%nodes+1, (c.first+1)%nodes+1
	for group, node := range []int{c.two, c.three} {
		c.mustCommand(c.first, "add-group", strconv.Itoa(group+2), "--nodes", strconv.Itoa(node))
		c.placeTable(node, group+2)
	}
	t.Cleanup(func() {
		for n, s := range c.servers {
			if t.Failed() {
				t.Logf("node %d:\n%s", n, s.Output())
			}
		}
	})
	return c
}

func (c *clusterRig) awaitQuery(node int, sql, want string) {
	c.t.Helper()
	got := ""
	defer func() {
		if got != want {
			c.t.Logf("the last result is %s", got)
		}
	}()
	c.eventually(sql+" returns "+want, func() bool { got = c.rows(node, sql); return got == want })
}

// startJob runs a statement, and returns the query for the state of its job.
func (c *clusterRig) startJob(node int, sql string) string {
	c.t.Helper()
	id := strings.Trim(string(c.sql(node, sql)[0].Rows[0][0]), `"`)
	return fmt.Sprintf("SELECT state, error FROM system.jobs WHERE id = '%s'", id)
}

const jobCompleted = `[["completed" null]]`

func (c *clusterRig) runJob(node int, sql string) {
	c.t.Helper()
	c.awaitQuery(node, c.startJob(node, sql), jobCompleted)
}

func (c *clusterRig) wantSQLError(node int, sql, want string) {
	c.t.Helper()
	_, err := c.servers[node].SQL(c.ctx, sql)
	if _, refused := errors.AsType[*process.RefusedError](err); !refused || !strings.Contains(err.Error(), want) {
		c.t.Errorf("on node %d, %s gives %v, want an error with %q", node, sql, err, want)
	}
}

func (c *clusterRig) move(group, from, to int) {
	c.t.Helper()
	c.mustCommand(to, "move-group", strconv.Itoa(group), "--from", strconv.Itoa(from), "--to", strconv.Itoa(to))
}

// wantNoWarnings fails if a running node has logged a warning or an error since it became ready.
func (c *clusterRig) wantNoWarnings() {
	c.t.Helper()
	for n, s := range c.servers {
		_, output, _ := strings.Cut(s.Output(), "kalam ready ") // founders warn while they wait for each other
		for line := range strings.Lines(output) {
			if strings.Contains(line, "WARN") || strings.Contains(line, "ERROR") {
				c.t.Errorf("node %d: %s", n, line)
			}
		}
	}
}

func TestFilesOfPlacedGroupsAreMaintained(t *testing.T) {
	t.Parallel()
	c, bucket := newApartCluster(t, 3), s3test.InMemory(t, clock.System{})
	objectsOf := func(table string) int {
		return len(slices.DeleteFunc(bucket.Keys(t, "lake"), func(key string) bool { return !strings.Contains(key, table) }))
	}
	c.sql(c.first, s3test.CreateStorage("lake", bucket.Endpoint, "lake"))
	c.sql(c.first, "STORAGE CHECK lake")
	for group, node := range map[string]int{"g2": c.two, "g3": c.three} {
		c.sql(node, "CREATE TABLE "+group+".remote (id INT PRIMARY KEY) WITH (storage = 'lake', flush_rows = 1)")
		c.sql(node, "INSERT INTO "+group+".remote VALUES (1)")
	}
	for _, statement := range []string{"FLUSH", "COMPACT", "REPAIR"} {
		c.runJob(c.first, statement+" TABLE g2.t")
	}
	c.eventually("the scheduler has flushed both groups", func() bool { return objectsOf("g2.remote") == 1 && objectsOf("g3.remote") == 1 })
	c.wantSQLError(c.first, "KILL JOB "+strings.Trim(c.rows(c.first, "SELECT '''' || min(id) || '''' FROM system.jobs"), `[]"`), "no active job")

	c.sql(c.first, "DROP TABLE g2.remote")
	c.sql(c.first, "CLEAR DROPPED TABLE g2.remote")
	c.eventually("the files of the dropped table are deleted", func() bool { return objectsOf("g2.remote") == 0 })
	c.sql(c.first, "DROP TABLE g3.remote")
	c.runJob(c.first, "FLUSH TABLE g3.t")
	if objectsOf("g3.remote") != 1 {
		t.Error("the file of a table that can be restored is gone")
	}
	c.sql(c.first, "ALTER STORAGE lake SET (region = '"+s3test.Region+"')")
	c.sql(c.first, "DROP STORAGE lake")
	c.eventually("the dropped storage is empty", func() bool { return objectsOf("g3.remote") == 0 })
	c.wantNoWarnings()

	c.sql(c.first, "ALTER TABLE g2.t SET (flush_rows = 1, retention = '1 second')")
	c.move(2, c.two, c.first)
	c.kill(c.three)
	c.sql(c.first, "INSERT INTO g2.t VALUES (10)")
	c.awaitQuery(c.two, `SELECT count(*) FROM system.jobs WHERE kind = 'flush' AND state = 'completed' AND rows = 1 AND "table" = 't'`, "[[1]]")
	c.runJob(c.two, "COMPACT TABLE g2.t")
	c.wantCount(c.first, 2, 11)
}

func TestDefinitionsAndConnectorsWorkInPlacedGroups(t *testing.T) {
	t.Parallel()
	c := newApartCluster(t, 3)
	c.sql(c.three, "CREATE TABLE g3.diary (id INT PRIMARY KEY) WITH (type = 'user')")
	c.sql(c.first, "CREATE USER ann")
	c.sql(c.three, "INSERT INTO g3.diary (_user, id) VALUES ('ann', 1)")
	c.wantSQLError(c.first, "DROP USER ann", "it has rows in g3.diary")
	c.sql(c.three, "DELETE FROM g3.diary WHERE _user = 'ann'")
	c.sql(c.first, "DROP USER ann")

	c.sql(c.two, "CREATE TABLE g2.items (id INT PRIMARY KEY, n INT)")
	c.sql(c.two, "INSERT INTO g2.items SELECT range, range % 100 FROM range(5000)")
	c.sql(c.two, "CREATE INDEX ON g2.items (n)") // it returns when the index is built
	c.wantQuery(c.two, "SELECT count(*) FROM g2.items WHERE n = 7", "[[50]]")

	var delivered sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the job is repeated after an error
		for _, id := range []string{"7001", "7002"} {
			if strings.Contains(string(body), `"id":`+id) {
				delivered.Store(id, true)
			}
		}
	}))
	defer receiver.Close()
	deliver := func(node int, id string) {
		c.sql(node, "INSERT INTO g2.t VALUES ("+id+")")
		c.eventually("the webhook has delivered "+id, func() bool { _, ok := delivered.Load(id); return ok })
		c.awaitQuery(node, "SELECT count(*) FROM g2.q", "[[0]]")
	}
	c.sql(c.two, "CREATE QUEUE g2.q AS SELECT id FROM g2.t")
	c.sql(c.first, "CREATE WEBHOOK hook ON g2.q WITH (url = '"+receiver.URL+"', secret = 'whsec_cmVwbGFjZS10aGlzLWV4YW1wbGUtc2VjcmV0LW5vdyE=')")
	deliver(c.two, "7001")

	c.sql(c.first, "CREATE TOPIC origin WITH (group = 1, partitions = 1)")
	c.sql(c.first, "CREATE TOPIC copied WITH (group = 2, partitions = 1)")
	c.sql(c.first, "CREATE MIRROR copied WITH (brokers = '"+c.kafka[c.first]+"', topic = 'origin')")
	mirror := func(node, records int) {
		c.sql(node, "INSERT INTO kafka.origin (value) VALUES ('a')")
		c.awaitQuery(node, "SELECT count(*) FROM kafka.copied", fmt.Sprintf("[[%d]]", records))
	}
	mirror(c.two, 1)

	c.postgres(c.first).MustExec("SELECT cron.schedule('tick', '1 second', 'UPDATE g2.items SET n = 7 WHERE id = 8')")
	c.awaitQuery(c.two, "SELECT count(*) FROM g2.items WHERE n = 7", "[[51]]")
	c.postgres(c.first).MustExec("SELECT cron.unschedule('tick')")

	// Each view needs a read replica that its node does not have yet. A join is in the group of its first source.
	c.sql(c.three, "CREATE MATERIALIZED VIEW g3.typical WITH (refresh = '1 second') AS SELECT median(n) AS n FROM g2.items")
	c.awaitQuery(c.three, "SELECT n FROM g3.typical", "[[49.5]]")
	c.sql(c.two, "CREATE MATERIALIZED VIEW g2.total AS SELECT count(*) AS n FROM g2.items i JOIN g3.t t ON t.id = i.id")
	c.awaitQuery(c.two, "SELECT n FROM g2.total", "[[10]]")
	c.wantNoWarnings()

	c.move(2, c.two, c.first)
	deliver(c.first, "7002")
	mirror(c.first, 2)
	c.sql(c.three, "INSERT INTO g3.t VALUES (10)")
	c.awaitQuery(c.first, "SELECT n FROM g2.total", "[[11]]")
	c.sql(c.two, "DROP WEBHOOK hook")
}

func TestPurgeErasesPlacedGroupsAndTheirFormerNodes(t *testing.T) {
	t.Parallel()
	const early, late, kept = "Zq7vXk2LmW9pRt4B", "Hd3sYc8NfJ5uEa6G", "Ko1wTi0QbV7xMz2C"
	c := newApartCluster(t, 4)
	spare := 10 - c.first - c.two - c.three
	c.sql(c.two, "CREATE TABLE g2.notes (id INT PRIMARY KEY, note TEXT)")
	c.sql(c.two, fmt.Sprintf("INSERT INTO g2.notes VALUES (1, '%s'), (2, '%s'), (3, '%s')", early, late, kept))
	c.mustCommand(c.three, "move-group", "2", "--to", strconv.Itoa(c.three), "--read-replica")
	c.sql(c.three, "CREATE MATERIALIZED VIEW g3.copy AS SELECT n.id, note FROM g3.t t JOIN g2.notes n ON n.id = t.id")
	c.sql(c.three, "CREATE MATERIALIZED VIEW g3.latest WITH (refresh = '1 hour') AS SELECT note FROM g2.notes")
	for _, view := range []string{"g3.copy", "g3.latest"} {
		c.awaitQuery(c.three, "SELECT count(*) FROM "+view, "[[3]]")
		c.runJob(c.first, "FLUSH TABLE "+view)
	}
	c.runJob(c.first, "FLUSH TABLE g2.notes")
	c.wantQuery(c.two, "SELECT count(DISTINCT note) FROM g2.notes", "[[3]]")
	wantErased := func(text string, rows int) {
		t.Helper()
		for n := range c.servers {
			if path := c.stores(n, text); path != "" {
				t.Errorf("node %d still has %s in %s", n, text, path)
			}
		}
		c.wantQuery(c.three, "SELECT (SELECT count(*) FROM g3.copy), (SELECT count(*) FROM g3.latest)", fmt.Sprintf("[[%d %[1]d]]", rows))
	}
	if c.stores(c.two, early) == "" || c.stores(c.three, early) == "" {
		t.Fatal("the search does not find the row before the purge")
	}

	c.sql(c.two, "CREATE TABLE g2.clicks (id INT) WITH (type = 'stream')")
	c.sql(c.three, "CREATE TABLE g3.clicks (id INT) WITH (type = 'stream')")
	c.sql(c.three, "CREATE MATERIALIZED VIEW g3.feed AS SELECT id FROM g3.clicks UNION ALL SELECT id FROM g2.clicks")
	c.wantSQLError(c.two, "PURGE FROM g2.clicks WHERE id = 1", "g3.feed would keep purged rows")

	c.move(2, c.two, spare)
	c.runJob(c.first, "PURGE FROM g2.notes WHERE id = 1")
	wantErased(early, 2)

	// The purge cannot end while a node is down, so the group moves during it.
	c.kill(c.two)
	job := c.startJob(spare, "PURGE FROM g2.notes WHERE id = 2")
	c.awaitQuery(spare, strings.Replace(job, "state, error", "error LIKE '%does not answer%'", 1), "[[true]]")
	c.move(2, spare, c.first)
	c.start(c.two)
	c.awaitQuery(spare, job, jobCompleted)
	wantErased(late, 1)

	c.sql(c.first, "UPDATE g2.notes SET note = 'corrected'")
	c.runJob(c.first, "PURGE HISTORY FROM g2.notes WHERE note <> 'corrected'")
	wantErased(kept, 1)
}
