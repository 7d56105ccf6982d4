package system

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

const createM = "CREATE SCHEMA app; CREATE TABLE app.m (id BIGINT PRIMARY KEY, v TEXT)"

// newGrowingRig uses the settings of deployments/kubernetes/one, except for cluster.auto_init. Only
// node 1 is in cluster.peers, and the others join automatically. raft holds their addresses.
func newGrowingRig(t *testing.T) (c *clusterRig, raft map[int]string) {
	t.Helper()
	c, raft = newClusterRig(t), map[int]string{}
	for i, p := range c.peers {
		_, raft[i+1], _ = strings.Cut(p, "=")
	}
	c.peers = c.peers[:1]
	c.env = func(node int) []string {
		return []string{"KALAM_CLUSTER_JOIN=true", "KALAM_CLUSTER_RAFT=" + raft[node]}
	}
	return c, raft
}

// shell runs a command line with the settings of a node, as on its machine.
func (c *clusterRig) shell(node int, line string) (string, error) {
	line = strings.ReplaceAll(strings.ReplaceAll(line, "/var/lib/kalam", c.data(node)), " --config /etc/kalam/kalam.toml", "")
	for i, p := range c.peers {
		_, address, _ := strings.Cut(p, "=")
		line = strings.ReplaceAll(line, fmt.Sprintf("db-%d:2901", i+1), address)
	}
	cmd := exec.CommandContext(c.ctx, "bash", "-c", fmt.Sprintf(`kalam() { %q "$@"; }; %s`, c.binary, line))
	cmd.Env = slices.Concat(os.Environ(), c.options(node, "").Env, []string{"KALAM_SERVER_DATA=" + c.data(node), "KALAM_URL=http://" + c.http[node]})
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// refused checks that a command line fails with the given message.
func (c *clusterRig) refused(node int, line, want string) {
	c.t.Helper()
	for {
		out, err := c.shell(node, line)
		if err != nil && strings.Contains(out, want) {
			return
		}
		if c.ctx.Err() != nil || !strings.Contains(out, "did not answer in time") {
			c.t.Fatalf("%s: %v, want %q\n%s", line, err, want, out)
		}
	}
}

// refusesToStart checks that a node exits with the given message.
func (c *clusterRig) refusesToStart(node int, want string) {
	c.t.Helper()
	s, err := c.launch(node, "")
	if err == nil {
		s.Kill()
		c.t.Fatalf("node %d has started, want %q", node, want)
	}
	if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "panic") {
		c.t.Fatalf("node %d: %v, want %q", node, err, want)
	}
}

var runbookLine = regexp.MustCompile(`^(?:sudo (?:-u kalam )?)?(.+?) +# on (db-\d(?: and db-\d)?)`)

// runbook runs this test's commands from docs/operate/recover.md, each on the machines named in its
// comment.
func (c *clusterRig) runbook() {
	t := c.t
	t.Helper()
	for _, b := range page.RunBy(t, "../..", "docs/operate/recover.md") {
		for line := range strings.Lines(b.Text) {
			m := runbookLine.FindStringSubmatch(line)
			if m == nil {
				c.t.Fatalf("%s:%d: %q names no machine", b.Page, b.Line, line)
			}
			for host := range strings.SplitSeq(m[2], " and ") {
				c.runbookStep(int(host[len("db-")]-'0'), m[1])
			}
		}
	}
}

func (c *clusterRig) runbookStep(node int, line string) {
	c.t.Helper()
	switch line {
	case "systemctl start kalam":
		c.start(node)
	case "systemctl stop kalam":
		if c.servers[node] != nil {
			c.kill(node) // harsher than systemd
		}
	default:
		var out string
		var err error
		c.eventually(line, func() bool {
			out, err = c.shell(node, line)
			return !strings.Contains(out, "did not answer in time")
		})
		if err != nil && !strings.Contains(out, "is a member already") {
			c.t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
}

// awaitRoles waits until node reports these roles, in which the leader counts as a voter.
func (c *clusterRig) awaitRoles(node int, want string) {
	c.t.Helper()
	c.eventually("the roles are "+want, func() bool {
		var roles []string
		for _, n := range c.status(node).Nodes {
			if n.Up {
				roles = append(roles, fmt.Sprint(n.Node, "=", strings.NewReplacer("leader", "voter", "follower", "voter").Replace(n.Role)))
			}
		}
		return strings.Join(roles, " ") == want
	})
}

func (c *clusterRig) wantRows(node int, want string) {
	c.t.Helper()
	if got := c.rows(node, "SELECT count(*), sum(id) FROM app.m"); got != want {
		c.t.Errorf("node %d has %s, want %s", node, got, want)
	}
}

// flush writes app.m to Parquet and returns the file paths relative to the data directory.
func (c *clusterRig) flush(node int) (paths []string) {
	c.t.Helper()
	c.sql(node, "FLUSH TABLE app.m")
	c.eventually("the flush is done", func() bool {
		return c.rows(node, "SELECT count(*) FROM system.jobs WHERE state = 'completed'") == "[[1]]"
	})
	for _, row := range c.sql(node, "SELECT path FROM system.data_files")[0].Rows {
		paths = append(paths, strings.Trim(string(row[0]), `"`))
	}
	return paths
}

// background starts a node that is not expected to become ready yet. The function waits until it
// is, or kills it if kill is set.
func (c *clusterRig) background(node int) func(kill bool) {
	ctx, cancel := context.WithCancel(c.ctx)
	done, options := make(chan struct{}), c.options(node, "")
	var s *process.Server
	var err error
	go func() {
		defer close(done)
		s, err = process.Start(ctx, options)
	}()
	c.t.Cleanup(func() {
		cancel()
		if <-done; s != nil {
			s.Kill()
		}
	})
	return func(kill bool) {
		c.t.Helper()
		if kill {
			cancel()
		}
		<-done
		switch {
		case kill && (err == nil || strings.Contains(err.Error(), "panic")):
			c.t.Fatalf("node %d has not waited: %v", node, err)
		case !kill && err != nil:
			c.t.Fatalf("node %d: %v", node, err)
		case !kill:
			c.servers[node] = s
		}
	}
}

// awaitReason waits until /ready of a node fails with a reason.
func (c *clusterRig) awaitReason(node int, want string) {
	c.t.Helper()
	c.eventually(fmt.Sprintf("node %d says %q", node, want), func() bool {
		r, _ := http.NewRequestWithContext(c.ctx, http.MethodGet, "http://"+c.http[node]+"/ready", http.NoBody)
		reply, err := http.DefaultClient.Do(r)
		if err != nil {
			return false
		}
		defer reply.Body.Close()
		body, _ := io.ReadAll(reply.Body)
		return reply.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), want)
	})
}

// The first node of an expanded cluster lists only itself as a peer, and loses its disk. Then
// another node changes its address.
func TestWipedFirstNode(t *testing.T) {
	t.Parallel()
	c, raft := newGrowingRig(t)
	c.start(1, 2, 3)
	c.sql(1, createM)
	c.insert(1, 0, 10)
	c.awaitRoles(2, "1=voter 2=voter 3=voter")
	c.kill(1)
	must(t, os.RemoveAll(c.data(1)))
	if out, err := c.shell(1, "kalam cluster init"); err != nil { // a second mistake
		t.Fatal(out)
	}
	c.refusesToStart(1, "kalam cluster replace 1")
	c.mustCommand(2, "replace", "1")
	c.start(1)
	c.wantRows(1, "[[10 45]]")
	c.awaitRoles(2, "1=voter 2=voter 3=voter")

	c.kill(3)
	c.kill(2) // without node 3 there is no majority that could store its address
	raft[3] = fixture.FreeAddress(t)
	c.start(3)
	c.insert(3, 10, 20)
	c.start(2)
	c.wantRows(2, "[[20 190]]")
	if got := c.rows(2, "SELECT raft FROM system.nodes WHERE node_id = 3"); !strings.Contains(got, raft[3]) {
		t.Errorf("node 3 is at %s, want %s", got, raft[3])
	}
}

// TestReplaceANode initializes a cluster manually, tries commands with the wrong node IDs, and
// follows the runbook.
func TestReplaceANode(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.env = func(int) []string { return []string{"KALAM_CLUSTER_AUTO_INIT=false"} }
	waiting := []func(bool){c.background(1), c.background(2), c.background(3)}
	c.awaitReason(1, "kalam cluster init")
	c.runbookStep(2, "kalam cluster init")
	for _, wait := range waiting {
		wait(false)
	}
	c.refused(1, "kalam cluster init", "founded only once")
	c.sql(1, createM)
	c.insert(1, 0, 10)
	c.kill(3)
	c.refused(1, "kalam cluster replace 2", "node 2 is running with its data")
	c.refused(1, "kalam cluster remove 2 --accept-data-loss", "without a majority")
	c.refused(1, "kalam cluster remove 1", "without a majority")
	c.refused(1, "kalam cluster transfer 3", "node 3 is down")
	c.refused(1, "kalam cluster add 4=db-2:2901", "is the address of node 2")
	c.refused(1, "kalam cluster add 4=127.0.0.1:99999", "is no address")
	c.runbook()
	c.wantRows(3, "[[10 45]]")
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	if kept, err := filepath.Glob(c.data(3) + ".*/node"); len(kept) != 1 {
		t.Errorf("the runbook has kept no copy of the directory: %v", err)
	}
}

func TestFollowerFromADiskSnapshot(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.start(1)
	c.sql(1, createM)
	env := c.env // use a read replica: an election would reset the leader's record of its progress
	c.env = func(node int) []string { return append(env(node), "KALAM_CLUSTER_READ_REPLICA=true") }
	c.start(2)
	c.kill(2)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	must(t, exec.CommandContext(c.ctx, "cp", "-a", c.data(2), snapshot).Run())
	c.start(2)
	c.insert(2, 0, 10)
	c.kill(2)
	must(t, os.RemoveAll(c.data(2)))
	must(t, os.Rename(snapshot, c.data(2)))
	c.refusesToStart(2, "is older than this node's last run")
}

func TestNewNodeWaitsForDataFiles(t *testing.T) {
	t.Parallel()
	c, _ := newGrowingRig(t)
	c.start(1)
	c.sql(1, createM)
	c.insert(1, 0, 10)
	path := c.flush(1)[0]
	file := filepath.Join(c.data(1), path)
	must(t, os.Rename(file, filepath.Join(c.dir, "aside")))
	must(t, os.Symlink(file, file)) // node 1 fails to send it
	wait := c.background(2)
	c.awaitReason(2, "data files")
	if role := c.status(1).Nodes[1].Role; role != "learner" {
		t.Errorf("node 2 is a %s without its data files", role)
	}
	c.refused(1, "kalam cluster remove 1", "the last one that votes")
	must(t, os.Rename(filepath.Join(c.dir, "aside"), file))
	wait(false)
	c.awaitRoles(1, "1=voter 2=voter")

	const onlyCopy = "node 1 may have the only copy of 1 data file (app.m)"
	copied := filepath.Join(c.data(2), path)
	intact := damageFile(t, copied)
	c.refused(1, "kalam cluster remove 1", onlyCopy)
	c.eventually("the damaged file is replaced", func() bool {
		now, _ := os.ReadFile(copied)
		return bytes.Equal(now, intact)
	})
	must(t, os.Remove(copied))
	c.refused(2, "kalam cluster remove 1", onlyCopy)
	if out, err := c.shell(1, "kalam cluster remove 1 --accept-data-loss"); err != nil || !strings.Contains(out, "seen from node 2") {
		t.Fatalf("%v: %s", err, out)
	}
	if nodes := c.status(2).Nodes; len(nodes) != 1 {
		t.Errorf("the nodes are %+v", nodes)
	}
}

// TestLoseTheMajority kills all nodes right after a write, and recovers from one.
func TestLoseTheMajority(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 3
	c.start(1, 2, 3)
	c.sql(1, createM+"; CREATE TABLE app.a (id BIGINT PRIMARY KEY); CREATE TABLE app.b (id BIGINT PRIMARY KEY)")
	c.insert(1, 0, 10)
	c.flush(1)
	former := c.status(1).Cluster
	c.refused(1, "kalam cluster recover --accept-data-loss", "another process uses")
	c.kill(3)
	c.sql(2, "INSERT INTO app.a VALUES (1)") // every majority now includes node 1
	c.sql(2, "INSERT INTO app.b VALUES (2)")
	c.insert(2, 10, 20)
	c.kill(1)
	c.refused(1, "kalam cluster recover --accept-data-loss", "other nodes of the cluster are running: [2]")
	c.kill(2)
	c.refused(1, "kalam cluster recover", "the writes after position 1:")
	aside := filepath.Join(c.dir, "aside")
	must(t, exec.CommandContext(c.ctx, "cp", "-a", c.data(3), aside).Run())

	c.runbook()
	c.awaitRoles(1, "1=voter 2=voter 3=voter")
	if now := c.status(1).Cluster; now == former {
		t.Errorf("the cluster has kept its id %s", now)
	}
	c.insert(3, 20, 30)
	c.wantRows(2, "[[30 435]]")
	if got := c.rows(3, "SELECT a.id + b.id FROM app.a a, app.b b"); got != "[[3]]" {
		t.Errorf("the tables of the other groups have %s", got)
	}

	// A former member returns with the same node ID and replica ID as a current member.
	c.kill(3)
	must(t, os.Rename(c.data(3), aside+"2"))
	must(t, os.Rename(aside, c.data(3)))
	c.refusesToStart(3, "belong to cluster "+former)
	peers := c.peers
	c.peers = []string{"1=" + fixture.FreeAddress(t), "2=" + fixture.FreeAddress(t), peers[2]} // inbound connections only
	wait := c.background(3)
	c.eventually("node 1 knows who answers", func() bool { return strings.Contains(c.status(1).Nodes[2].Problem, former) })
	c.insert(1, 30, 31)
	wait(true)
	c.peers = peers
	must(t, os.RemoveAll(c.data(3)))
	must(t, os.Rename(aside+"2", c.data(3)))
	c.start(3)
	c.verifyAll()
}

// Nodes that add themselves concurrently can interrupt each other between two Raft groups.
func TestNodesJoinConcurrently(t *testing.T) {
	t.Parallel()
	c, raft := newGrowingRig(t)
	c.groups, raft[4] = 8, fixture.FreeAddress(t)
	c.start(1)
	c.sql(1, createM)
	c.insert(1, 0, 10)
	c.start(2, 3, 4)
	c.awaitRoles(1, "1=voter 2=voter 3=voter 4=voter")
	c.wantRows(4, "[[10 45]]")
}
