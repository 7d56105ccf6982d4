package system

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/test/fixture"
)

// damageFile changes a byte of a file and keeps its size. It returns the former contents.
func damageFile(t *testing.T, path string) []byte {
	t.Helper()
	intact, err := os.ReadFile(path)
	must(t, err)
	damaged := bytes.Clone(intact)
	damaged[len(damaged)/2] ^= 1
	must(t, os.WriteFile(path, damaged, 0o600))
	return intact
}

// copyTree replaces to by a copy of from.
func (c *clusterRig) copyTree(from, to string) {
	c.t.Helper()
	must(c.t, os.RemoveAll(to))
	must(c.t, exec.CommandContext(c.ctx, "cp", "-a", from, to).Run())
}

// leaveUnsyncedSegment adds to node 1 the first segment of system.cluster in the third group. This
// simulates a recovery that was killed before it synced the state.
func (c *clusterRig) leaveUnsyncedSegment() {
	c.t.Helper()
	other, segment := filepath.Join(c.dir, "other"), filepath.FromSlash("groups/3/segments/12")
	c.copyTree(c.data(1), other)
	c.runbookStep(1, "kalam cluster recover --accept-data-loss --data "+other)
	c.copyTree(filepath.Join(other, segment), filepath.Join(c.data(1), segment))
}

// TestRecoverWithADamagedFile also interrupts the recovery at several steps.
func TestRecoverWithADamagedFile(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.groups = 3
	c.start(1)
	c.sql(1, createM+"; CREATE TABLE app.a (id BIGINT PRIMARY KEY); INSERT INTO app.a VALUES (7)")
	c.insert(1, 0, 10)
	path := c.flush(1)[0]
	c.kill(1) // before a checkpoint references the file
	damageFile(t, filepath.Join(c.data(1), path))
	c.refused(1, "KALAM_CLUSTER_NODE_ID=2 kalam cluster recover", "those of node 1, cluster.node_id is 2")
	c.refused(1, "KALAM_CLUSTER_GROUPS=2 kalam cluster recover", "have 3 Raft groups")
	c.refused(1, "kalam cluster recover", "1 data file (app.m) of which it has no intact copy")

	id, err := datadir.ReadIdentity(vfs.Default, c.data(1))
	must(t, err)
	c.leaveUnsyncedSegment()
	for _, reached := range []datadir.Recovery{{}, {Replayed: true, Term: 100}} {
		id.Recovery = &reached
		must(t, datadir.WriteIdentity(vfs.Default, c.data(1), id))
		c.refusesToStart(1, "was interrupted")
		c.refused(1, "kalam cluster recover", "to finish it")
		if out, err := c.shell(1, "kalam cluster recover --accept-data-loss"); err != nil || !strings.Contains(out, "1 data file (app.m)") {
			t.Fatalf("%v: %s", err, out)
		}
	}
	c.start(1)
	c.start(2, 3)
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	if got := c.rows(3, "SELECT id FROM app.a"); got != "[[7]]" {
		t.Errorf("app.a has %s", got)
	}
	c.sql(2, "REPAIR TABLE app.m") // unless the new nodes have caused that already
	c.wantRows(2, "[[10 45]]")
	c.runbookStep(1, `kalam verify --url "$KALAM_URL"`)
	damageFile(t, filepath.Join(c.data(3), strings.Trim(c.rows(3, "SELECT path FROM system.data_files"), `[]"`)))
	c.verifyFails(1, "PROBLEM node 3: it has no intact copy of 1 data file (app.m)")
}

// Neither a removal nor a recovery leaves a damaged replica as the only one.
func TestDamagedReplicaIsNoCopy(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.start(1)
	c.start(2)
	c.awaitRoles(1, "1=voter 2=voter")
	c.sql(1, createM)
	c.insert(1, 0, 10)
	c.wantRows(2, "[[10 45]]")
	must(t, c.servers[2].Stop(c.ctx)) // writes the state to its files
	c.start(2)
	c.insert(1, 10, 20)
	c.wantRows(2, "[[20 190]]")
	// damage changes a byte near the start of the first matching file, in place. A second call undoes it.
	damage := func(pattern string) string {
		paths, err := filepath.Glob(filepath.Join(c.data(2), pattern))
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s: %v, %v", pattern, paths, err)
		}
		f, err := os.OpenFile(paths[0], os.O_RDWR, 0)
		must(t, err)
		defer f.Close()
		b := make([]byte, 1)
		_, err = f.ReadAt(b, 40)
		must(t, err)
		_, err = f.WriteAt([]byte{^b[0]}, 40)
		must(t, err)
		return filepath.Base(paths[0])
	}
	const segment, state = "segments/1000/*/*.log", "state/*.sst"
	for i, pattern := range []string{segment, state, "raft/*/*/tandb/*/*.log"} {
		c.refused(1+i%2, "kalam cluster remove 1", damage(pattern))
		damage(pattern)
	}

	c.runbookStep(1, "kalam cluster add 3="+fixture.FreeAddress(t))
	damage(segment)
	c.runbookStep(1, "kalam cluster remove 3")
	c.verifyFails(1, "PROBLEM node 2: check app.m")
	c.kill(1)
	c.kill(2)
	c.refused(2, "kalam cluster recover --accept-data-loss", "check app.m")
	damage(segment)
	c.refused(2, "kalam cluster recover", "recovering from node 2 gives up")
	c.refused(2, "kalam cluster recover --accept-data-loss", damage(state))
}

func TestRecoverFromARemovedNode(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.start(1)
	c.start(2)
	c.awaitRoles(1, "1=voter 2=voter")
	c.sql(1, createM)
	c.insert(1, 0, 10)
	c.eventually("the removal advises to keep the directory", func() bool {
		out, _ := c.shell(2, "kalam cluster remove 1")
		return strings.Contains(out, "Keep the data directory of node 1")
	})
	c.kill(1)
	c.kill(2)
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	c.wantRows(1, "[[10 45]]")
}

// A node that has received a group as a snapshot cannot rebuild that group from its Raft log.
func TestLostDirectoryOfATransferredGroup(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.groups = 2
	c.start(1)
	c.sql(1, createM+"; CREATE TABLE app.a (id BIGINT PRIMARY KEY); INSERT INTO app.a VALUES (7)")
	c.kill(1)
	c.runbookStep(1, "kalam cluster recover --accept-data-loss") // empties the Raft logs
	c.start(1)
	c.start(2)
	c.kill(2)
	lost := filepath.Join(c.data(2), "groups", "2")
	must(t, os.RemoveAll(lost))
	_, err := c.launch(2, "")
	for _, want := range []string{lost, "directory of a Raft group is missing", "kalam cluster replace"} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "goroutine ") {
			t.Errorf("the start returns %v, want %q", err, want)
		}
	}
}
