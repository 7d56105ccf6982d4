package system

import (
	"path/filepath"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromPlacedGroups opens two of the three nodes of a sample of feature version 12.
func TestUpgradeFromPlacedGroups(t *testing.T) {
	t.Parallel()
	c, sample := newClusterRig(t), fixture.Unpack(t, "placed")
	c.groups = 3
	for node := 1; node <= 2; node++ {
		c.copyTree(filepath.Join(sample, strconv.Itoa(node)), c.data(node))
	}
	c.start(1, 2)
	c.awaitReplicas(1, 2, "2")
	c.awaitReplicas(2, 3, "1")
	c.sql(1, `INSERT INTO g2.orders (total, tax) VALUES (30, 3)`)
	for node := 1; node <= 2; node++ {
		c.wantQuery(node, `SELECT count(DISTINCT id), sum(total)::INT, sum(tax)::INT, count(note) FROM g2.orders`, "[[3 60 6 2]]")
		c.wantQuery(node, `SELECT id, n FROM g3.t`, "[[1 3]]")
	}
	c.sql(2, `BEGIN; ALTER TABLE g2.orders DROP note; DELETE FROM g2.orders; COMMIT`)
}
