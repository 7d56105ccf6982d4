package log

import (
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

// Limits on the repetition of heartbeats. keepAlive defines a round.
const (
	lateTicks   = 2 * heartbeatTicks // silence after which a message is repeated
	graceRounds = lateTicks - 1      // silence that a busy process can cause; an idle one has more by then
	stallRounds = 2 * electionTicks  // further rounds for which a stalled step is covered
	stallCost   = 4                  // rounds without a stall that make up for one with a stall
)

// heartbeats remembers the last heartbeats and heartbeat responses of one group, and decides when
// keepAlive repeats them. A repetition has neither a commit index nor the ID of a read, so it only
// resets an election timer. Safe for concurrent use.
type heartbeats struct {
	mu       sync.Mutex
	sent     map[uint64]heartbeat // by recipient
	received map[uint64]heartbeat // by sender

	lastSent, lastReceived moment
	readTerm               uint64 // the last in which a heartbeat has asked for the confirmation of a read

	round int64 // at the last call of due
	debt  int64 // stallCost for each round of a stall, less 1 for each other round
}

// moment is a time and the number of rounds before it.
type moment struct {
	time  time.Time
	round int64
}

// heartbeat is a Heartbeat or a HeartbeatResp.
type heartbeat struct {
	kind                  raftpb.MessageType
	group, from, to, term uint64

	at       moment
	repeated time.Time   // or at.time
	link     *sharedLink // that has sent it; nil if it was received
}

func isHeartbeat(m *raftpb.Message) bool {
	return m.Type == raftpb.Heartbeat || m.Type == raftpb.HeartbeatResp
}

func (b *heartbeat) message() raftpb.Message {
	return raftpb.Message{Type: b.kind, ShardID: b.group, From: b.from, To: b.to, Term: b.term}
}

// belongsTo reports whether b was sent by leader or to it, in its term.
func (b *heartbeat) belongsTo(leader Leader) bool {
	replica := b.from
	if b.kind == raftpb.HeartbeatResp {
		replica = b.to
	}
	return leader == Leader{Replica: ReplicaID(replica), Term: b.term}
}

// record notes that m was sent on link, or received if link is nil.
func (h *heartbeats) record(m *raftpb.Message, link *sharedLink, now moment) {
	b := heartbeat{kind: m.Type, group: m.ShardID, from: m.From, to: m.To, term: m.Term, at: now, repeated: now.time, link: link}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sent == nil {
		h.sent, h.received = map[uint64]heartbeat{}, map[uint64]heartbeat{}
	}
	if link == nil {
		h.received[m.From], h.lastReceived = b, now
	} else {
		h.sent[m.To], h.lastSent = b, now
	}
	if link != nil && m.Type == raftpb.Heartbeat && m.Hint != 0 {
		h.readTerm = m.Term
	}
}

// hasCeased reports whether a leader that has asked other voters to confirm reads has sent no heartbeat since a time.
func (h *heartbeats) hasCeased(term uint64, since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.readTerm == term && h.lastSent.time.Before(since)
}

// due returns the messages to repeat now. It must be called at least once per round.
func (h *heartbeats) due(leader Leader, now moment, tick time.Duration) (due []heartbeat) {
	h.mu.Lock()
	defer h.mu.Unlock()
	late := lateTicks * tick
	repeat := func(all map[uint64]heartbeat, peer uint64) {
		if b := all[peer]; b.belongsTo(leader) && now.time.Sub(b.repeated) >= late {
			b.repeated = now.time
			all[peer], due = b, append(due, b)
		}
	}
	for peer, b := range h.received {
		if now.round-b.at.round < graceRounds { // the next one may be waiting in a socket
			repeat(h.received, peer)
		}
	}
	owes := false
	for _, b := range h.sent {
		owes = owes || b.belongsTo(leader) && (b.kind == raftpb.Heartbeat || h.lastReceived.time.After(h.lastSent.time))
	}
	if !h.coverLocked(owes, now.round) || now.time.Sub(h.lastSent.time) < late {
		return due
	}
	for peer, b := range h.sent {
		if h.lastSent.time.Sub(b.at.time) < late { // Raft has stopped sending to the others
			repeat(h.sent, peer)
		}
	}
	return due
}

// coverLocked accounts for the rounds since its last call, and reports whether this node may repeat
// the message that it owes. A node whose steps stall again and again exhausts its allowance, and
// Raft then replaces it as the leader.
func (h *heartbeats) coverLocked(owes bool, round int64) bool {
	const limit = stallRounds * stallCost
	passed := max(round-h.round, 0)
	h.round += passed
	if !owes || round-h.lastSent.round <= graceRounds {
		h.debt = max(h.debt-passed, 0)
		return owes
	}
	h.debt = min(h.debt+passed*stallCost, limit)
	return h.debt < limit
}
