package system

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

const tableGroups = `SELECT namespace, group_id FROM system.table_groups WHERE "table" = 't' ORDER BY 1`

// addGroups repeats the command while its outcome is unknown.
func (c *clusterRig) addGroups(node, last int) {
	c.t.Helper()
	c.eventually("the groups are added", func() bool {
		out, err := c.command(node, "add-group", strconv.Itoa(last))
		if err != nil && !strings.Contains(out, "in time") && !strings.Contains(out, "may have been added") && !strings.Contains(out, "same time") {
			c.t.Fatal(out)
		}
		return err == nil
	})
}

// placeTable creates the table gN.t with ten rows in group N, and returns the position of the rows.
func (c *clusterRig) placeTable(node, group int) string {
	c.t.Helper()
	c.sql(node, fmt.Sprintf("CREATE SCHEMA g%d WITH (group = %[1]d)", group))
	c.sql(node, fmt.Sprintf("CREATE TABLE g%d.t (id INT PRIMARY KEY)", group))
	return c.sql(node, fmt.Sprintf("INSERT INTO g%d.t SELECT range FROM range(10)", group))[0].Position
}

func (c *clusterRig) wantQuery(node int, sql, want string) {
	c.t.Helper()
	if got := c.rows(node, sql); got != want {
		c.t.Errorf("on node %d, %s returns %s, want %s", node, sql, got, want)
	}
}

func TestGroupsAreAddedUnderWritesAndKills(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, createM)
	c.insert(1, 0, 10)
	live, consumed := map[int]int{}, map[string]int{}
	last := c.live(2, "", live, 10)
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1], c.kafka[2]), kgo.ConsumeTopics("app.m"), kgo.ConsumerGroup("old"))
	must(t, err)
	defer consumer.Close()
	c.consume(consumer, consumed, 10)

	written, writer := 10, c.servers[1]
	writing, stop := context.WithCancel(c.ctx)
	var done sync.WaitGroup
	done.Go(func() {
		for ; writing.Err() == nil; written++ {
			body, key := fmt.Sprintf(`[{"id": %d}]`, written), http.Header{"Idempotency-Key": {fmt.Sprint("row ", written)}}
			if err := ask(c.ctx, writer, "/v1/tables/app/m/rows?mode=insert", body, key, nil); err != nil {
				t.Error(err)
				return
			}
		}
	})
	defer done.Wait()
	defer stop()
	c.kill(3) // it learns of the groups from the log
	c.addGroups(2, 2)
	c.placeTable(1, 2)
	c.start(3)
	c.addGroups(3, 4)
	c.kill(2)
	c.placeTable(3, 3)
	c.start(2)
	c.placeTable(2, 4)
	stop()
	done.Wait()

	c.wantQuery(3, tableGroups, `[["g2" 2] ["g3" 3] ["g4" 4]]`)
	c.live(3, last, live, written)
	c.consume(consumer, consumed, written)
	c.sql(1, `CREATE TOPIC placed WITH (group = 4)`)
	c.wantQuery(2, `SELECT group_id FROM system.table_groups WHERE "table" = 'placed'`, "[[4]]")
	must(t, consumer.ProduceSync(c.ctx, &kgo.Record{Topic: "placed", Value: []byte("x")}).FirstErr())
	c.wantQuery(2, `SELECT count(*) FROM kafka.placed`, "[[1]]")

	const sums = `SELECT (SELECT sum(id) FROM g2.t) + (SELECT sum(id) FROM g3.t) + (SELECT sum(id) FROM g4.t)`
	restored, backup := newKillRig(t), filepath.Join(t.TempDir(), "backup")
	restored.mustKalam("backup", backup, "--url", c.servers[2].URL)
	restored.mustKalam("restore", backup, "--data", restored.options.Data)
	restored.start()
	restored.sql(`INSERT INTO g4.t VALUES (10)`)
	shows(t, restored.server, map[string]string{sums: "[[145]]", `SELECT count(*) FROM app.m`: fmt.Sprintf("[[%d]]", written)})

	c.kill(3)
	c.mustCommand(1, "replace", "3")
	must(t, os.RemoveAll(c.data(3)))
	c.start(3)
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	c.wantQuery(3, sums, "[[135]]")
	restored.mustKalam("verify", "--url", c.servers[1].URL)
	c.verifyAll()
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	c.sql(1, `INSERT INTO g4.t VALUES (10)`)
	c.wantQuery(1, sums, "[[145]]")
}

func TestGroupsAreAddedToAnOldDirectory(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "first-release")
	k.start()
	const items = `SELECT count(*) FROM shop.items`
	before := fmt.Sprintf("%s", k.sql(items)[0].Rows)
	k.mustKalam("cluster", "add-group", "--url", k.server.URL)
	k.server.Kill()
	k.start()
	k.mustKalam("cluster", "add-group", "4", "--url", k.server.URL)
	k.sql(`CREATE SCHEMA a WITH (group = 4); CREATE TABLE a.t (id INT PRIMARY KEY); INSERT INTO a.t VALUES (1)`)
	for _, schema := range []string{"b", "c"} { // they take the groups that have no schema
		k.sql(fmt.Sprintf(`CREATE SCHEMA %s; CREATE TABLE %[1]s.t (id INT PRIMARY KEY); INSERT INTO %[1]s.t VALUES (1)`, schema))
	}
	k.server.Kill()
	k.start()
	shows(t, k.server, map[string]string{items: before, tableGroups: `[["a",4],["b",2],["c",3]]`, `SELECT count(*) FROM a.t, b.t, c.t`: "[[1]]"})
	k.halt()
	k.verify()
}

func TestReadReplicaGetsAddedGroups(t *testing.T) {
	t.Parallel()
	c, raft := newGrowingRig(t)
	base := c.env
	c.env = func(node int) []string {
		return append(base(node), fmt.Sprint("KALAM_CLUSTER_READ_REPLICA=", node == 2))
	}
	c.start(1)
	c.mustCommand(1, "add", "3="+raft[3])
	c.refused(1, "kalam cluster add-group", "node 3 does not vote yet")
	c.mustCommand(1, "remove", "3")
	c.start(2)
	c.awaitRoles(1, "1=voter 2=read_replica")
	c.refused(1, "kalam cluster add-group 65", "at most 64")
	next := c.groups + 1
	c.addGroups(2, next)
	c.placeTable(2, next)
	c.kill(2)
	c.start(2)
	c.mustCommand(1, "promote", "2")
	c.awaitRoles(1, "1=voter 2=voter")
	c.kill(2)
	c.start(2)
	c.wantQuery(2, fmt.Sprintf("SELECT count(*) FROM g%d.t", next), "[[10]]")
}

func TestArchiveSpansAddedGroups(t *testing.T) {
	r := newArchiveRig(t, t.TempDir(), 1, []int{1})
	const groups, rows = `SELECT count(*) FROM system.raft_groups`, `SELECT count(*) FROM g3.t`
	before := r.note(groups)
	r.addGroups(r.node, 3)
	inAddedGroup := moment{to: r.placeTable(r.node, 3), read: map[string]string{groups: "[[3]]", rows: "[[10]]"}}
	r.sql(r.node, `DELETE FROM g3.t WHERE id < 5`)
	byPosition, byTime := r.note(groups, rows), r.note(groups, rows)
	r.awaitArchived()
	r.wantRanges(1)
	r.tool().mustKalam("backup", "verify", r.url)
	r.lose()
	r.check(before, inAddedGroup, byPosition, byTime)
}
