package log

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/datadir"
)

// A node that only the first group has removed still votes in the second, also after a restart.
func TestInterruptedRemoval(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			t.Parallel()
			w, dir := newNetwork(t, 2), t.TempDir()
			options := func(dir string, node NodeID) Options {
				return withGroups(w.options(dir, datadir.FirstIdentity(node, 1, 2)), 2)
			}
			logs := openNodes(t, options(t.TempDir(), 1), options(dir, 2))
			removeFromFirstGroup(t, logs[0], logs[1])
			if restart {
				closeNodes(t, logs[1])
				openWithoutFinishing(t, options(dir, 2))
			}
			members := membersOf(t, logs[0])
			if m, _ := members.Of(2); !m.Leaving {
				t.Errorf("node 2 is %+v", m)
			}
			if err := logs[0].Membership().RemoveMember(testContext(t), members, 2); err != nil {
				t.Fatal(err)
			}
			if left := membersOf(t, logs[0]).List; len(left) != 1 || left[0].Replica != 1 {
				t.Errorf("the members are %+v", left)
			}
		})
	}
}

// A replica that misses its removal can tell, although the leader keeps answering its reads.
func TestMissedRemoval(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 3)
	options := func(node NodeID) Options { return w.options(t.TempDir(), datadir.FirstIdentity(node, 1, 2, 3)) }
	inbox, third := &inboxNetwork{Network: w.nets[3]}, options(3)
	third.Network = inbox
	logs := openNodes(t, options(1), options(2), third)
	gone := logs[2]
	if err := logs[0].Membership().TransferLeader(testContext(t), firstGroup, 1); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { return gone.Leader().Replica == 1 })
	inbox.readsOnly.Store(true)
	if err := logs[0].Membership().RemoveMember(testContext(t), membersOf(t, logs[0]), 3); err != nil {
		t.Fatal(err)
	}
	answer := raftpb.Message{Type: raftpb.ReadIndexResp, ShardID: uint64(firstGroup), From: 1, To: 3, Term: gone.Leader().Term}
	waitFor(t, func() bool {
		inbox.deliver(answer)
		return gone.Neglected() >= time.Second
	})
	waitFor(t, func() bool { return logs[0].Neglected() == 0 && logs[1].Neglected() == 0 })
	closeNodes(t, logs...)
}

func TestLeavingNodeYieldsLeadership(t *testing.T) {
	t.Parallel()
	logs := openThree(t, newNetwork(t, 3))
	leader := logs[leaderOf(t, logs)]
	elected := leader.groups()[0].leader.another()
	leader.Membership().MarkLeaving()
	select {
	case <-elected:
	case <-testContext(t).Done():
		t.Error("the node is still the leader")
	}
	closeNodes(t, logs...)
}

// A removal that fails in another group leaves the node in the first, which has the catalog.
func TestFirstGroupRemovesLast(t *testing.T) {
	t.Parallel()
	l := openNodes(t, withGroups(newNetwork(t, 2).options(t.TempDir(), datadir.FirstIdentity(1, 1)), 2))[0]
	if err := l.Membership().AddMember(testContext(t), membersOf(t, l), 2); err != nil {
		t.Fatal(err)
	}
	members := membersOf(t, l)
	members.groups[1].version++
	if err := l.Membership().RemoveMember(testContext(t), members, 2); err == nil {
		t.Fatal("the second group accepted a wrong version")
	}
	if m, ok := membersOf(t, l).Of(2); !ok || m.Partly {
		t.Errorf("node 2 is %+v", m)
	}
}

func removeFromFirstGroup(t *testing.T, leader, removed *Log) {
	t.Helper()
	members := membersOf(t, leader)
	members.groups = members.groups[:1]
	if err := leader.Membership().RemoveMember(testContext(t), members, removed.options.Identity.Replica); err != nil {
		t.Fatal(err)
	}
	for ctx := testContext(t); removed.Leader().Replica != 0 && removed.Err() == nil; time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the removed replica still has a leader")
		}
	}
	if err := removed.Err(); err != nil {
		t.Fatalf("the log stopped before all groups had removed it: %v", err)
	}
}

// openWithoutFinishing runs Open until the test ends, and expects it not to succeed.
func openWithoutFinishing(t *testing.T, o Options) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if l, err := Open(ctx, o); err == nil {
			t.Errorf("the log opened; Close returned %v", l.Close())
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
}
