package peer

import (
	"context"
	"errors"
	"sync"
	"syscall"

	"github.com/lni/dragonboat/v4/raftpb"
)

// lanes carries Raft messages to one node over two connections, so that heartbeats and votes never
// wait for entries. dragonboat has one queue and one goroutine for each node, so that goroutine
// writes only the urgent messages, and leaves the others to a goroutine of the lanes. The receiver
// treats both connections alike, as every release does.
type lanes struct {
	urgent lane
	bulk   lane // used by sendBulk alone
	queue  *backlog

	life   context.Context // of the transport
	ctx    context.Context // ends when the lanes or the transport close, or the bulk lane fails
	cancel context.CancelCauseFunc
	owned  sync.WaitGroup
}

// isUrgent reports whether a message may overtake the others.
//
// A heartbeat commits only entries that its recipient has acknowledged, and a read waits until its
// index is applied, so neither depends on an earlier Replicate. TimeoutNow is sent only to a node
// that has acknowledged all entries. ReplicateResp must not fall behind HeartbeatResp, which makes
// the leader send unacknowledged entries again. ReadIndex and LeaderTransfer stay behind the
// proposals of their sender, which would otherwise be reported as lost, or be dropped.
func isUrgent(t raftpb.MessageType) bool {
	return t == raftpb.Heartbeat || t == raftpb.HeartbeatResp ||
		t == raftpb.RequestPreVote || t == raftpb.RequestPreVoteResp ||
		t == raftpb.RequestVote || t == raftpb.RequestVoteResp ||
		t == raftpb.ReplicateResp || t == raftpb.ReadIndexResp || t == raftpb.TimeoutNow
}

// openLanes returns when the urgent lane is connected.
func (n *Net) openLanes(ctx context.Context, target string) (*lanes, error) {
	l := &lanes{urgent: lane{net: n, target: target}, bulk: lane{net: n, target: target}, life: ctx}
	if err := l.open(); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *lanes) open() error {
	l.queue = newBacklog()
	l.ctx, l.cancel = context.WithCancelCause(l.life)
	if err := l.urgent.open(l.ctx); err != nil {
		l.cancel(err)
		return err
	}
	l.owned.Go(func() {
		defer l.bulk.close()
		l.cancel(l.sendBulk())
	})
	return nil
}

// SendMessageBatch implements raftio.IConnection. It does not retain batch.Requests.
//
// After a failure of the bulk lane, it connects again. That failure can be old, because a follower sends
// nothing to another one. Reporting it would drop the first proposal for a node that has restarted.
func (l *lanes) SendMessageBatch(batch raftpb.MessageBatch) error {
	if l.ctx.Err() != nil {
		l.Close()
		if err := l.open(); err != nil {
			return err
		}
	}
	all := batch.Requests
	batch.Requests = nil
	var urgent []raftpb.Message
	for i := range all {
		if isUrgent(all[i].Type) {
			urgent = append(urgent, all[i])
		} else {
			l.queue.add(&batch, &all[i])
		}
	}
	if len(urgent) == 0 {
		return nil
	}
	batch.Requests = urgent
	return l.urgent.send(l.ctx, &batch)
}

// sendBulk sends the queued messages until the connection fails or the lanes close.
func (l *lanes) sendBulk() error {
	if err := l.bulk.open(l.ctx); err != nil {
		return err
	}
	for {
		select {
		case <-l.ctx.Done():
			return context.Cause(l.ctx)
		case <-l.queue.filled:
		}
		for batch := l.queue.front(); len(batch.Requests) > 0; batch = l.queue.front() {
			if err := l.bulk.send(l.ctx, &batch); err != nil {
				return err
			}
			l.queue.remove(len(batch.Requests))
		}
	}
}

// Close implements raftio.IConnection. It drops the queued messages.
func (l *lanes) Close() {
	l.cancel(nil)
	l.urgent.close()
	l.owned.Wait()
}

// lane is a connection that is opened again when the other node has closed or reset it. After an
// error, dragonboat would drop all messages for about half of an election timeout.
type lane struct {
	net    *Net
	target string

	link  *link         // nil: not connected
	ended chan struct{} // closed when link has ended
}

// open replaces the connection with one that lasts until ctx ends.
func (l *lane) open(ctx context.Context) error {
	l.close()
	next, err := l.net.connect(ctx, l.target)
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	l.link, l.ended = next, ended
	// The first write to a connection that the other node has closed succeeds, and is lost. On an idle
	// lane, that could be a proposal long after the node has restarted. The node never writes, so a
	// read returns only when the connection ends.
	go func() {
		defer close(ended)
		stop := context.AfterFunc(ctx, next.Close)
		defer stop()
		_, _ = next.conn.Read(make([]byte, 1))
	}()
	return nil
}

func (l *lane) isOpen() bool {
	select {
	case <-l.ended:
		return false
	default:
		return l.link != nil
	}
}

// send writes a batch. It cannot arrive twice, because a failed write has not sent the whole frame.
func (l *lane) send(ctx context.Context, batch *raftpb.MessageBatch) error {
	if l.isOpen() {
		err := l.link.sendMessages(batch)
		if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			return err
		}
	}
	if err := l.open(ctx); err != nil {
		return err
	}
	return l.link.sendMessages(batch)
}

func (l *lane) close() {
	if l.link != nil {
		l.link.Close()
		<-l.ended
		l.link = nil
	}
}
