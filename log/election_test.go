package log

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/raftstore"
)

// uplink is the bandwidth that the outgoing connections of a node share.
type uplink struct {
	bytesPerSecond atomic.Int64 // 0: unlimited
	sent           atomic.Int64
	turn           sync.Mutex
}

type limitedConn struct {
	net.Conn
	uplink *uplink
}

func (c limitedConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		n := min(len(b)-written, 64<<10)
		if rate := c.uplink.bytesPerSecond.Load(); rate > 0 {
			c.uplink.turn.Lock()
			time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
			c.uplink.turn.Unlock()
		}
		n, err = c.Conn.Write(b[written : written+n])
		written += n
		c.uplink.sent.Add(int64(n))
	}
	return written, err
}

// loadedNode is a node whose link, syncs and apply can be slowed.
type loadedNode struct {
	*Log
	uplink       uplink
	syncs, apply sync.RWMutex // locked to hold them
	metrics      *prometheus.Registry
}

// hold blocks m's readers until release is called or the test ends.
func hold(t *testing.T, m *sync.RWMutex) (release func()) {
	m.Lock()
	release = sync.OnceFunc(m.Unlock)
	t.Cleanup(release)
	return release
}

func passThrough(m *sync.RWMutex) {
	m.RLock()
	defer m.RUnlock()
}

// openLoaded opens three nodes with a server's timeouts. The first leads, and has sent heartbeats.
func openLoaded(t *testing.T) []*loadedNode {
	t.Helper()
	suite.Long(t)
	w := &network{book: peer.NewBook(), nets: map[NodeID]*peer.Net{}}
	var nodes []*loadedNode
	var options []Options
	for id := NodeID(1); id <= 3; id++ {
		n := &loadedNode{metrics: prometheus.NewRegistry()}
		w.joinWith(t, id, func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			return limitedConn{c, &n.uplink}, err
		})
		o := w.options(t.TempDir(), datadir.FirstIdentity(id, 1, 2, 3))
		o.RTT, o.SegmentBytes, o.Registerer = 0, 0, n.metrics
		o.Fold.(*mapFold).onApply = func(EntryMeta) { passThrough(&n.apply) }
		o.OpenRaft = func(o raftstore.Options, logger *slog.Logger) (RaftStore, error) {
			saved := o.Groups[0].Saved
			o.Groups[0].Saved = func(u *raftpb.Update) {
				if len(u.EntriesToSave) > 0 {
					passThrough(&n.syncs)
				}
				saved(u)
			}
			return openDragonboatStore(o, logger)
		}
		nodes, options = append(nodes, n), append(options, o)
	}
	logs := openNodes(t, options...)
	for i, l := range logs {
		nodes[i].Log = l
	}
	if err := logs[0].Membership().TransferLeader(testContext(t), firstGroup, 1); err != nil {
		t.Fatal(err)
	}
	writeTo(t, logs[0], 1)
	catchUp(t, logs...)
	waitFor(t, func() bool { return logs[1].Leader() == logs[0].Leader() && logs[2].Leader() == logs[0].Leader() })
	return nodes
}

func (n *loadedNode) repeated(t *testing.T) float64 {
	t.Helper()
	return valueOf(t, n.metrics, "kalam_log_heartbeats_repeated_total")
}

// begin proposes a write of the given size, and returns a function that waits for its success.
func (n *loadedNode) begin(t *testing.T, size int) (wait func()) {
	result := make(chan error, 1)
	ctx := testContext(t)
	go func() {
		_, err := n.Propose(ctx, batchOf(write{Partition{Table: 1}, strings.Repeat("x", size)}))
		result <- err
	}()
	return func() {
		t.Helper()
		if err := <-result; err != nil {
			t.Fatal(err)
		}
	}
}

// keepsLeader returns a function that fails the test if there has been an election since.
func keepsLeader(t *testing.T, nodes []*loadedNode) (check func()) {
	want := nodes[0].Leader()
	return func() {
		t.Helper()
		for _, n := range nodes {
			if _, err := n.Barrier(testContext(t)); err != nil || n.Leader() != want {
				t.Fatalf("the leader is %+v instead of %+v: %v", n.Leader(), want, err)
			}
		}
	}
}

// At 100 Mbit/s, the leader needs two seconds to send 13 MB to both followers.
func TestLargeWritesOnASlowLinkCauseNoElection(t *testing.T) {
	t.Parallel()
	const size = 13_000_000
	nodes := openLoaded(t)
	check := keepsLeader(t, nodes)
	for _, n := range nodes {
		n.uplink.bytesPerSecond.Store(100e6 / 8)
	}
	for _, through := range []int{0, 1, 0} {
		nodes[through].begin(t, size)()
	}
	check()
	if sent := nodes[0].uplink.sent.Load(); sent > 7*size {
		t.Errorf("the leader has sent %d bytes for six copies of %d", sent, size)
	}
}

// The stall lasts for four repetitions to or from each follower, which is over 1.5 election timeouts.
func TestSlowSyncCausesNoElection(t *testing.T) {
	t.Parallel()
	for name, stalled := range map[string][]int{"leader": {0}, "followers": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := openLoaded(t)
			check := keepsLeader(t, nodes)
			repeated := func() (sum float64) {
				for _, i := range stalled {
					sum += nodes[i].repeated(t)
				}
				return sum
			}
			var releases []func()
			for _, i := range stalled {
				releases = append(releases, hold(t, &nodes[i].syncs))
			}
			before, wait := repeated(), nodes[0].begin(t, 10)
			waitFor(t, func() bool { return repeated() >= before+8 })
			for _, release := range releases {
				release()
			}
			wait()
			check()
		})
	}
}

func TestLeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	t.Parallel()
	nodes := openLoaded(t)
	hold(t, &nodes[0].syncs)
	nodes[0].groups()[0].probe(testContext(t), nil, nil)
	waitFor(t, func() bool { return nodes[1].Leader().Node() > 1 })
	writeTo(t, nodes[1].Log, 1)
}

func TestLongApplyCausesNoElection(t *testing.T) {
	t.Parallel()
	nodes := openLoaded(t)
	check := keepsLeader(t, nodes)
	releases := []func(){hold(t, &nodes[0].apply), hold(t, &nodes[1].apply), hold(t, &nodes[2].apply)}
	wait := nodes[0].begin(t, 10)
	h := &nodes[1].groups()[0].heartbeats
	round := func() int64 {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.lastReceived.round
	}
	begin := round()
	waitFor(t, func() bool { return round() > begin+2*stallRounds })
	for _, release := range releases {
		release()
	}
	wait()
	check()
}

// The group is idle, so only a new entry can show that a node is slow.
func TestHandOverRefusesANodeThatDoesNotSync(t *testing.T) {
	t.Parallel()
	nodes := openLoaded(t)
	check, position := keepsLeader(t, nodes), nodes[0].Position()
	release := hold(t, &nodes[1].syncs)
	if err := nodes[0].Membership().HandOver(testContext(t), firstGroup, 2, 1); err == nil || !strings.Contains(err.Error(), "has not saved") {
		t.Fatalf("the hand-over returns %v", err)
	}
	release()
	check()
	if now := nodes[0].Position(); now.String() != position.String() {
		t.Errorf("the probe has moved the position from %s to %s", position, now)
	}
	waitFor(t, func() bool {
		return nodes[0].Membership().HandOver(testContext(t), firstGroup, 2, 3) == nil || nodes[1].Leads()
	})
	writeTo(t, nodes[0].Log, 1)
}

func TestSuccessorsKeepUpAndArePreferred(t *testing.T) {
	t.Parallel()
	nodes := openLoaded(t)
	g := nodes[0].groups()[0]
	best := func(except ReplicaID) ReplicaID {
		able, err := g.successors(testContext(t), except)
		if err != nil || len(able) == 0 {
			t.Fatalf("the successors are %v: %v", able, err)
		}
		return able[0]
	}
	for _, want := range []NodeID{3, 2} { // on a busy machine, a probe can take too long
		nodes[0].Membership().Prefer(func(node NodeID) bool { return node == want })
		waitFor(t, func() bool {
			chosen := []NodeID{best(0).Node(), best(0).Node(), best(0).Node()}
			return slices.Equal(chosen, []NodeID{want, want, want})
		})
	}
	if got := best(2); got != 3 {
		t.Errorf("replica %d is chosen although it is excluded", got)
	}
	hold(t, &nodes[1].syncs)
	waitFor(t, func() bool { return best(0) == 3 })
	waitFor(t, func() bool { return nodes[0].Membership().Resign(testContext(t)) == nil && nodes[2].Leads() })
}
