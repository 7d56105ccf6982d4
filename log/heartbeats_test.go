package log

import (
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

// beatScript drives the heartbeats of replica 1 in term 7, with ticks of a second.
type beatScript struct {
	heartbeats
	leader Leader
	now    moment

	resent, redelivered int
}

func newBeatScript(leader ReplicaID) *beatScript {
	return &beatScript{leader: Leader{Replica: leader, Term: 7}, now: moment{time: time.Unix(1e9, 0)}}
}

func (s *beatScript) send(kind raftpb.MessageType, to uint64) {
	s.now.time = s.now.time.Add(time.Millisecond)
	s.record(&raftpb.Message{Type: kind, From: 1, To: to, Term: 7, Commit: 9, Hint: 3}, new(sharedLink), s.now)
}

func (s *beatScript) receive(kind raftpb.MessageType, from uint64) {
	s.now.time = s.now.time.Add(time.Millisecond)
	s.record(&raftpb.Message{Type: kind, From: from, To: 1, Term: 7, Commit: 9, Hint: 3}, nil, s.now)
}

// pass lets ticks go by, of which every perRound-th ends a round, and counts the repetitions.
func (s *beatScript) pass(t *testing.T, ticks, perRound int) {
	t.Helper()
	s.resent, s.redelivered = 0, 0
	for i := range ticks {
		s.now.time = s.now.time.Add(time.Second)
		for _, b := range s.due(s.leader, s.now, time.Second) {
			if m := b.message(); m.Hint != 0 || m.Commit != 0 || m.Term != 7 {
				t.Fatalf("a repetition could confirm a read or commit an entry: %+v", m)
			}
			if b.link == nil {
				s.redelivered++
			} else {
				s.resent++
			}
		}
		if (i+1)%perRound == 0 {
			s.now.round++
		}
	}
}

func (s *beatScript) want(t *testing.T, when string, resent, redelivered int) {
	t.Helper()
	if s.resent != resent || s.redelivered != redelivered {
		t.Errorf("%s: %d messages were sent again and %d delivered again, want %d and %d", when, s.resent, s.redelivered, resent, redelivered)
	}
}

func TestLeaderCoversOnlyOccasionalStalls(t *testing.T) {
	t.Parallel()
	s := newBeatScript(1)
	healthy := func(ticks int) {
		for range ticks / heartbeatTicks {
			s.send(raftpb.Heartbeat, 2)
			s.receive(raftpb.HeartbeatResp, 2)
			s.pass(t, heartbeatTicks, 1)
			s.want(t, "without a stall", 0, 0)
		}
	}
	s.send(raftpb.Heartbeat, 3) // removed afterward
	healthy(10)
	s.pass(t, 100, 1)
	s.want(t, "in a stall without end", 5, 0)
	healthy(2)
	s.pass(t, 100, 1)
	s.want(t, "in the next stall", 1, 0)
	healthy(stallRounds * stallCost)
	s.pass(t, 100, 1)
	s.want(t, "after a recovery", 5, 0)
	healthy(stallRounds * stallCost)
	s.leader = Leader{Replica: 2, Term: 8}
	s.pass(t, 100, 100)
	s.want(t, "after an election", 0, 0)
}

func TestFollowerRepeatsOnlyResponsesThatItOwes(t *testing.T) {
	t.Parallel()
	s := newBeatScript(2)
	s.receive(raftpb.Heartbeat, 2)
	s.send(raftpb.HeartbeatResp, 2)
	s.pass(t, 100, 1)
	s.want(t, "when the leader is gone", 0, 0)
	s.send(raftpb.HeartbeatResp, 2)
	s.receive(raftpb.Heartbeat, 2)
	s.pass(t, 100, 1)
	s.want(t, "in a stall without end", 5, 0)
}

// Each round takes two election timeouts here.
func TestBusyProcessCountsSilenceInRounds(t *testing.T) {
	t.Parallel()
	const perRound = 2 * electionTicks
	const repeats = graceRounds * perRound / lateTicks
	follower := newBeatScript(2)
	follower.receive(raftpb.Heartbeat, 2)
	follower.send(raftpb.HeartbeatResp, 2)
	follower.pass(t, graceRounds*perRound, perRound)
	follower.want(t, "a follower", 0, repeats)
	follower.pass(t, 1000, perRound)
	follower.want(t, "a follower whose leader is gone", 0, 0)

	leader := newBeatScript(1)
	for range 100 {
		leader.send(raftpb.Heartbeat, 2)
		leader.receive(raftpb.HeartbeatResp, 2)
		leader.pass(t, graceRounds*perRound, perRound)
		leader.want(t, "a leader", repeats, repeats)
	}
}
