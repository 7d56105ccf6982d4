package system

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/test/process"
)

// tool runs the binary without a server.
func (c *clusterRig) tool() *killRig {
	return &killRig{t: c.t, options: process.Options{Binary: c.binary}}
}

// wantOutput runs the binary, and expects a text in its output.
func (c *clusterRig) wantOutput(succeeds bool, want string, args ...string) {
	c.t.Helper()
	if out, err := c.tool().kalam(args...); (err == nil) != succeeds || !strings.Contains(out, want) {
		c.t.Fatalf("kalam %v: %v, want %q in\n%s", args, err, want, out)
	}
}

// fillGroup creates gN.t with 10 flushed rows and 10 others.
func (c *clusterRig) fillGroup(node, group int) {
	c.t.Helper()
	c.placeTable(node, group)
	c.sql(node, fmt.Sprintf("FLUSH TABLE g%d.t", group))
	c.sql(node, fmt.Sprintf("INSERT INTO g%d.t SELECT range FROM range(10, 20)", group))
}

// backUpAround takes a backup through a node, and calls disturb before the first part that contains a text.
func (c *clusterRig) backUpAround(node int, part string, disturb func()) (dir, output string) {
	c.t.Helper()
	target, err := url.Parse(c.servers[node].URL)
	must(c.t, err)
	reached, resumed, proxy := make(chan struct{}), make(chan struct{}), httputil.NewSingleHostReverseProxy(target)
	reach, resume := sync.OnceFunc(func() { close(reached) }), sync.OnceFunc(func() { close(resumed) })
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, part) {
			reach()
			<-resumed
		}
		proxy.ServeHTTP(w, r)
	}))
	defer s.Close()
	defer resume()
	dir, done := c.t.TempDir(), make(chan struct{})
	go func() {
		defer close(done)
		output, err = c.tool().kalam("backup", dir, "--url", s.URL)
	}()
	select {
	case <-reached:
		disturb()
		resume()
		<-done
	case <-done:
	}
	if err != nil {
		c.t.Fatalf("the backup fails: %v\n%s", err, output)
	}
	return dir, output
}

// regrow starts the data of node 1 as a cluster of one, and adds node 2, which must get all groups.
func (c *clusterRig) regrow(rows map[int]int) {
	c.t.Helper()
	second := c.peers[1]
	c.peers = c.peers[:1]
	c.start(1)
	c.mustCommand(1, "add", second)
	c.peers = append(c.peers, second)
	must(c.t, os.RemoveAll(c.data(2)))
	c.start(2)
	c.awaitRoles(1, "1=voter 2=voter")
	for group, want := range rows {
		if got := c.replicas(2, group); got != "" {
			c.t.Errorf("group %d is still placed on %s", group, got)
		}
		c.sql(2, fmt.Sprintf("INSERT INTO g%d.t VALUES (%d)", group, want))
		c.wantCount(1, group, want+1)
		c.wantCount(2, group, want+1)
	}
	c.wantSameReplicas(2, "[1 2]")
}

func (c *clusterRig) killAll() {
	for node := range c.servers {
		c.kill(node)
	}
}

func TestBackupOfPlacedGroups(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.mustCommand(1, "add-group", "3", "--nodes", "1")
	c.fillGroup(2, 2)
	c.fillGroup(1, 3)
	stop := c.writeRows(2, 2, 20)
	c.tool().mustKalam("backup", t.TempDir(), "--url", c.servers[1].URL)
	rows := map[int]int{2: stop(), 3: 20}

	for _, step := range []struct{ through, from, to int }{{1, 1, 2}, {4, 2, 3}} { // its own replica leaves, and then another node's
		dir, out := c.backUpAround(step.through, "/log/", func() {
			c.mustCommand(1, "move-group", "3", "--from", strconv.Itoa(step.from), "--to", strconv.Itoa(step.to))
			c.eventually("the replica is removed", func() bool { return c.identityOf(step.from).Placed[3].Replica == 0 })
		})
		if !strings.Contains(out, "beginning another backup") {
			t.Errorf("the backup has not noticed the move:\n%s", out)
		}
		data := t.TempDir()
		c.tool().mustKalam("restore", dir, "--data", data)
		c.wantOutput(true, "g3.t: 20 rows", "verify", "--data", data)
	}

	dir, out := c.backUpAround(1, "/state", func() { c.kill(3); c.start(3) })
	if !strings.Contains(out, "beginning another backup") {
		t.Errorf("the backup has not noticed the restart:\n%s", out)
	}
	c.kill(3)
	c.leader(1)
	c.wantOutput(false, "serves Raft group 3", "backup", t.TempDir(), "--url", c.servers[1].URL)

	c.killAll()
	must(t, os.RemoveAll(c.data(1)))
	c.tool().mustKalam("restore", dir, "--data", c.data(1))
	c.regrow(rows)
	c.wantQuery(1, "SELECT count(*) FROM system.cluster WHERE name LIKE 'replicas/%'", "[[0]]")
	c.mustCommand(1, "move-group", "2", "--from", "1")
	c.wantCount(2, 2, rows[2]+1)
}

func TestArchiveOfPlacedGroups(t *testing.T) {
	t.Parallel()
	settings := []string{"KALAM_ARCHIVE_URL=" + t.TempDir(), "KALAM_ARCHIVE_INTERVAL=50ms"}
	c := newPlacedCluster(t, 4, settings...)
	r := &archiveRig{purgeRig: &purgeRig{clusterRig: c, node: 1}, settings: settings}
	c.mustCommand(1, "transfer", "1")
	r.awaitArchived()
	ranges := len(r.ranges())

	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4") // after the base backup, and not on the leader
	c.fillGroup(2, 2)
	moments := map[string]int{archiveTime(): 20}
	stop := c.writeRows(2, 2, 20)
	c.mustCommand(1, "add-group", "3", "--nodes", "2,3")
	c.fillGroup(2, 3)
	c.mustCommand(1, "move-group", "3", "--from", "3", "--to", "4")
	c.mustCommand(1, "add-group", "4", "--nodes", "1")
	c.mustCommand(1, "transfer", "3") // it lacks group 3, and must continue the run
	rows := stop()
	c.sql(2, "FLUSH TABLE g2.t")
	moments[archiveTime()] = rows
	r.awaitArchived()
	r.wantRanges(ranges)
	if files, _ := filepath.Glob(filepath.Join(c.data(1), "data", "g2*", "*")); len(files) > 0 {
		t.Errorf("node 1 has kept %v", files)
	}
	check := func(to string, want ...string) {
		data := t.TempDir()
		r.tool().mustKalam("restore", "--to", to, "--data", data)
		for _, line := range want {
			c.wantOutput(true, line, "verify", "--data", data)
		}
	}
	for to, want := range moments {
		check(to, fmt.Sprintf("g2.t: %d rows", want))
	}

	c.killAll()
	r.settings[0] = "KALAM_ARCHIVE_URL=" + t.TempDir() // no node has all groups for its base backup
	c.env = func(int) []string { return r.settings }
	c.start(1, 2, 3, 4)
	r.awaitArchived()
	check("latest", fmt.Sprintf("g2.t: %d rows", rows), "g3.t: 20 rows")
}

// changeFirstFrame stops a node and changes the timestamp of the first change of the only table in a group,
// without leaving a wrong checksum.
func (c *clusterRig) changeFirstFrame(node, group int) {
	c.t.Helper()
	must(c.t, c.servers[node].Stop(c.ctx))
	delete(c.servers, node)
	segments := filepath.Join(c.data(node), "groups", strconv.Itoa(group), "segments")
	paths, _ := filepath.Glob(filepath.Join(segments, "?????????", "*", "00000000000000000000.log"))
	var table uint32
	var id uint16
	_, err := fmt.Sscanf(strings.TrimPrefix(paths[0], segments), "/%d/%d/", &table, &id)
	must(c.t, err)
	data, err := os.ReadFile(paths[0])
	must(c.t, err)
	data[29] ^= 1
	partition := binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint32(nil, table), id)
	covered := slices.Concat(partition, data[8:8+binary.LittleEndian.Uint32(data)])
	binary.LittleEndian.PutUint32(data[4:], crc32.Checksum(covered, crc32.MakeTable(crc32.Castagnoli)))
	must(c.t, os.WriteFile(paths[0], data, 0o600))
}

func TestVerifyAndReplaceWithPlacedGroups(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.mustCommand(1, "add-group", "3", "--nodes", "1,3")
	c.fillGroup(2, 2)
	c.wantSameReplicas(1, "[1 2 3 4]")

	c.changeFirstFrame(4, 2)
	c.wantOutput(true, "does not have Raft group 3", "verify", "--data", c.cloneOf(2))
	c.start(4)
	c.awaitReplicas(1, 2, "2 3 4")
	c.wantOutput(false, "node 4 has diverged, and is being rebuilt", "verify", "--url", c.servers[1].URL)
	c.awaitRebuilt(4, 1, "g2.t")
	c.eventually("node 4 has a new replica of group 2", func() bool { return c.identityOf(4).Placed[2].Voter })
	c.awaitReplicas(1, 2, "2 3 4")
	c.wantSameReplicas(1, "[1 2 3 4]")

	c.kill(3)
	c.leader(1)
	c.wantRefusal(2, "Raft group 3 would have no majority", "replace", "3")
	c.start(3)
	c.awaitReplicas(1, 3, "1 3")

	c.kill(4)
	c.leader(1)
	for _, node := range []int{2, 3} {
		files, _ := filepath.Glob(filepath.Join(c.data(node), "data", "*", "*", "*.parquet"))
		damageFile(t, files[0])
	}
	c.wantRefusal(1, "only copy of 1 data file (g2.t)", "replace", "4")
}

// cloneOf restarts a node, and returns a copy of its data directory.
func (c *clusterRig) cloneOf(node int) string {
	c.t.Helper()
	must(c.t, c.servers[node].Stop(c.ctx))
	dir := filepath.Join(c.t.TempDir(), "clone")
	c.copyTree(c.data(node), dir)
	c.start(node)
	return dir
}

func TestRecoverWithPlacedGroups(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.mustCommand(1, "add-group", "3", "--nodes", "1,2,3")
	c.mustCommand(1, "add-group", "4", "--nodes", "1,2,3")
	for group := 2; group <= 4; group++ {
		c.fillGroup(2, group)
	}
	must(t, c.servers[3].Stop(c.ctx)) // its state is then partly in a checkpoint, and partly in the Raft log
	c.start(3)
	c.awaitReplicas(1, 2, "2 3 4")
	c.wantCount(1, 4, 20)
	c.kill(1)
	c.leader(2)
	c.sql(3, "INSERT INTO g2.t VALUES (20)")
	c.sql(3, "INSERT INTO g3.t VALUES (20)") // node 1 has an older replica
	c.killAll()

	own := []string{"cluster", "recover", "--data", c.data(1)}
	c.wantOutput(false, "no complete replica of Raft group 2 (g2.t)", append(own, "--accept-data-loss")...)
	c.wantOutput(false, "and all rows in Raft group 2 (g2.t)", append(own, "--give-up-groups", "2")...)
	c.wantOutput(false, "omit it from --give-up-groups", append(own, "--give-up-groups", "2,3")...)
	c.wantOutput(false, "which is being recovered", append(own, "--with", c.data(1))...)

	alone := filepath.Join(c.dir, "alone")
	c.copyTree(c.data(1), alone)
	c.wantOutput(true, "g2.t is empty", "cluster", "recover", "--data", alone, "--give-up-groups", "2", "--accept-data-loss")
	c.wantOutput(true, "g3.t: 20 rows", "verify", "--data", alone)
	c.wantOutput(false, "it belongs to cluster", append(own, "--with", alone)...)

	c.wantOutput(true, "recovered position", append(own, "--with", c.data(3), "--accept-data-loss")...)
	c.regrow(map[int]int{2: 21, 3: 21, 4: 20})
}
