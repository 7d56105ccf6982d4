package log

import (
	"errors"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

func TestReignFollowsTheMessagesOfLeaders(t *testing.T) {
	var r reigns
	send := func(m raftpb.Message) { r.observe(&m, true) }
	receive := func(m raftpb.Message) { r.observe(&m, false) }
	expect := func(after string, want reign) {
		t.Helper()
		if got := r.now(); got != want {
			t.Errorf("after %s: %+v, want %+v", after, got, want)
		}
	}
	send(raftpb.Message{Type: raftpb.Heartbeat, Term: 2, Commit: 5})
	began := r.now()
	send(raftpb.Message{Type: raftpb.ReadIndexResp, Term: 2, LogIndex: 7})
	send(raftpb.Message{Type: raftpb.Replicate, Term: 2, LogIndex: 9, Commit: 6})
	receive(raftpb.Message{Type: raftpb.RequestVote, Term: 3})
	receive(raftpb.Message{Type: raftpb.Replicate, Term: 1, Commit: 20})
	r.confirm(began)
	expect("a barrier", reign{term: 2, own: true, commit: 7, confirmed: true, passed: 5})
	receive(raftpb.Message{Type: raftpb.ReadIndexResp, Term: 3, LogIndex: 30})
	r.confirm(r.now())
	expect("the answer of another leader", reign{term: 3})
	send(raftpb.Message{Type: raftpb.Heartbeat, Term: 4, Commit: 30})
	r.confirm(began)
	expect("a barrier that began in an earlier term", reign{term: 4, own: true, commit: 30})
}

func TestDeferredBarrierNeedsItsTerm(t *testing.T) {
	t.Parallel()
	ctx, logs := testContext(t), openThree(t, newNetwork(t, 3))
	var leader, follower *Log
	var terms []uint64
	waitFor(t, func() (ok bool) {
		i := leaderOf(t, logs)
		leader, follower = logs[i], logs[(i+1)%3]
		if leader.NewCatchUp().Wait(ctx) == nil {
			terms, ok = leader.NewCatchUp().anticipate(ctx, CatalogGroup)
		}
		return ok
	})
	if err := leader.Membership().TransferLeader(ctx, firstGroup, follower.options.Identity.Replica); err != nil {
		t.Fatal(err)
	}
	if err := leader.NewCatchUp().confirmTerms(ctx, CatalogGroup, terms); !errors.Is(err, ErrUnconfirmed) {
		t.Errorf("a barrier in a later term: %v", err)
	}
	closeNodes(t, logs...)
}

// Without a majority, the statement continues, but cannot be confirmed.
func TestDeferredBarrierNeedsAMajority(t *testing.T) {
	t.Parallel()
	ctx, logs := testContext(t), openThree(t, newNetwork(t, 3))
	var i int
	waitFor(t, func() bool {
		var d Deferral
		defer d.Close()
		i = leaderOf(t, logs)
		c := d.Defer(logs[i].NewCatchUp())
		return c.Wait(ctx) == nil && c.deferred == CatalogGroup && d.Confirm(ctx) == nil
	})
	closeNodes(t, logs[(i+1)%3], logs[(i+2)%3])
	var d Deferral
	defer d.Close()
	if err := d.Defer(logs[i].NewCatchUp()).Wait(ctx); err == nil { // otherwise it has stepped down already
		for range 2 {
			if err := d.Confirm(ctx); !errors.Is(err, ErrUnconfirmed) {
				t.Errorf("got %v", err)
			}
		}
	}
	closeNodes(t, logs[i])
}
