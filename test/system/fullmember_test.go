package system

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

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
