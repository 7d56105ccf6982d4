package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
)

// ledLog is the log of node 1 in a cluster of three voters, of which some cannot take a group.
type ledLog struct {
	Log
	leaders  []log.NodeID
	slow     []log.NodeID
	attempts map[log.NodeID][]int // the looks at which each node was asked
	balancer balancer
}

func newLedLog(leaders ...log.NodeID) *ledLog {
	l := &ledLog{leaders: leaders, attempts: map[log.NodeID][]int{}}
	l.balancer = balancer{self: 1, log: l, logger: slog.New(slog.DiscardHandler)}
	return l
}

func (l *ledLog) Leaders() (all []log.Leader) {
	for _, node := range l.leaders {
		all = append(all, log.Leader{Replica: log.ReplicaID(node)})
	}
	return all
}

func (*ledLog) Placement() *log.Placement { return new(log.Placement) }

func (l *ledLog) Members(context.Context) (log.Members, error) {
	return log.Members{List: []log.Member{{Replica: 1, Voter: true}, {Replica: 2, Voter: true}, {Replica: 3, Voter: true}}}, nil
}

func (l *ledLog) HandOver(_ context.Context, group log.GroupID, r log.ReplicaID, _ int) error {
	l.attempts[r.Node()] = append(l.attempts[r.Node()], l.balancer.backoff.looks)
	if slices.Contains(l.slow, r.Node()) {
		return errors.New("it does not keep up")
	}
	l.leaders[group-1] = r.Node()
	return nil
}

// look lets the balancer look n times. Node 1 is drained unless it is fit.
func (l *ledLog) look(t *testing.T, n int, fit ...log.NodeID) {
	for range n {
		l.balancer.look(t.Context(), fit, !slices.Contains(fit, 1))
	}
}

func (l *ledLog) wantLeaders(t *testing.T, want ...log.NodeID) {
	t.Helper()
	if !slices.Equal(l.leaders, want) {
		t.Fatalf("the leaders are %v, want %v", l.leaders, want)
	}
}

func TestBalancerBacksOffFromASlowNode(t *testing.T) {
	t.Parallel()
	l := newLedLog(1, 1, 1)
	l.slow = []log.NodeID{2}
	l.look(t, 1000, 1, 2, 3)
	l.wantLeaders(t, 1, 1, 3)
	asked := l.attempts[2]
	if n := len(asked); n > 15 || asked[n-1]-asked[n-2] != longestBackoff {
		t.Errorf("the slow node was asked at the looks %v", asked)
	}
	l.slow = nil
	l.look(t, longestBackoff+probationLooks, 1, 2, 3)
	l.wantLeaders(t, 1, 2, 3)
	if len(l.balancer.backoff.pauses) > 0 {
		t.Errorf("the failures are remembered: %v", l.balancer.backoff.pauses)
	}
}

func TestBalancerBacksOffFromANodeThatLosesItsGroups(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{false, true} {
		l := newLedLog(1, 1)
		for range 1000 {
			fit := []log.NodeID{1, 2}
			if l.leaders[1] == 2 && stopped {
				fit = fit[:1]
			}
			l.leaders[1] = 1
			l.look(t, 1, fit...)
		}
		if n := len(l.attempts[2]); (n > 100) != stopped || n < 10 {
			t.Errorf("stopped %t: the node was given %d groups", stopped, n)
		}
	}
}

func TestDrainedNodeGivesAwayAllGroups(t *testing.T) {
	t.Parallel()
	l := newLedLog(1, 1, 2, 1)
	l.look(t, 10)
	l.wantLeaders(t, 1, 1, 2, 1) // no other node can lead
	l.look(t, 1, 2, 3)
	l.wantLeaders(t, 3, 2, 2, 3)

	l = newLedLog(1)
	l.slow = []log.NodeID{2}
	l.look(t, 2, 2, 3)
	l.wantLeaders(t, 3)
}

func TestFitNodes(t *testing.T) {
	t.Parallel()
	recent := log.PositionOf(log.Part{Group: 1, Index: 10}, log.Part{Group: 2, Index: 20})
	got := fitNodes(map[log.NodeID]State{
		1: {Ready: true, Position: "1:10,2:20"},
		2: {Ready: true, Position: "1:11,2:19"},
		3: {Ready: true, Position: "1:11"},
		4: {Ready: true, Position: "1:10,2:20", DiskFull: true},
		5: {Ready: true, Position: "1:10,2:20", Waiting: "the server is shutting down"},
		6: {Ready: true, Position: "1:10,2:20"},
		7: {Position: "1:10,2:20"},
		8: {Ready: true, Position: "1:15,2:25"},
	}, recent, func(node log.NodeID) bool { return node == 6 })
	if !slices.Equal(got, []log.NodeID{1, 8}) {
		t.Errorf("the fit nodes are %v", got)
	}
}
