package system

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/tidwall/gjson"
)

func TestReadersOfAGroupOnOtherNodes(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 3)
	c.mustCommand(1, "add-group", "2", "--nodes", "2")
	c.mustCommand(1, "add-group", "3", "--nodes", "3")
	c.placeTable(1, 2)
	c.placeTable(1, 3)

	// A live query comes to need a group that its node lacks.
	c.sql(1, `CREATE TABLE t (id INT PRIMARY KEY); CREATE VIEW v AS SELECT id FROM t`)
	live := c.stream(1, map[string]any{"sql": "SELECT count(*) AS n FROM v"})
	live.until("ready")
	c.sql(1, `CREATE OR REPLACE VIEW v AS SELECT id FROM g2.t`)
	live.wantCount(10, true)

	// Rows expire when a view on other nodes has read them.
	c.sql(1, `CREATE TOPIC brief WITH (group = 2, partitions = 1, "retention.ms" = 1000, ttl = 'retention')`)
	c.sql(1, `CREATE MATERIALIZED VIEW g3.total AS SELECT count(*) AS n FROM kafka.brief`)
	c.sql(1, `CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM kafka.brief`)
	c.wantQuery(1, `SELECT group_id FROM system.table_groups WHERE "table" = 'total' ORDER BY 1`, "[[2] [3]]")
	c.sql(1, `INSERT INTO kafka.brief (value) VALUES ('a'), ('b'); FLUSH TABLE kafka.brief`)
	c.awaitQuery(2, `SELECT count(*) FROM kafka.brief`, "[[0]]")
	c.wantQuery(1, `SELECT n FROM g3.total`, "[[2]]")
}

func TestSocketWritesFollowTheirGroupInOrder(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "1,2,3")
	c.placeTable(1, 2)
	c.sql(1, `CREATE TABLE g2.s (n INT) WITH (type = 'stream', partitions = 1)`)
	conn, _, err := websocket.Dial(c.ctx, c.servers[1].URL+"/v1/ws", nil)
	must(t, err)
	defer func() { _ = conn.CloseNow() }()
	const burst = 200
	sent := 0
	send := func() (commits int) {
		for range burst {
			const write = `{"type": "rows", "id": "%d", "idempotency_key": "%[1]d", "namespace": "g2", "table": "s", "body": {"n": %[1]d}}`
			must(t, conn.Write(c.ctx, websocket.MessageText, fmt.Appendf(nil, write, sent)))
			sent++
		}
		positions := map[string]bool{}
		for range burst {
			_, answer, err := conn.Read(c.ctx)
			if must(t, err); gjson.GetBytes(answer, "status").Int() != http.StatusOK {
				t.Fatalf("the answer is %s", answer)
			}
			positions[gjson.GetBytes(answer, "body.position").Str] = true
		}
		return len(positions)
	}
	c.mustCommand(2, "move-group", "2", "--from", "1", "--to", "4", "--no-wait")
	for c.replicas(2, 2) != "2 3 4" {
		send()
	}
	c.eventually("forwarded writes share commits", func() bool { return send() < burst/2 })
	c.wantQuery(2, `SELECT count(*), count(*) FILTER (n = _offset) FROM g2.s`, fmt.Sprintf("[[%d %[1]d]]", sent))
}

func TestShrinkingGroupKeepsTheLastIntactCopy(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 3)
	c.mustCommand(1, "add-group", "2")
	c.placeTable(1, 2)
	c.runJob(1, "FLUSH TABLE g2.t")
	var files []string
	c.eventually("all nodes have the files", func() bool {
		files, _ = filepath.Glob(filepath.Join(c.dir, "[123]/data/g2.t-*/*/*.parquet"))
		return c.rows(1, "SELECT count(*) * 3 FROM system.data_files") == fmt.Sprintf("[[%d]]", len(files))
	})
	name := strings.TrimPrefix(files[0], c.data(1))
	intact := damageFile(t, c.data(1)+name)
	damageFile(t, c.data(2)+name)
	c.wantRefusal(1, "node 3 may have the only copy of 1 data file (g2.t)", "rebalance", "--replicas", "2", "--without", "3")
	c.eventually("the others have fetched the file", func() bool {
		_, err := c.command(1, "move-group", "2", "--from", "3")
		return err == nil
	})
	c.awaitReplicas(1, 2, "1 2")
	c.eventually("both have the intact file", func() bool {
		first, _ := os.ReadFile(c.data(1) + name)
		second, _ := os.ReadFile(c.data(2) + name)
		return bytes.Equal(first, intact) && bytes.Equal(second, intact)
	})
	c.wantQuery(1, "SELECT sum(id)::INT FROM g2.t", "[[45]]")

	// No command precedes the removal of a replica that a view has needed.
	c.mustCommand(1, "add-group", "3", "--nodes", "3")
	c.placeTable(1, 3)
	c.mustCommand(1, "move-group", "3", "--to", "2", "--read-replica")
	c.sql(2, "CREATE MATERIALIZED VIEW g3.v AS SELECT count(*) AS n FROM g3.t a JOIN g2.t b USING (id)")
	c.awaitReplicas(1, 2, "1 2 3r")
	damageFile(t, c.data(1)+name)
	damageFile(t, c.data(2)+name)
	c.sql(2, "DROP MATERIALIZED VIEW g3.v")
	c.awaitReplicas(1, 2, "1 2")
	if !slices.ContainsFunc([]int{1, 2}, func(node int) bool {
		now, _ := os.ReadFile(c.data(node) + name)
		return bytes.Equal(now, intact)
	}) {
		t.Error("the last intact copy has left with the read replica")
	}
}
