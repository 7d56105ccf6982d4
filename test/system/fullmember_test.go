package system

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/fixture"
)

func TestMembersWithAFullDisk(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	disk, env := fixture.SmallDisk(t, 330), c.env
	must(t, os.Symlink(disk, c.data(2)))
	c.env = func(node int) []string {
		if node == 2 {
			return append(env(node), "KALAM_LIMITS_MIN_FREE=96MiB", "KALAM_CLUSTER_READ_REPLICA=true")
		}
		return env(node)
	}
	setFull := func(full bool) {
		t.Helper()
		if full {
			fill(t, disk, 74<<20)
		} else {
			unfill(t, disk)
		}
		c.eventually("the status shows the disk", func() bool {
			n := c.status(1).Nodes[1]
			return n.Up && n.DiskFull == full
		})
	}
	c.start(1)
	c.start(2)
	c.sql(1, createM)
	setFull(true)
	c.refused(1, "kalam cluster promote 2", "the disk of node 2 is full")
	c.insert(1, 0, 10)
	setFull(false)
	c.mustCommand(1, "promote", "2")
	setFull(true)

	const noMajority = "other voters can take writes (the disk of node 2 is full)"
	c.refused(1, "kalam cluster remove 1", noMajority)
	c.start(3) // joins although writes are refused
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	c.refused(1, "kalam cluster remove 3", noMajority)
	c.kill(3)
	c.refused(1, "kalam cluster replace 3", noMajority)

	setFull(false)
	if out := c.mustCommand(1, "replace", "3"); !strings.Contains(out, "Keep the data directory of node 3") || !strings.Contains(out, "may lack") {
		t.Errorf("replace does not advise to keep the directory:\n%s", out)
	}
	setFull(true)
	c.refused(2, "kalam cluster remove 3", "the disk of node 2 is full; nothing was changed")
	c.mustCommand(1, "remove", "3")
	c.mustCommand(1, "remove", "2")
	if nodes := c.status(1).Nodes; len(nodes) != 1 {
		t.Errorf("the nodes are %+v", nodes)
	}
	c.wantRows(1, "[[10 45]]")
}

func TestChangeOfMembersWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	newClusterRig(t).refused(1, "kalam cluster remove 3 --url "+s.URL, "the change may have been made")
}

// The disk of node 2 keeps less than half of limits.min_free, but enough for its ballast.
func TestFullReadReplica(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	disk, env := fixture.SmallDisk(t, 600), c.env
	must(t, os.Symlink(disk, c.data(2)))
	c.env = func(node int) []string {
		if node == 2 {
			return append(env(node), "KALAM_LIMITS_MIN_FREE=256MiB", "KALAM_CLUSTER_READ_REPLICA=true")
		}
		return env(node)
	}
	c.start(1)
	c.start(2)
	c.sql(1, s3test.CreateStorage("lake", s3test.InMemory(t, clock.System{}).Endpoint, "events"))
	c.sql(1, `CREATE TABLE e (stream INT, version BIGINT, n INT, PRIMARY KEY (stream, version))
			WITH (type = 'events', storage = 'lake', local_retention = '1ms');
		INSERT INTO e (stream, n) SELECT range % 4, range FROM range(100);
		CREATE TABLE dropped (id INT PRIMARY KEY);
		DROP TABLE dropped`)
	c.sql(1, `FLUSH TABLE e`)
	c.eventually("the events are evicted", func() bool { return c.exports(1, "kalam_flush_evicted_events_total 100") })

	fill(t, disk, 100<<20)
	c.eventually("the status shows the disk", func() bool { return c.status(1).Nodes[1].DiskFull })
	c.awaitReason(2, "less than half of limits.min_free")
	for sql, want := range map[string]string{
		`SELECT count(*)::INT FROM e`:                      "[[100]]",
		`SELECT sum(n)::INT FROM e WHERE n >= 0`:           "[[4950]]",
		`SELECT n FROM e WHERE stream = 1 AND version = 2`: "[[5]]",
	} {
		if got := c.rows(2, sql); got != want {
			t.Errorf("%s on the full node: got %s, want %s", sql, got, want)
		}
	}

	c.awaitSchedulerRound()
	c.sql(1, `UNDROP TABLE dropped`)

	unfill(t, disk)
	c.eventually("the node is ready again", func() bool {
		n := c.status(1).Nodes[1]
		return !n.DiskFull && n.Problem == ""
	})
}

// A new node does not vote while its disk is full, so a majority does not need it.
func TestFullLearnerDoesNotStopWrites(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	disk, env := fixture.SmallDisk(t, 330), c.env
	must(t, os.Symlink(disk, c.data(2)))
	c.env = func(node int) []string { return append(env(node), "KALAM_LIMITS_MIN_FREE=96MiB") }
	c.start(1)
	c.sql(1, createM+`; CREATE TABLE dropped (id INT PRIMARY KEY); DROP TABLE dropped`)
	fill(t, disk, 170<<20)
	c.start(2)
	c.awaitRoles(1, "1=voter 2=learner")
	c.awaitSchedulerRound()
	c.sql(1, `UNDROP TABLE dropped`)
	unfill(t, disk)
	c.awaitRoles(1, "1=voter 2=voter")
}

// awaitSchedulerRound writes to node 1 until its scheduler, which deletes dropped tables before it
// starts flushes, has begun a new round.
func (c *clusterRig) awaitSchedulerRound() {
	c.sql(1, `CREATE TABLE rounds (id INT PRIMARY KEY) WITH (flush_rows = 1)`)
	for round := 1; round <= 2; round++ {
		c.sql(1, fmt.Sprintf(`INSERT INTO rounds VALUES (%d)`, round))
		c.eventually("the table is flushed", func() bool {
			return c.rows(1, `SELECT count(*)::INT FROM system.jobs WHERE "table" = 'rounds'`) == fmt.Sprintf("[[%d]]", round)
		})
	}
}
