package log

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/transfer"
)

// filteringTransport wraps a transport so that the groups can observe and drop incoming messages
// before dragonboat receives them.
type filteringTransport struct {
	config.TransportFactory
	groups func() groups
	inbox  *inbox
}

// Create implements config.TransportFactory.
func (t filteringTransport) Create(c config.NodeHostConfig, handle raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	t.inbox.open(&c, handle)
	alive := &keepAlive{groups: t.groups, inbox: t.inbox, tick: time.Duration(c.RTTMillisecond) * time.Millisecond, header: headerOf(&c)}
	transport := t.TransportFactory.Create(c, func(b raftpb.MessageBatch) {
		n := 0
		for i := range b.Requests {
			m := &b.Requests[i]
			admit, before := t.filter(m)
			if before != nil {
				first := b
				first.Requests = []raftpb.Message{*before}
				handle(first)
			}
			if !admit || m.Type == raftpb.Propose && t.hasGroup(m) && t.groups()[m.ShardID-1].forwarded.delay(&b, m, handle) {
				continue
			}
			alive.record(m, nil)
			if n < i {
				b.Requests[n] = b.Requests[i]
			}
			n++
		}
		b.Requests = b.Requests[:n]
		handle(b)
	}, chunks)
	return replicaTransport{ITransport: transport, groups: t.groups, keepAlive: alive}
}

func (t filteringTransport) hasGroup(m *raftpb.Message) bool {
	return m.ShardID != 0 && m.ShardID <= uint64(len(t.groups()))
}

// filter reports whether m may be passed to dragonboat. It also returns a message to deliver before
// m, or nil.
func (t filteringTransport) filter(m *raftpb.Message) (admit bool, before *raftpb.Message) {
	if !t.hasGroup(m) { // it may be added and started at any moment
		return false, nil
	}
	g := t.groups()[m.ShardID-1]
	if g.log.placement.Placed().Has(g.id) && ReplicaID(m.To) != g.self { // a former or a future replica
		return false, nil
	}
	g.observeLeader(m)
	g.reigns.observe(m, false)
	if !g.admits(m) {
		return false, nil
	}
	g.followers.observe(m)
	return g.installLimiter.admits(m), g.timeoutNow.observe(m)
}

var errNoPeers = errors.New("this node has no peers")

// soloTransport is the transport of a node without peers. It makes no connections.
type soloTransport struct{}

// Create implements config.TransportFactory.
func (t soloTransport) Create(config.NodeHostConfig, raftio.MessageHandler, raftio.ChunkHandler) raftio.ITransport {
	return t
}

// Validate implements config.TransportFactory.
func (soloTransport) Validate(target string) bool { return datadir.ValidTarget(target) }

// Name implements raftio.ITransport.
func (soloTransport) Name() string { return "solo" }

// Start implements raftio.ITransport.
func (soloTransport) Start() error { return nil }

// Close implements raftio.ITransport.
func (soloTransport) Close() error { return nil }

// GetConnection implements raftio.ITransport.
func (soloTransport) GetConnection(context.Context, string) (raftio.IConnection, error) {
	return nil, errNoPeers
}

// GetSnapshotConnection implements raftio.ITransport.
func (soloTransport) GetSnapshotConnection(context.Context, string) (raftio.ISnapshotConnection, error) {
	return nil, errNoPeers
}

// replicaTransport is a transport whose connections are savedFirstLinks and replicaLinks.
type replicaTransport struct {
	raftio.ITransport
	groups    func() groups
	keepAlive *keepAlive
}

// Start implements raftio.ITransport.
func (t replicaTransport) Start() error {
	t.keepAlive.start()
	return t.ITransport.Start()
}

// Close implements raftio.ITransport.
func (t replicaTransport) Close() error {
	t.keepAlive.close()
	t.keepAlive.inbox.close()
	return t.ITransport.Close()
}

// GetConnection implements raftio.ITransport.
func (t replicaTransport) GetConnection(ctx context.Context, target string) (raftio.IConnection, error) {
	conn, err := t.ITransport.GetConnection(ctx, target)
	if err != nil {
		return nil, err
	}
	return savedFirstLink{IConnection: &sharedLink{keepAlive: t.keepAlive, conn: conn}, ctx: ctx, groups: t.groups}, nil
}

// GetSnapshotConnection implements raftio.ITransport.
func (t replicaTransport) GetSnapshotConnection(ctx context.Context, target string) (raftio.ISnapshotConnection, error) {
	return &replicaLink{open: func(first raftpb.Chunk) (raftio.ISnapshotConnection, error) {
		g := t.groups()[first.ShardID-1]
		if err := g.outgoing.Send(ctx, target, ReplicaID(first.ReplicaID), Index(first.OnDiskIndex)); err != nil {
			return nil, err
		}
		return t.ITransport.GetSnapshotConnection(ctx, target)
	}}, nil
}

// replicaLink holds Raft's snapshot back until the follower has the files that it refers to. A
// follower that has accepted a snapshot can therefore install it without any other node.
type replicaLink struct {
	open func(first raftpb.Chunk) (raftio.ISnapshotConnection, error)
	conn raftio.ISnapshotConnection // nil before the first chunk
}

// SendChunk implements raftio.ISnapshotConnection.
func (l *replicaLink) SendChunk(c raftpb.Chunk) error {
	if l.conn == nil {
		conn, err := l.open(c)
		if err != nil {
			return err
		}
		l.conn = conn
	}
	return l.conn.SendChunk(c)
}

// Close implements raftio.ISnapshotConnection.
func (l *replicaLink) Close() {
	if l.conn != nil {
		l.conn.Close()
	}
}

// routeReplicas serves the requests of replica transfers.
func (l *Log) routeReplicas(n Network) {
	l.route(n, transfer.PathRequest, (*group).serveRequest)
	l.route(n, transfer.PathOffer, func(g *group, w http.ResponseWriter, r *http.Request) { g.incoming.ServeOffer(w, r) })
	l.route(n, transfer.PathData, func(g *group, w http.ResponseWriter, r *http.Request) { g.incoming.ServeData(w, r) })
}

// route passes the requests of other nodes to the group that they name.
func (l *Log) route(n Network, path string, serve func(*group, http.ResponseWriter, *http.Request)) {
	n.Route(path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if identity.Require(r.Context(), identity.Peer) != nil || r.Header.Get("Origin") != "" {
			http.Error(w, "only nodes may call this", http.StatusForbidden)
			return
		}
		id, err := strconv.Atoi(r.URL.Query().Get("group"))
		g := l.groups().get(GroupID(id))
		if err != nil || g == nil {
			http.Error(w, "this node has no such Raft group", http.StatusNotFound)
			return
		}
		serve(g, w, r)
	}))
}
