package system

import (
	"strconv"
	"strings"
	"testing"
)

// A three-node cluster shrinks to one node, regardless of which is the leader. Each removed node
// exits automatically, and the last one accepts writes, including after a restart.
func TestClusterBecomesOneNode(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 8} {
		t.Run(strconv.Itoa(groups)+" groups", func(t *testing.T) {
			t.Parallel()
			shrinkToOneNode(t, groups)
		})
	}
}

func shrinkToOneNode(t *testing.T, groups int) {
	t.Helper()
	c := newClusterRig(t)
	c.groups = groups
	c.start(1, 2, 3)
	c.sql(1, "CREATE SCHEMA app; CREATE TABLE app.m (id BIGINT PRIMARY KEY, v TEXT)")
	leader := c.leader(1)
	one, last := leader%3+1, (leader+1)%3+1
	c.insert(one, 0, 10)
	c.leave(one, last)
	c.insert(leader, 10, 20)
	c.leave(leader, last) // the leader of two: the other cannot be elected without its vote
	c.insert(last, 20, 30)
	if err := c.servers[last].Stop(c.ctx); err != nil {
		t.Error(err)
	}
	c.start(last)
	c.insert(last, 30, 40)
	if got := c.rows(last, "SELECT count(*), sum(id) FROM app.m"); got != "[[40 780]]" {
		t.Errorf("the last node has %s", got)
	}
}

// leave removes a node through another node and waits for its process to exit.
func (c *clusterRig) leave(node, at int) {
	c.t.Helper()
	s := c.servers[node]
	c.mustCommand(at, "remove", strconv.Itoa(node))
	select {
	case <-s.Exited():
		if !strings.Contains(s.Output(), "removed from its cluster") {
			c.t.Errorf("node %d ends and says\n%s", node, s.Output())
		}
	case <-c.ctx.Done():
		c.t.Fatalf("node %d goes on after it was removed\n%s", node, s.Output())
	}
	delete(c.servers, node)
}
