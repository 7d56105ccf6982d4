package log

import (
	"slices"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/datadir"
)

func TestResignSkipsAStoppedFollower(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 3)
	options := func(node NodeID) Options { return w.options(t.TempDir(), datadir.FirstIdentity(node, 1, 2, 3)) }
	logs := openNodes(t, options(1), options(2), options(3))
	ctx := testContext(t)
	if err := logs[0].Membership().TransferLeader(ctx, firstGroup, 1); err != nil {
		t.Fatal(err)
	}
	closeNodes(t, logs[1])
	writeTo(t, logs[0], 1)
	if got := logs[0].groups()[0].followers.rank([]ReplicaID{2, 3}); logs[0].Leads() && slices.Index(got, 3) != 0 {
		t.Errorf("the candidates are %v, want node 3 first", got)
	}
	for logs[0].Membership().Resign(ctx) != nil && ctx.Err() == nil { // a busy machine can exceed the time limit
	}
	if logs[0].Leads() {
		t.Error("node 1 still leads")
	}
	writeTo(t, logs[0], 1)
}

func TestForwardedProposalsAreDelayedInOrder(t *testing.T) {
	t.Parallel()
	var f forwardedProposals
	var got []uint64
	b := raftpb.MessageBatch{Requests: make([]raftpb.Message, 1)} // reused, as by the transport
	delay := func(from uint64) bool {
		b.Requests[0].From = from
		return f.delay(&b, &b.Requests[0], func(b raftpb.MessageBatch) { got = append(got, b.Requests[0].From) })
	}
	f.hold()
	if !delay(2) || !delay(3) || got != nil {
		t.Fatalf("delivered %v during the transfer", got)
	}
	f.release()
	if delay(4) || !slices.Equal(got, []uint64{2, 3}) {
		t.Errorf("delivered %v after the transfer", got)
	}
}
