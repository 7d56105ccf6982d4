package peer

import (
	"sync"

	"github.com/lni/dragonboat/v4/raftpb"
)

// maxBacklog is the size in bytes from which a backlog drops the leader's entries. Raft sends them
// again when the follower rejects the next ones. Proposals are never dropped, because nothing would
// repeat them; their senders limit them.
const maxBacklog = 64 << 20

// backlog holds the messages that wait for a bulk lane or are being written to it. It is safe for
// concurrent use, with one goroutine that calls front and remove.
type backlog struct {
	filled chan struct{} // has a token after a message was added

	mu       sync.Mutex
	header   raftpb.MessageBatch // without requests; the same for all batches of a host
	messages []raftpb.Message
	bytes    int
	runs     map[run]bool // of messages
}

// run identifies the Replicate messages whose entries begin at the same index. While a leader probes
// a follower, each heartbeat response makes it send the run again, which a slow link would never
// catch up with.
type run struct{ group, to, term, after uint64 }

func runOf(m *raftpb.Message) (_ run, hasEntries bool) {
	return run{m.ShardID, m.To, m.Term, m.LogIndex}, m.Type == raftpb.Replicate && len(m.Entries) > 0
}

func newBacklog() *backlog { return &backlog{filled: make(chan struct{}, 1), runs: map[run]bool{}} }

// add queues a copy of m, unless it has entries that are queued already or exceed maxBacklog.
func (b *backlog) add(header *raftpb.MessageBatch, m *raftpb.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r, hasEntries := runOf(m); hasEntries {
		if b.runs[r] || b.bytes >= maxBacklog {
			return
		}
		b.runs[r] = true
	}
	b.header, b.messages, b.bytes = *header, append(b.messages, *m), b.bytes+m.SizeUpperLimit()
	select {
	case b.filled <- struct{}{}:
	default:
	}
}

// front returns the oldest messages, as many as fit into the buffer that a link keeps, or else one.
func (b *backlog) front() raftpb.MessageBatch {
	b.mu.Lock()
	defer b.mu.Unlock()
	batch, n := b.header, 0
	for size := 0; n < len(b.messages); n++ {
		if size += b.messages[n].SizeUpperLimit(); size > keepBuffer && n > 0 {
			break
		}
	}
	batch.Requests = b.messages[:n:n]
	return batch
}

// remove removes the n oldest messages.
func (b *backlog) remove(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.messages[:n] {
		m := &b.messages[i]
		if r, hasEntries := runOf(m); hasEntries {
			delete(b.runs, r)
		}
		b.bytes -= m.SizeUpperLimit()
	}
	clear(b.messages[:n])
	b.messages = b.messages[n:]
}
