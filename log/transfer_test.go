package log

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/transfer"
)

// tappedNetwork passes the bytes of data requests to tap, whose error breaks the request.
type tappedNetwork struct {
	Network
	tap func(data []byte) error
}

func (n tappedNetwork) Route(path string, h http.Handler) {
	n.Network.Route(path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body := r.Body; path == transfer.PathData {
			r = r.WithContext(r.Context())
			r.Body = io.NopCloser(tapReader(func(p []byte) (int, error) {
				count, err := body.Read(p[:min(len(p), 4<<10)])
				if broken := n.tap(p[:count]); broken != nil {
					return 0, broken
				}
				return count, err
			}))
		}
		h.ServeHTTP(w, r)
	}))
}

type tapReader func([]byte) (int, error)

func (f tapReader) Read(p []byte) (int, error) { return f(p) }

// laggard is a cluster whose third node is stopped and needs a replica.
type laggard struct {
	*testing.T
	network *network
	dirs    []string
	logs    []*Log // of nodes 1 and 2
	sent    atomic.Int64

	compacted atomic.Bool // nodes may have different frames
}

// Each change of a laggard has changeBytes, and the replica replicaBytes.
const (
	changeBytes  = 8 << 10
	replicaBytes = 60 * changeBytes
)

var bulk = Partition{Table: 1, ID: 0}

// newLaggard writes the changes, of which the third node gets the first few. Before the Raft logs
// are compacted, the others delete the first changes.
func newLaggard(t *testing.T, received int, deleted Offset) *laggard {
	t.Parallel()
	c := &laggard{T: t, network: newNetwork(t, 3), dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
	logs := openNodes(t, c.options(1), c.options(2), c.options(3))
	c.logs = logs[:2]
	c.write(received)
	catchUp(t, logs...)
	closeNodes(t, logs[2])
	catchUp(t, c.logs...)
	c.write(replicaBytes/changeBytes - received)
	if deleted > 0 {
		if err := proposeSurely(t, logs[0], batchOf(deletion(bulk, Start{Offset: deleted, Index: 1}))); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range c.logs {
		snapshotAndForget(t, l)
	}
	return c
}

func (c *laggard) options(node NodeID) Options {
	o := c.network.options(c.dirs[node-1], datadir.FirstIdentity(node, 1, 2, 3))
	o.SegmentBytes = 64 << 10
	o.Compacted = func(Partition) bool { return c.compacted.Load() }
	return o
}

func (c *laggard) write(n int) {
	for i := range n {
		if err := proposeSurely(c.T, c.logs[0], batchOf(write{bulk, fmt.Sprint(i, strings.Repeat("x", changeBytes))})); err != nil {
			c.Fatal(err)
		}
	}
}

// third returns the options of the third node. tap gets the data and how many came before them.
func (c *laggard) third(tap func(before int64, data []byte) error) Options {
	o := c.options(3)
	o.Network = tappedNetwork{o.Network, func(data []byte) error {
		return tap(c.sent.Add(int64(len(data)))-int64(len(data)), data)
	}}
	return o
}

func untapped(int64, []byte) error { return nil }

// finish opens the third node and compares it with the others. At most so many bytes were sent.
func (c *laggard) finish(o Options, most int64) {
	c.Helper()
	logs := append(c.logs[:2:2], openNodes(c.T, o)...)
	catchUp(c.T, logs...)
	if installed(logs[2]) == 0 {
		c.Error("the node caught up without a replica")
	}
	for _, l := range logs[1:] {
		start := logs[0].Start(bulk)
		for at := start; at < logs[0].End(bulk); at++ {
			want, _ := logs[0].Read(bulk, at, 1)
			if got, err := l.Read(bulk, at, 1); err != nil || l.Start(bulk) != start || string(got[0].Data) != string(want[0].Data) {
				c.Fatalf("offset %d of node %d differs: %v", at, l.Node(), err)
			}
		}
	}
	if sent := c.sent.Load(); sent > most {
		c.Errorf("%d bytes were sent, want at most %d", sent, most)
	}
	waitFor(c.T, func() bool {
		left, _ := filepath.Glob(filepath.Join(c.dirs[2], "segments.*"))
		return len(left) == 0 && o.NotReady.String() == ""
	})
	closeNodes(c.T, logs...)
}

// once returns a tap that calls f when half of the replica has come.
func once(f func(data []byte) error) func(int64, []byte) error {
	var done atomic.Bool
	return func(before int64, data []byte) error {
		if before < replicaBytes/2 || len(data) == 0 || done.Swap(true) {
			return nil
		}
		return f(data)
	}
}

func TestTransferResumesAfterABrokenLink(t *testing.T) {
	c := newLaggard(t, 0, 0)
	reasons, counted := &readiness.Reasons{}, prometheus.NewRegistry()
	o := c.third(once(func([]byte) error {
		if got := reasons.String(); !strings.Contains(got, "receiving a replica from node") {
			t.Errorf("the progress is %q", got)
		}
		return io.ErrUnexpectedEOF
	}))
	o.NotReady, o.Registerer = reasons, counted
	c.finish(o, replicaBytes*5/4)
	if got := valueOf(t, counted, "kalam_log_replica_received_bytes_total"); got < replicaBytes {
		t.Errorf("%v bytes were counted", got)
	}
}

func TestTransferRepeatsDamagedData(t *testing.T) {
	c := newLaggard(t, 0, 0)
	c.finish(c.third(once(func(data []byte) error { data[len(data)/2] ^= 1; return nil })), replicaBytes*2)
}

// offerCounter counts the offers that a node receives.
type offerCounter struct {
	Network
	offers *atomic.Int64
}

func (n offerCounter) Route(path string, h http.Handler) {
	n.Network.Route(path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path == transfer.PathOffer {
			n.offers.Add(1)
		}
		h.ServeHTTP(w, r)
	}))
}

func TestSecondTransferWaitsForTheFirst(t *testing.T) {
	c := newLaggard(t, 0, 0)
	to := c.options(3).Identity
	var offers atomic.Int64
	var second sync.WaitGroup
	o := c.third(once(func([]byte) error {
		g := c.logs[0].groups()[0]
		if g.leader.now().Node() == 2 {
			g = c.logs[1].groups()[0]
		}
		leader, before := g.leader.now(), offers.Load()
		v, err := g.replica.NewView()
		if err != nil {
			t.Error(err)
			return nil
		}
		g.followers.sending(v.Index)
		g.outgoing.Add(v, io.Discard)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		second.Go(func() { _ = g.outgoing.Send(ctx, to.Target, to.Replica, v.Index) })
		if <-ctx.Done(); offers.Load() > before && g.leader.now() == leader {
			t.Error("a second offer interrupted the transfer")
		}
		return nil
	}))
	o.Network = offerCounter{o.Network, &offers}
	c.finish(o, replicaBytes*2)
	second.Wait()
}

// interrupt opens the third node and stops it in the middle of the transfer.
func (c *laggard) interrupt() {
	ctx, cancel := context.WithCancel(testContext(c.T))
	defer cancel()
	l, err := Open(ctx, c.third(func(before int64, _ []byte) error {
		if before < replicaBytes/2 {
			return nil
		}
		cancel()
		return io.ErrUnexpectedEOF
	}))
	if err == nil {
		closeNodes(c.T, l)
		c.Fatal("the node opened without its replica")
	}
}

func TestTransferResumesAfterARestartOfTheFollower(t *testing.T) {
	c := newLaggard(t, 0, 0)
	c.interrupt()
	staged, _ := filepath.Glob(filepath.Join(c.dirs[2], "segments.incoming", "segments", "1", "0", "*.log"))
	if len(staged) < 2 {
		t.Fatalf("the node has kept %v", staged)
	}
	flipBitOf(t, staged[len(staged)-2], 3*changeBytes)
	c.finish(c.third(untapped), replicaBytes*3/2)
}

func TestTransferResumesFromAnotherLeader(t *testing.T) {
	c := newLaggard(t, 0, 0)
	c.interrupt()
	other := 1 - leaderOf(t, c.logs)
	if err := c.logs[other].Membership().TransferLeader(testContext(t), firstGroup, ReplicaID(other+1)); err != nil {
		t.Fatal(err)
	}
	c.write(2)
	c.finish(c.third(untapped), replicaBytes*5/4)
}

func TestStaleReplicaIsSentOnlyWhatItLacks(t *testing.T) {
	c := newLaggard(t, 50, 20)
	o, counted := c.third(untapped), prometheus.NewRegistry()
	o.Registerer = counted
	c.finish(o, replicaBytes/3)
	if got := valueOf(t, counted, "kalam_log_partitions_diverged_total"); got != 0 {
		t.Errorf("%v partitions are reported as diverged", got)
	}
}

// The follower has a valid frame that differs from the leader's, as after a compaction there.
func TestCompactedPartitionKeepsOnlyWhatMatches(t *testing.T) {
	c := newLaggard(t, 50, 0)
	c.compacted.Store(true)
	c.changeFrame()
	c.finish(c.third(untapped), replicaBytes/2)
}

func TestTransferReplacesDivergedChanges(t *testing.T) {
	c := newLaggard(t, 50, 0)
	c.changeFrame()
	o, counted := c.third(untapped), prometheus.NewRegistry()
	o.Registerer = counted
	c.finish(o, replicaBytes/2)
	if got := valueOf(t, counted, "kalam_log_partitions_diverged_total"); got != 1 {
		t.Errorf("%v partitions are reported as diverged, want 1", got)
	}
}

// The follower stops after it has discarded the diverged changes, but their file is still staged.
func TestResumedTransferReplacesDivergedChanges(t *testing.T) {
	c := newLaggard(t, 50, 0)
	c.changeFrame()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	l, err := Open(ctx, c.third(func(int64, []byte) error { cancel(); return io.ErrUnexpectedEOF }))
	if err == nil {
		closeNodes(t, l)
		t.Fatal("the node opened without its replica")
	}
	c.finish(c.third(untapped), replicaBytes*2/3)
}

// changeFrame changes a late change of the third node, and gives its frame the right checksum.
func (c *laggard) changeFrame() {
	files, _ := filepath.Glob(filepath.Join(c.dirs[2], "segments", "1", "0", "*.log"))
	path := files[len(files)-2]
	data, err := os.ReadFile(path)
	if err != nil {
		c.Fatal(err)
	}
	size := 8 + binary.LittleEndian.Uint32(data) // see FORMAT.md
	data[size-1] ^= 1
	binary.LittleEndian.PutUint32(data[4:], fileio.Checksum(fileio.Checksum(0, []byte{1, 0, 0, 0, 0, 0}), data[8:size]))
	if err := os.WriteFile(path, data, 0o600); err != nil {
		c.Fatal(err)
	}
}

// segmentDisk has room for so many bytes of segments, besides a reserve of 1 KiB.
type segmentDisk struct {
	vfs.FS
	bytes int64
}

func (d segmentDisk) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	free := d.bytes + 2<<10
	filepath.Walk(dir, func(path string, info os.FileInfo, _ error) error {
		if info != nil && !info.IsDir() && strings.HasPrefix(path, filepath.Join(dir, "segments")) {
			free -= info.Size()
		}
		return nil
	})
	return vfs.DiskUsage{AvailBytes: uint64(max(free, 256))}, nil
}

func (c *laggard) thirdOnDisk(bytes int64) Options {
	o := c.third(untapped)
	o.FS, o.MinFreeBytes = segmentDisk{vfs.Default, bytes}, 1<<10
	return o
}

func TestLackOfSpaceIsFoundBeforeTheTransfer(t *testing.T) {
	c := newLaggard(t, 0, 0)
	_, err := Open(testContext(t), c.thirdOnDisk(replicaBytes*9/10))
	if !problem.Is(err, problem.DiskFull) || !strings.Contains(err.Error(), "not enough disk space for the replica") || c.sent.Load() > 0 {
		t.Fatalf("after %d bytes: %v", c.sent.Load(), err)
	}
	c.finish(c.thirdOnDisk(replicaBytes*6/5), replicaBytes*5/4)
}

// The old and the new replica do not fit on the disk together.
func TestStaleSegmentsMakeRoomForTheReplica(t *testing.T) {
	c := newLaggard(t, 28, 30)
	if _, err := Open(testContext(t), c.thirdOnDisk(replicaBytes/4)); !problem.Is(err, problem.DiskFull) {
		t.Fatalf("open: %v", err)
	}
	offline := c.options(3)
	offline.Network, offline.Offline = nil, true
	l := openNodes(t, offline)[0]
	if _, err := l.Read(bulk, 0, 1); !problem.Is(err, problem.Trimmed) {
		t.Errorf("a change that was deleted for the transfer: %v", err)
	}
	closeNodes(t, l)
	c.finish(c.thirdOnDisk(replicaBytes*2/3), replicaBytes*2/3)
}
