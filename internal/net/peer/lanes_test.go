package peer

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

// heldConn makes large writes wait for a verdict, which is their error.
type heldConn struct {
	net.Conn
	verdict <-chan error
}

func (c heldConn) Write(b []byte) (int, error) {
	if len(b) >= piece {
		if err := <-c.verdict; err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(b)
}

// heldLanes returns lanes with heldConns, and the node that they lead to.
func heldLanes(t *testing.T, verdict <-chan error) (*lanes, *end) {
	t.Helper()
	book := NewBook()
	a, b := openEnd(t, book, "node-1"), openEnd(t, book, "node-2").run(t)
	dial := a.o.Dial
	a.o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		return heldConn{c, verdict}, err
	}
	l, err := a.openLanes(t.Context(), "node-2")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l, b
}

func (l *lanes) mustSend(t *testing.T, messages ...raftpb.Message) {
	t.Helper()
	if err := l.SendMessageBatch(raftpb.MessageBatch{Requests: messages}); err != nil {
		t.Fatal(err)
	}
	clear(messages) // dragonboat reuses them
}

// awaitTypes checks the types of all messages that e receives, until there are as many as wanted.
func (e *end) awaitTypes(t *testing.T, want ...raftpb.MessageType) {
	t.Helper()
	var got []raftpb.MessageType
	for len(got) < len(want) {
		e.await(t)
		e.mu.Lock()
		for _, m := range e.messages[len(got):] {
			got = append(got, m.Type)
		}
		e.mu.Unlock()
	}
	if !slices.Equal(got, want) {
		t.Fatalf("received %v, want %v", got, want)
	}
}

func TestHeartbeatsAndVotesOvertakeEntries(t *testing.T) {
	verdict := make(chan error)
	l, b := heldLanes(t, verdict)
	defer close(verdict)
	ordered := []raftpb.MessageType{raftpb.Replicate, raftpb.Propose, raftpb.ReadIndex, raftpb.LeaderTransfer}
	urgent := []raftpb.MessageType{
		raftpb.Heartbeat, raftpb.ReplicateResp, raftpb.HeartbeatResp, raftpb.RequestPreVote, raftpb.RequestPreVoteResp,
		raftpb.RequestVote, raftpb.RequestVoteResp, raftpb.ReadIndexResp, raftpb.TimeoutNow,
	}
	l.mustSend(t, batchOf(piece, 0).Requests...)
	for _, kind := range slices.Concat(ordered[1:], urgent) {
		l.mustSend(t, raftpb.Message{Type: kind})
	}
	b.awaitTypes(t, urgent...)
	verdict <- nil
	b.awaitTypes(t, slices.Concat(urgent, ordered)...)
}

func TestFailureOfTheBulkLaneIsReportedOnlyIfItLasts(t *testing.T) {
	verdict, broken := make(chan error, 1), errors.New("broken")
	l, b := heldLanes(t, verdict)
	fail := func() {
		verdict <- broken
		l.mustSend(t, batchOf(piece, 0).Requests...)
		<-l.ctx.Done()
	}
	fail()
	l.mustSend(t, raftpb.Message{Type: raftpb.Propose})
	b.awaitTypes(t, raftpb.Propose)

	fail()
	l.urgent.net.o.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, broken }
	if err := l.SendMessageBatch(raftpb.MessageBatch{Requests: []raftpb.Message{{Type: raftpb.Heartbeat}}}); !errors.Is(err, broken) {
		t.Errorf("a heartbeat to an unreachable node returns %v", err)
	}
}

// The bulk lane of a follower can be idle while its leader restarts.
func TestFirstProposalAfterAClosedConnectionArrives(t *testing.T) {
	book := NewBook()
	a, b := openEnd(t, book, "node-1"), openEnd(t, book, "node-2").run(t)
	var dials atomic.Int64
	dial := a.o.Dial
	a.o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		dials.Add(1)
		return dial(ctx, network, address)
	}
	l := lane{net: a.Net, target: "node-2"}
	defer l.close()
	propose := func() {
		t.Helper()
		if err := l.send(t.Context(), &raftpb.MessageBatch{Requests: []raftpb.Message{{Type: raftpb.Propose}}}); err != nil {
			t.Fatal(err)
		}
		b.await(t)
	}
	propose()
	before := dials.Load()
	propose()
	if dials.Load() != before {
		t.Error("an intact connection was replaced")
	}
	b.dropRaft()
	<-l.ended
	propose()
}

func TestBacklogDropsOnlyEntriesThatRaftRepeats(t *testing.T) {
	b, data := newBacklog(), make([]byte, maxBacklog/2)
	add := func(kind raftpb.MessageType, group, after uint64, size int) bool {
		m := raftpb.Message{Type: kind, ShardID: group, LogIndex: after}
		if size > 0 {
			m.Entries = []raftpb.Entry{{Cmd: data[:size]}}
		}
		before := len(b.messages)
		b.add(&raftpb.MessageBatch{DeploymentId: 7}, &m)
		return len(b.messages) > before
	}
	for i, step := range []struct {
		kind         raftpb.MessageType
		group, after uint64
		size         int
		queued       bool
	}{
		{raftpb.Replicate, 1, 5, 10, true},
		{raftpb.Replicate, 1, 5, 20, false}, // a repeated probe
		{raftpb.Replicate, 1, 5, 0, true},
		{raftpb.Replicate, 2, 5, 10, true},
		{raftpb.Replicate, 1, 6, len(data), true},
		{raftpb.Replicate, 1, 7, len(data), true},
		{raftpb.Replicate, 1, 8, 10, false}, // the backlog is full
		{raftpb.Replicate, 1, 9, 0, true},   // its rejection makes the leader go back
		{raftpb.Propose, 1, 0, 10, true},
	} {
		if add(step.kind, step.group, step.after, step.size) != step.queued {
			t.Errorf("step %d: %+v", i, step)
		}
	}
	var sizes []int
	for batch := b.front(); len(batch.Requests) > 0; batch = b.front() {
		if batch.DeploymentId != 7 {
			t.Error("the batch has lost its header")
		}
		sizes = append(sizes, len(batch.Requests))
		b.remove(len(batch.Requests))
	}
	if !slices.Equal(sizes, []int{3, 1, 1, 2}) || b.bytes != 0 {
		t.Errorf("the batches have %v messages, and %d bytes remain", sizes, b.bytes)
	}
	if !add(raftpb.Replicate, 1, 5, 10) {
		t.Error("entries that were sent cannot be sent again")
	}
}
