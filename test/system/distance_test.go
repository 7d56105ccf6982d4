package system

import (
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/distant"
	"kalamlog.dev/kalam/test/fixture"
)

// newDistantCluster starts three nodes between which a round trip takes rtt. It returns the link to each.
func newDistantCluster(t *testing.T, groups int, rtt time.Duration) (*clusterRig, map[int]*distant.Link) {
	t.Helper()
	c, links, listens := newClusterRig(t), map[int]*distant.Link{}, map[int]string{}
	for i := range c.peers {
		node := i + 1
		listens[node] = fixture.FreeAddress(t)
		link, err := distant.Open(t.Context(), listens[node], rtt)
		must(t, err)
		t.Cleanup(link.Close)
		links[node], c.peers[i] = link, strconv.Itoa(node)+"="+link.Address
	}
	c.groups, c.env = groups, func(node int) []string { return []string{"KALAM_CLUSTER_RAFT=" + listens[node]} }
	c.start(1, 2, 3)
	return c, links
}
