package system

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/fixture"
)

// newPlacedCluster starts a cluster of some nodes, in which each schema stays in one group.
func newPlacedCluster(t *testing.T, nodes int, env ...string) *clusterRig {
	t.Helper()
	c := newClusterRig(t)
	c.env = func(int) []string { return append([]string{"KALAM_CLUSTER_SPREAD_TABLES=false"}, env...) }
	all := []int{1, 2, 3}
	for n := 4; n <= nodes; n++ {
		c.listNode(n)
		all = append(all, n)
	}
	c.start(all...)
	return c
}

// listNode adds a node to cluster.peers, and returns its entry.
func (c *clusterRig) listNode(node int) string {
	c.peers = append(c.peers, fmt.Sprintf("%d=%s", node, fixture.FreeAddress(c.t)))
	c.http[node], c.kafka[node] = fixture.FreeAddress(c.t), fixture.FreeAddress(c.t)
	return c.peers[len(c.peers)-1]
}

// replicas describes the replicas of a group as a node sees them, such as "1 2 4r 5:copying".
func (c *clusterRig) replicas(node, group int) string {
	c.t.Helper()
	var all []string
	for _, r := range c.status(node).Groups[group-1].Replicas {
		text := strconv.FormatUint(r.Node, 10)
		if r.ReadReplica {
			text += "r"
		}
		if r.State != "active" {
			text += ":" + r.State
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func (c *clusterRig) awaitReplicas(node, group int, want string) {
	c.t.Helper()
	c.eventually(fmt.Sprintf("group %d is on %s", group, want), func() bool {
		return c.replicas(node, group) == want && !slices.ContainsFunc(c.status(node).Groups[group-1].Replicas, func(r wire.GroupReplica) bool {
			return !r.Serves && c.servers[int(r.Node)] != nil
		})
	})
}

// stores reports whether a file in the data directory of a node contains a text.
func (c *clusterRig) stores(node int, text string) (found string) {
	_ = filepath.WalkDir(c.data(node), func(path string, d fs.DirEntry, _ error) error { // files come and go
		if data, err := os.ReadFile(path); err == nil && strings.Contains(string(data), text) {
			found = path
		}
		return nil
	})
	return found
}

// writeRows inserts rows into gN.t through a node until stop is called, which returns how many the table has.
func (c *clusterRig) writeRows(node, group, from int) (stop func() int) {
	writing, cancel := context.WithCancel(c.ctx)
	var done sync.WaitGroup
	server := c.servers[node]
	done.Go(func() {
		for ; writing.Err() == nil; from++ {
			body, key := fmt.Sprintf(`[{"id": %d}]`, from), http.Header{"Idempotency-Key": {fmt.Sprint("row ", group, "/", from)}}
			if err := ask(c.ctx, server, fmt.Sprintf("/v1/tables/g%d/t/rows?mode=insert", group), body, key, nil); err != nil {
				c.t.Error(err)
				return
			}
		}
	})
	stop = func() int {
		cancel()
		done.Wait()
		return from
	}
	c.t.Cleanup(func() { stop() })
	return stop
}

func (c *clusterRig) wantCount(node, group, rows int) {
	c.t.Helper()
	c.wantQuery(node, fmt.Sprintf("SELECT count(*), max(id) FROM g%d.t", group), fmt.Sprintf("[[%d %d]]", rows, rows-1))
}

func (c *clusterRig) wantRefusal(node int, want string, args ...string) {
	c.t.Helper()
	if out, err := c.command(node, args...); err == nil || !strings.Contains(out, want) {
		c.t.Errorf("kalam cluster %v: %v, want a refusal with %q\n%s", args, err, want, out)
	}
}

func TestPlacedGroupMovesUnderWrites(t *testing.T) {
	t.Parallel()
	const secret = "a value that only group 2 has"
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.placeTable(2, 2)
	c.sql(2, "CREATE TABLE g2.notes (id INT PRIMARY KEY, note TEXT)")
	c.sql(2, "INSERT INTO g2.notes VALUES (1, '"+secret+"')")
	c.sql(2, "FLUSH TABLE g2.notes")
	for _, n := range []int{1, 3} {
		c.wantQuery(n, "SELECT count(*) FROM g2.notes", "[[1]]")
		c.eventually("the table is flushed", func() bool { return c.rows(n, "SELECT count(*) FROM system.data_files") == "[[1]]" })
		c.wantQuery(n, "SELECT list(node ORDER BY node) FROM system.raft_replicas WHERE state = 'active'", "[[[2,3,4]]]")
	}
	if path := c.stores(1, secret); path != "" || c.stores(3, secret) == "" {
		t.Errorf("only nodes 2 to 4 should store the row, but node 1 has it in %q", path)
	}

	stop := c.writeRows(2, 2, 10)
	if out := c.mustCommand(1, "move-group", "2", "--from", "3", "--to", "1"); !strings.Contains(out, "group 2 is on node 1, node 2, node 4") {
		t.Errorf("the move ends with\n%s", out)
	}
	c.mustCommand(1, "move-group", "2", "--from", "3", "--to", "1") // it can be repeated
	c.eventually("node 3 has removed the segments, data files and Raft log of the group", func() bool {
		left, _ := filepath.Glob(filepath.Join(c.data(3), "raft/*/*/tandb/node-2-*"))
		files, _ := filepath.Glob(filepath.Join(c.data(3), "groups/2/segments/*"))
		return len(left)+len(files) == 0 && !strings.Contains(c.stores(3, secret), "/data/")
	})
	c.wantQuery(1, "SELECT note FROM g2.notes", `[["`+secret+`"]]`)
	remove, key := wire.SQLRequest{SQL: "DELETE FROM g2.notes WHERE id = 1"}, http.Header{"Idempotency-Key": {"notes"}}
	c.request(1, remove, key)
	c.sql(1, "DROP TABLE g2.notes")
	if got := c.request(3, remove, key)[0].RowCount; got != 1 { // only other nodes remember the key
		t.Errorf("the repeated DELETE counts %d rows", got)
	}

	c.mustCommand(4, "move-group", "2", "--from", "4", "--to", "3") // back to a node that had it
	rows := stop()
	for _, n := range []int{1, 2, 3} {
		c.wantCount(n, 2, rows)
	}

	for n := 1; n <= 4; n++ {
		c.kill(n)
	}
	c.start(1, 2, 3, 4)
	c.awaitReplicas(4, 2, "1 2 3")
	c.wantCount(3, 2, rows)
}

func TestMoveSurvivesCrashes(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "1,2,3")
	c.placeTable(1, 2)
	stop := c.writeRows(1, 2, 10)
	for _, step := range []struct{ from, to, killed int }{{3, 4, 4}, {4, 3, 4}, {2, 4, 3}} {
		c.mustCommand(1, "move-group", "2", "--from", strconv.Itoa(step.from), "--to", strconv.Itoa(step.to), "--no-wait")
		c.eventually("the move has begun", func() bool { return !strings.Contains(c.replicas(1, 2), "planned") })
		c.kill(step.killed)
		c.start(step.killed)
		c.eventually("the move has ended", func() bool { return !strings.Contains(c.replicas(1, 2), ":") })
	}
	c.awaitReplicas(1, 2, "1 3 4")
	rows := stop()
	for _, n := range []int{1, 3, 4} {
		c.wantCount(n, 2, rows)
	}
}

func TestNoCommandTakesTheMajority(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 5)
	c.mustCommand(1, "add-group", "2", "--nodes", "3,4,5")
	c.mustCommand(1, "add-group", "3", "--nodes", "2")
	c.placeTable(3, 2)
	c.wantRefusal(1, "stays on every node", "move-group", "1", "--from", "2")
	c.wantRefusal(1, "last voter of Raft group 3", "move-group", "3", "--from", "2")
	c.wantRefusal(1, "has Raft group 2 already", "move-group", "2", "--from", "3", "--to", "4")
	c.wantRefusal(1, "rebalance --without 3", "remove", "3")
	c.wantRefusal(1, "there is no node 9", "add-group", "--nodes", "1,9")

	c.kill(5)
	c.leader(1)
	c.wantRefusal(1, "would have no majority: node 5 is down", "move-group", "2", "--from", "4")
	c.wantRefusal(1, "node 5 is down", "move-group", "3", "--to", "5")
	c.mustCommand(1, "rebalance", "--without", "5") // the replica of a dead node moves too
	c.mustCommand(1, "remove", "5")
	c.awaitReplicas(1, 2, "1 3 4")
	c.wantCount(1, 2, 10)

	c.mustCommand(1, "move-group", "3", "--from", "2", "--to", "4") // a sole voter
	c.awaitReplicas(2, 3, "4")
}

func TestReplacedNodeGetsItsPlacedGroupsAgain(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.mustCommand(1, "add-group", "3", "--nodes", "1,2,3")
	c.placeTable(2, 2)
	c.kill(4)
	must(t, os.RemoveAll(c.data(4)))
	c.mustCommand(1, "replace", "4")
	c.start(4)
	c.awaitReplicas(1, 2, "2 3 4")
	c.kill(2)
	c.sql(4, "INSERT INTO g2.t VALUES (10)") // node 4 votes
	c.wantCount(4, 2, 11)
	if got := c.replicas(4, 3); got != "1 2 3" {
		t.Errorf("group 3 is on %s", got)
	}
}

func TestFoundersPlaceTheInitialGroupsAcrossZones(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 3
	c.listNode(4)
	c.env = func(node int) []string {
		return []string{"KALAM_CLUSTER_REPLICAS=2", fmt.Sprint("KALAM_CLUSTER_RACK=zone", (node+1)/2)}
	}
	c.start(1, 2, 3, 4)
	c.eventually("the groups are placed", func() bool { return len(c.replicas(1, 2)) == 3 && len(c.replicas(1, 3)) == 3 })
	c.mustCommand(1, "add-group")
	for i := range 3 {
		c.sql(1, fmt.Sprintf("CREATE SCHEMA s%d", i))
		c.sql(1, fmt.Sprintf("CREATE TABLE s%d.t (id INT PRIMARY KEY)", i))
	}
	c.wantQuery(1, "SELECT min(group_id), count(DISTINCT group_id) FROM system.table_groups WHERE \"table\" = 't'", "[[2 3]]")
	load := map[rune]int{}
	for g := 2; g <= 4; g++ {
		nodes := []rune(c.replicas(1, g))
		if len(nodes) != 3 || nodes[0] > '2' || nodes[2] < '3' {
			t.Fatalf("group %d is on %s, want one node of each zone", g, string(nodes))
		}
		load[nodes[0]]++
		load[nodes[2]]++
	}
	for _, node := range "1234" {
		if load[node] < 1 || load[node] > 2 {
			t.Errorf("node %c has %d of the 6 replicas", node, load[node])
		}
	}
}
