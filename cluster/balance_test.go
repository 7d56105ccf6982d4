package cluster

import (
	"math/rand/v2"
	"testing"

	"kalamlog.dev/kalam/log"
)

// handOvers lets every node give away what is due until none has a surplus, and returns how many
// groups were handed over.
func handOvers(t *testing.T, leaders, live []log.NodeID) int {
	t.Helper()
	for n := 0; ; n++ {
		var group log.GroupID
		var to log.NodeID
		for _, self := range live { // all see the same
			if g, node := surplus(leaders, live, self); node != 0 {
				if to != 0 {
					t.Fatalf("two nodes hand over at once: %v", leaders)
				}
				group, to = g, node
			}
		}
		if to == 0 {
			return n
		}
		if n > len(leaders) {
			t.Fatalf("it has no end: %v", leaders)
		}
		leaders[group-1] = to
	}
}

// Wherever leaders are elected, they end up spread over the nodes that answer, no group moves
// without need, and then all is calm.
func TestLeadersAreSpread(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		live := []log.NodeID{1, 2, 4}[:1+r.IntN(3)]
		leaders := make([]log.NodeID, 1+r.IntN(8))
		for i := range leaders {
			leaders[i] = live[r.IntN(len(live))]
		}
		handOvers(t, leaders, live)
		leads := map[log.NodeID]int{}
		for _, node := range leaders {
			leads[node]++
		}
		for _, a := range live {
			for _, b := range live {
				if leads[a]-leads[b] > 1 {
					t.Fatalf("%v leads of %v", leads, live)
				}
			}
		}
	}
	if n := handOvers(t, []log.NodeID{1, 1, 1}, []log.NodeID{1, 2, 3}); n != 2 {
		t.Errorf("%d groups of three were handed over, to spread them over three nodes", n)
	}
	if _, to := surplus([]log.NodeID{1, 0, 1, 1}, []log.NodeID{1, 2}, 1); to != 0 {
		t.Error("a group is handed over while another has no leader")
	}
}
