package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// Transport returns the transport of a dragonboat host. There may be only one at a time.
func (n *Net) Transport(valid func(target string) bool) config.TransportFactory {
	return transportFactory{net: n, valid: valid}
}

type transportFactory struct {
	net   *Net
	valid func(target string) bool
}

// Create implements config.TransportFactory.
func (f transportFactory) Create(_ config.NodeHostConfig, messages raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	return &transport{net: f.net, receiver: &receiver{messages: messages, chunks: chunks}}
}

// Validate implements config.TransportFactory.
func (f transportFactory) Validate(target string) bool { return f.valid(target) }

// receiver passes messages and snapshots of other nodes to dragonboat.
type receiver struct {
	messages raftio.MessageHandler
	chunks   raftio.ChunkHandler

	mu     sync.RWMutex // held for reading while dragonboat handles something
	closed bool
}

// transport implements raftio.ITransport.
type transport struct {
	net      *Net
	receiver *receiver
}

// Name implements raftio.ITransport.
func (t *transport) Name() string { return "kalam" }

// Start implements raftio.ITransport.
func (t *transport) Start() error {
	t.net.raft.Store(t.receiver)
	return nil
}

// Close implements raftio.ITransport. When it returns, nothing is passed to dragonboat any more.
func (t *transport) Close() error {
	t.net.raft.CompareAndSwap(t.receiver, nil)
	t.receiver.mu.Lock()
	t.receiver.closed = true
	t.receiver.mu.Unlock()
	t.net.dropRaft()
	return nil
}

// GetConnection implements raftio.ITransport.
func (t *transport) GetConnection(ctx context.Context, target string) (raftio.IConnection, error) {
	l, err := t.net.openLanes(ctx, target)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// GetSnapshotConnection implements raftio.ITransport.
func (t *transport) GetSnapshotConnection(ctx context.Context, target string) (raftio.ISnapshotConnection, error) {
	return t.net.connect(ctx, target)
}

// link is a connection that carries Raft to another node. Only one goroutine may write to it.
type link struct {
	conn net.Conn
	buf  []byte
}

// keepBuffer is the size of the largest buffer that a link keeps.
const keepBuffer = 1 << 20

// connect opens a connection. A network that loses packets may leave one of whose end the other node
// knows nothing. So the first handshake has only half of the time after which followers elect another
// leader, and then another connection is tried.
func (n *Net) connect(ctx context.Context, target string) (*link, error) {
	l, err := n.open(ctx, target, firstHandshake)
	if isUnanswered(err) && ctx.Err() == nil {
		return n.open(ctx, target, handshakeTimeout)
	}
	return l, err
}

// isUnanswered reports whether a connection was made, and the handshake took too long.
func isUnanswered(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return false
	}
	late, ok := errors.AsType[net.Error](err)
	return ok && late.Timeout()
}

// open makes one attempt, in which each handshake may take as long as patience.
func (n *Net) open(ctx context.Context, target string, patience time.Duration) (*link, error) {
	c, err := n.dial(ctx, target, patience)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	if err := n.handshake(c, target, patience); err != nil {
		_ = c.Close()
		return nil, err
	}
	return &link{conn: c}, nil
}

func (n *Net) handshake(c net.Conn, target string, patience time.Duration) error {
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	h := handshake{cluster: n.clusterID(), from: n.o.Self, to: target, versions: n.o.Features.Range().String()}
	if err := h.send(c); err != nil {
		return fmt.Errorf("handshake with %s: %w", target, err)
	}
	refusal, err := readShort(c)
	if err != nil {
		return fmt.Errorf("handshake with %s: %w", target, err)
	}
	if refusal != "" {
		return fmt.Errorf("%s at %s refuses: %s", target, c.RemoteAddr(), refusal)
	}
	return c.SetDeadline(time.Time{})
}

func (l *link) room(size int) []byte {
	if cap(l.buf) < frameHead+size {
		l.buf = make([]byte, frameHead+size)
	}
	buf := l.buf[:frameHead+size]
	if cap(l.buf) > keepBuffer {
		l.buf = nil
	}
	return buf
}

func (l *link) sendMessages(batch *raftpb.MessageBatch) error {
	buf := l.room(batch.SizeUpperLimit())
	n, err := batch.MarshalTo(buf[frameHead:])
	if err != nil {
		return fmt.Errorf("encode raft messages: %w", err)
	}
	return writeFrame(l.conn, kindMessages, buf[:frameHead+n])
}

// SendChunk implements raftio.ISnapshotConnection.
func (l *link) SendChunk(chunk raftpb.Chunk) error {
	buf := l.room(chunk.Size())
	n, err := chunk.MarshalTo(buf[frameHead:])
	if err != nil {
		return fmt.Errorf("encode snapshot chunk: %w", err)
	}
	return writeFrame(l.conn, kindChunk, buf[:frameHead+n])
}

// Close implements raftio.ISnapshotConnection.
func (l *link) Close() { _ = l.conn.Close() }

// acceptRaft serves the connections that carry Raft to this node.
func (n *Net) acceptRaft(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return // closed; cmux has taken care of errors of a moment
		}
		if !n.keep(c) {
			_ = c.Close()
			return
		}
		n.owned.Go(func() {
			defer n.forget(c)
			if err := n.receive(c); err != nil {
				n.o.Logger.Debug("connection of a peer ended", "peer", c.RemoteAddr().String(), "error", err)
			}
		})
	}
}

func (n *Net) keep(c net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.conns[c] = struct{}{}
	return true
}

func (n *Net) forget(c net.Conn) {
	_ = c.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
}

func (n *Net) dropRaft() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		_ = c.Close()
	}
}

// receive passes frames on until the connection ends.
func (n *Net) receive(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	r := bufio.NewReaderSize(c, 64<<10)
	h, err := receiveHandshake(r)
	if err != nil {
		return err
	}
	to, refusal := n.admit(h)
	refusal = refusal[:min(len(refusal), math.MaxUint8)]
	if _, err := c.Write(append([]byte{byte(len(refusal))}, refusal...)); err != nil || refusal != "" {
		return err
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return err
	}
	buf := make([]byte, 0, 64<<10)
	for {
		kind, payload, err := readFrame(c, r, buf)
		if err != nil {
			return err
		}
		if err := to.take(kind, payload); err != nil {
			return err
		}
	}
}

// admit returns the receiver for a node that has connected, or why the node is refused.
func (n *Net) admit(h handshake) (*receiver, string) {
	to := n.raft.Load()
	mine := n.clusterID()
	switch {
	case h.to != n.o.Self:
		return nil, fmt.Sprintf("this is %s, not %s: the addresses in cluster.peers are mixed up", n.o.Self, h.to)
	case mine != "" && h.cluster != "" && mine != h.cluster:
		return nil, fmt.Sprintf("this node belongs to cluster %s, %s to cluster %s", mine, h.from, h.cluster)
	case to == nil:
		return nil, "the node is starting or stopping"
	}
	if err := n.admitVersions(h); err != nil {
		return nil, err.Error()
	}
	return to, ""
}

// take decodes a payload and passes it on. It does not retain the payload.
func (t *receiver) take(kind byte, payload []byte) error {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.closed {
		return net.ErrClosed
	}
	switch kind {
	case kindMessages:
		var batch raftpb.MessageBatch
		if err := batch.Unmarshal(payload); err != nil {
			return fmt.Errorf("decode raft messages: %w", err)
		}
		t.messages(batch)
	case kindChunk:
		var chunk raftpb.Chunk
		if err := chunk.Unmarshal(payload); err != nil {
			return fmt.Errorf("decode snapshot chunk: %w", err)
		}
		if !t.chunks(chunk) {
			return fmt.Errorf("snapshot chunk %d was refused", chunk.ChunkId)
		}
	default:
		return fmt.Errorf("%w: kind %d", errFrame, kind)
	}
	return nil
}
