package system

import (
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

func TestDrain(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 3
	c.start(1, 2, 3)
	c.sql(1, createM)
	c.spread(1)
	leadsAll := func(node int) {
		t.Helper()
		c.eventually("one node leads all groups", func() bool {
			return !slices.ContainsFunc(c.status(node).Groups, func(g wire.RaftGroup) bool { return int(g.Leader) != node })
		})
	}
	if out := c.mustCommand(2, "drain", "1"); strings.Count(out, ", drained") != 1 {
		t.Errorf("the status does not show one drained node:\n%s", out)
	}
	c.mustCommand(2, "drain", "2")
	leadsAll(3)
	c.refused(1, "kalam cluster drain 3", "no other node could lead")
	c.refused(3, "kalam cluster transfer 1", "node 1 is drained")

	c.kill(3) // the drained nodes lead if they must
	c.insert(1, 0, 10)
	c.kill(1)
	c.kill(2)
	c.start(1, 2, 3)
	leadsAll(3)
	if nodes := c.status(1).Nodes; !nodes[0].Drained || !nodes[1].Drained || nodes[2].Drained {
		t.Errorf("after a restart, the nodes are %+v", nodes)
	}

	c.mustCommand(3, "undrain", "1")
	c.mustCommand(3, "undrain", "2")
	c.spread(1)
	c.wantRows(2, "[[10 45]]")

	c.mustCommand(1, "remove", "3") // it is asked to choose the successor for its group
	c.insert(1, 10, 20)
}
