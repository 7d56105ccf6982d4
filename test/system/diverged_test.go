package system

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log/datadir"
)

const createD = `CREATE TABLE d (id BIGINT PRIMARY KEY) WITH (partitions = 1); INSERT INTO d VALUES (1)`

// newReplicatedRig starts one voter and the read replica 2, which have the table d.
func newReplicatedRig(t *testing.T) *clusterRig {
	t.Helper()
	c, raft := newGrowingRig(t)
	c.groups = 2
	c.start(1)
	c.sql(1, createD)
	c.mustCommand(1, "add", "--read-replica", "2="+raft[2])
	c.start(2)
	c.wantQuery(2, "SELECT id FROM d", "[[1]]")
	return c
}

// The voter loses an entry that the read replica has applied, as could happen in release 0.4.
func TestReplicaWithALostWriteIsRebuilt(t *testing.T) {
	t.Parallel()
	c := newReplicatedRig(t)
	link, otherDisk := filepath.Join(c.data(2), "raft"), filepath.Join(c.dir, "other")
	c.kill(2)
	must(t, os.Rename(link, otherDisk))
	must(t, os.Symlink(otherDisk, link))
	c.start(2)
	c.wantQuery(2, "SELECT id FROM d", "[[1]]")
	before := filepath.Join(c.dir, "before")
	c.servers[1].Signal(syscall.SIGSTOP)
	c.copyTree(c.data(1), before)
	c.servers[1].Signal(syscall.SIGCONT)
	c.sql(2, "INSERT INTO d VALUES (2)")
	c.kill(1)
	must(t, os.RemoveAll(c.data(1)))
	must(t, os.Rename(before, c.data(1)))
	c.start(1)
	c.sql(1, "INSERT INTO d VALUES (3)")

	c.awaitRebuilt(2, 1, "which the leader does not have")
	c.awaitRoles(1, "1=voter 2=read_replica")
	c.wantQuery(2, "SELECT list(id ORDER BY id) FROM d", "[[[1,3]]]")
	c.wantSameReplicas(1, "[1 2]")

	if target, err := os.Readlink(link); target != otherDisk {
		t.Errorf("the Raft log has left its disk: %v", err)
	}
	must(t, os.RemoveAll(filepath.Join(c.data(2), "diverged.2")))
	if c.problemOf(2, 1) != "" || !c.exports(2, "kalam_node_diverged 0") {
		t.Errorf("without the old replica, node 2 has the problem %q", c.problemOf(2, 1))
	}
}

// A transfer of release 0.4 has left a replica with the leader's state and a change of its own.
func TestHiddenDivergenceIsFoundAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	for name, roles := range map[string]string{"read replica": "1=voter 2=read_replica", "voter": "1=voter 2=voter"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newReplicatedRig(t)
			if name == "voter" {
				c.mustCommand(1, "promote", "2")
				c.eventually("node 2 has recorded that it votes", func() bool { return c.identityOf(2).Voter })
			}
			c.changeSegment(2)
			must(t, datadir.UpdateIdentity(vfs.Default, c.data(2), c.identityOf(2), func(id *datadir.Identity) { id.Compared = false }))
			c.start(2)
			c.awaitRebuilt(2, 1, "it differs from node 1 in default.d, changes 0 to 0 of partition 0")
			c.awaitRoles(1, roles)
			c.wantSameReplicas(2, "[1 2]")
		})
	}
}

func TestEqualReplicaIsComparedOnlyOnce(t *testing.T) {
	t.Parallel()
	c := newReplicatedRig(t)
	if !c.identityOf(2).Compared {
		t.Error("a node that joins an upgraded cluster has to be compared")
	}
	c.kill(2)
	must(t, datadir.UpdateIdentity(vfs.Default, c.data(2), c.identityOf(2), func(id *datadir.Identity) { id.Compared = false }))
	c.start(2)
	c.mustCommand(1, "promote", "2")
	if id := c.identityOf(2); !id.Compared || id.Replica != 2 {
		t.Errorf("node 2 votes as %+v", id)
	}
}

func TestVerifyComparesSegments(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 2
	c.start(1, 2, 3)
	c.sql(1, createD)
	c.wantQuery(3, "SELECT id FROM d", "[[1]]")
	c.changeSegment(3)
	c.start(3)
	c.verifyFails(3, "DIFFERS default.d, changes 0 to 0 of partition 0: one value on nodes 1, 2; another value on node 3",
		": 1 differences", "PROBLEM node 3 has diverged, and is being rebuilt")
	c.awaitRebuilt(3, 1, "it differs from node 1")
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	c.wantSameReplicas(1, "[1 2 3]")
}

// A diverged leader has flushed its own change, and copied it to a node that joined later.
func TestDivergenceThatHasSpread(t *testing.T) {
	t.Parallel()
	c, raft := newGrowingRig(t)
	c.start(1)
	c.sql(1, createD)
	for _, node := range []int{2, 3} {
		c.mustCommand(1, "add", fmt.Sprintf("%d=%s", node, raft[node]))
		c.start(node)
	}
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	for _, node := range []int{2, 3} {
		c.wantQuery(node, "SELECT id FROM d", "[[1]]")
		c.changeSegment(node)
		c.start(node)
	}
	c.mustCommand(1, "transfer", "2")
	c.sql(2, "FLUSH TABLE d")
	c.eventually("the flush is committed", func() bool { return c.rows(1, "SELECT count(*) FROM system.data_files") == "[[1]]" })
	c.verifyFails(1, "PROBLEM the voters do not agree")
	if !strings.Contains(c.problemOf(1, 2), "the data of the voters differ") || !c.exports(1, "kalam_node_diverged 1") {
		t.Errorf("node 1 has the problem %q", c.problemOf(1, 2))
	}

	for _, node := range []int{2, 3} {
		c.changeSegment(node) // back to the change of node 1
		c.start(node)
	}
	c.verifyFails(1, "differs from the log at offset 0 of partition 0", "default.d has now been repaired")
	c.wantSameReplicas(1, "[1 2 3]")
	if c.problemOf(1, 2) != "" {
		t.Errorf("node 1 still has the problem %q", c.problemOf(1, 2))
	}
}

func (c *clusterRig) identityOf(node int) datadir.Identity {
	c.t.Helper()
	id, err := datadir.ReadIdentity(vfs.Default, c.data(node))
	must(c.t, err)
	return id
}

// changeSegment stops a node and changes the timestamp of the first change of d, without leaving a
// wrong checksum. log/FORMAT.md describes the frame.
func (c *clusterRig) changeSegment(node int) {
	c.t.Helper()
	must(c.t, c.servers[node].Stop(c.ctx))
	delete(c.servers, node)
	const table, segment = 1000, "segments/1000/0/00000000000000000000.log"
	others, _ := filepath.Glob(filepath.Join(c.data(node), "groups", "*", segment))
	path := append(others, filepath.Join(c.data(node), segment))[0]
	data, err := os.ReadFile(path)
	must(c.t, err)
	data[29] ^= 1
	partition := append(binary.LittleEndian.AppendUint32(nil, table), 0, 0)
	covered := slices.Concat(partition, data[8:8+binary.LittleEndian.Uint32(data)])
	binary.LittleEndian.PutUint32(data[4:], crc32.Checksum(covered, crc32.MakeTable(crc32.Castagnoli)))
	must(c.t, os.WriteFile(path, data, 0o600))
}

// problemOf returns the problem of a node in the status of another.
func (c *clusterRig) problemOf(node, at int) string {
	c.t.Helper()
	nodes := c.status(at).Nodes
	return nodes[slices.IndexFunc(nodes, func(n wire.ClusterNode) bool { return n.Node == uint64(node) })].Problem
}

// awaitRebuilt waits until a node serves a new replica, and checks that it reports the old one.
func (c *clusterRig) awaitRebuilt(node, at int, reason string) {
	c.t.Helper()
	old := filepath.Join(c.data(node), fmt.Sprint("diverged.", node))
	c.eventually("the node is rebuilt", func() bool {
		return strings.Contains(c.problemOf(node, at), "had diverged and was replaced; delete "+old) &&
			c.servers[node].Call(c.ctx, http.MethodGet, "/ready", "", nil, nil, nil) == nil
	})
	if id, err := datadir.ReadIdentity(vfs.Default, old); err != nil || !strings.Contains(id.Diverged, reason) {
		c.t.Errorf("the old replica has the identity %+v, %v", id, err)
	}
	if !strings.Contains(c.servers[node].Output(), reason) || !c.exports(node, "kalam_node_diverged 1") {
		c.t.Errorf("the log or the metric does not report the divergence:\n%s", c.servers[node].Output())
	}
}

func (c *clusterRig) wantSameReplicas(at int, nodes string) {
	c.t.Helper()
	out, errs, code := runBinary(c.t, "verify", "--url", c.servers[at].URL)
	if code != 0 || !strings.Contains(out, "of nodes "+nodes) {
		c.t.Errorf("verify exits with %d:\n%s%s", code, out, errs)
	}
}
