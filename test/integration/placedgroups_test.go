package integration

import (
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// cluster runs a subcommand of kalam cluster.
func (n *groupedNode) cluster(args string) {
	n.t.Helper()
	if out, errs, code := command(n.t, "", strings.Fields("cluster "+args+" --url "+n.url)...); code != 0 {
		n.t.Fatalf("%s: %s%s", args, out, errs)
	}
}

func TestLatestIncludesTheGroupsOnOtherNodes(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, nil)
	front := nodes[0]
	front.cluster("move-group 2 --from 1")
	front.await(`SELECT leader IN (2, 3) FROM system.raft_groups WHERE group_id = 2`, "true")
	leader := front.leaderOf(2)
	resume := nodes[leader-1].block(2) // it is the first choice of the front
	nodes[4-leader].sql(`INSERT INTO g2.t VALUES (1, 0)`)
	time.AfterFunc(time.Second, resume)
	if got := front.sql(`SELECT count(*) + 70 FROM g2.t`, "--at-least", "latest"); !strings.Contains(got, "71") {
		t.Errorf("the read misses an acknowledged write:\n%s", got)
	}
}
