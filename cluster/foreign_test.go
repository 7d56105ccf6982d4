package cluster

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

func TestStartingPeersOfAnotherCluster(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		peers   []string
		refused bool
	}{
		{[]string{"other", "other"}, true},
		{[]string{"former", "former"}, false},
		{[]string{"own", ""}, false},
	} {
		s := optionsOf(t)
		for i, cluster := range c.peers {
			node := log.NodeID(i + 1)
			_, address := contactsOf(t, State{Node: node, Replica: 1, Cluster: cluster})
			s.Book.Set(datadir.TargetOf(node), address)
		}
		id := datadir.FirstIdentity(3, 3)
		id.Cluster, id.Former = "own", "former"
		if err := datadir.WriteIdentity(vfs.Default, s.Dir, id); err != nil {
			t.Fatal(err)
		}
		_, err := find(t, s, false)
		for tries := 0; c.refused && err == nil && tries < 20; tries++ { // peers may answer late
			s.Contacts.started()
			_, err = find(t, s, false)
		}
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "cluster other") {
			t.Errorf("peers of %v: %v", c.peers, err)
		}
	}
}
