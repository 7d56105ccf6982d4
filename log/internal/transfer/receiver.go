package transfer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/types"
)

const (
	// maxOfferBytes is enough for a million segments and pieces.
	maxOfferBytes = 128 << 20
	// senderSilence is how long a data request may send nothing. A leader sends nothing while it
	// skips the pieces that the follower has.
	senderSilence = 5 * time.Minute
)

// Receiver receives the replicas of a group from its leader.
type Receiver struct {
	*Options

	// turn guards staging, offer and wanted. A request takes it from the one before, which may be
	// waiting for a broken connection.
	turn    chan struct{}
	staging *staging
	offer   *offer // the last one, until its data request begins
	wanted  offerReply

	mu        sync.Mutex // guards interrupt and closed
	interrupt context.CancelFunc
	closed    bool

	untidy atomic.Bool // files of a transfer may be left
}

// NewReceiver returns the Receiver of a group.
func NewReceiver(o *Options) *Receiver {
	in := &Receiver{Options: o, turn: make(chan struct{}, 1), staging: newStaging(o.FS, o.Replica.Store), interrupt: func() {}}
	in.untidy.Store(true)
	return in
}

// Request asks the leader at target for a replica in place of the entries after last.
func (in *Receiver) Request(ctx context.Context, target string, last types.Index) error {
	ctx, cancel := context.WithTimeout(ctx, RequestAfter)
	defer cancel()
	client := in.Network.Client()
	defer client.CloseIdleConnections()
	return post(ctx, client, replicaURL(target, PathRequest, in.Group, last), nil, nil)
}

// ServeOffer handles PathOffer. The caller has authenticated the peer.
func (in *Receiver) ServeOffer(w http.ResponseWriter, r *http.Request) { in.serve(w, r, in.serveOffer) }

// ServeData handles PathData. The caller has authenticated the peer.
func (in *Receiver) ServeData(w http.ResponseWriter, r *http.Request) { in.serve(w, r, in.serveData) }

func (in *Receiver) serve(w http.ResponseWriter, r *http.Request, f func(context.Context, http.ResponseWriter, *http.Request) error) {
	switch err := in.exclusively(r.Context(), func(ctx context.Context) error { return f(ctx, w, r) }); {
	case problem.Is(err, problem.DiskFull):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// exclusively interrupts the request in progress and calls f when that has ended.
func (in *Receiver) exclusively(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in.mu.Lock()
	in.interrupt()
	in.interrupt = cancel
	closed := in.closed
	in.mu.Unlock()
	if closed {
		return types.ErrClosing()
	}
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
		return f(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Close returns when no request uses a file, and refuses all later ones.
func (in *Receiver) Close() {
	in.mu.Lock()
	first := !in.closed
	in.closed = true
	in.interrupt()
	in.mu.Unlock()
	if first {
		in.turn <- struct{}{}
	}
}

func (in *Receiver) serveOffer(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	body, done := interruptible(ctx, w, r, nil)
	var o offer
	err := json.NewDecoder(io.LimitReader(body, maxOfferBytes)).Decode(&o)
	done()
	if err != nil {
		return fmt.Errorf("read offer: %w", err)
	}
	if err := in.check(&o); err != nil {
		return err
	}
	want, err := in.accept(ctx, &o)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(want)
}

// check refuses an offer that is not from the leader of this replica.
func (in *Receiver) check(o *offer) error {
	self := in.Identity
	switch {
	case o.To != self.Replica || o.Group != in.Group || o.Cluster != "" && self.Cluster != "" && o.Cluster != self.Cluster:
		return fmt.Errorf("this is replica %d of cluster %q, not replica %d of cluster %q", self.Replica, self.Cluster, o.To, o.Cluster)
	case o.From.Replica == 0 || o.From != in.Leader():
		return fmt.Errorf("this node does not know node %d as its leader yet", o.From.Node())
	case in.Installing():
		return segment.ErrInstalling()
	}
	for _, p := range o.Pieces {
		if !p.valid() {
			return errors.New("the offer has an invalid piece")
		}
	}
	return nil
}

// accept finds out what this node lacks of o, and whether that fits on its disk.
func (in *Receiver) accept(ctx context.Context, o *offer) (offerReply, error) {
	in.offer = nil
	if o.Index <= in.Replica.Durable() {
		return offerReply{Complete: true}, nil // Raft does not install it
	}
	in.untidy.Store(true)
	want, err := in.staging.prepare(ctx, o)
	if err != nil || want.Complete {
		return want, err
	}
	in.reportDiverged(want.differed)
	missing := want.bytes(o)
	in.Status.begin(in.Group, o, missing, max(o.Stored-in.StoredBytes(in.Group), 0)+in.missingFileBytes(o))
	if err := in.makeRoom(o); err != nil {
		in.Status.refuse(in.Group, err)
		in.OnNoRoom(err)
		return want, err
	}
	in.offer, in.wanted = o, want
	return want, nil
}

// reportDiverged reports the partitions whose changes differed from the leader's, except for those
// with batches, which compaction may have changed.
func (in *Receiver) reportDiverged(differed []types.Partition) {
	for _, p := range differed {
		if p.ID >= types.FirstBatches {
			continue
		}
		in.Status.Metrics.Diverged.Inc()
		in.Logger.Error("this replica has diverged: the leader's changes replace its own",
			"group", in.Group, "table", p.Table, "partition", p.ID)
	}
}

// makeRoom returns an error unless the replicas that all groups are receiving fit on the disk.
func (in *Receiver) makeRoom(o *offer) error {
	need := in.Status.need()
	in.Space.Refresh()
	if in.Space.HasRoom(need) {
		return nil
	}
	if err := errors.Join(in.Replica.Trim(o.Index, o.Ranges), in.trimFiles(o, in.Replica.Applying)); err != nil {
		in.Logger.Warn("files that the leader has deleted cannot be deleted here", "error", err)
	}
	in.Space.Refresh()
	if in.Space.FitsReplica(need) {
		return nil
	}
	return in.errNoRoom(need)
}

func (in *Receiver) errNoRoom(need int64) error {
	lacking := mebibytes(need - in.Space.Room())
	return problem.New(problem.DiskFull, "not enough disk space for the replica: it needs %d MiB in addition to limits.min_free "+
		"and the ballast; free at least %d MiB on the disk of the data directory", mebibytes(need), lacking).
		WithHint("enlarge the disk, or lower the retention of the largest tables")
}

func (in *Receiver) serveData(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	o := in.offer
	if o == nil || r.URL.Query().Get("index") != strconv.FormatUint(uint64(o.Index), 10) {
		return errors.New("the data do not belong to the last offer")
	}
	in.offer = nil
	body, done := interruptible(ctx, w, r, func(n int) error {
		in.Status.advance(in.Group, int64(n))
		in.Space.Wrote(int64(n))
		if !in.Space.HasHalfReserve() {
			return in.errNoRoom(in.Status.need())
		}
		return nil
	})
	defer done()
	if err := in.staging.receive(bufio.NewReaderSize(body, segment.ScanChunk), o, in.wanted); err != nil {
		in.Logger.Warn("the transfer of a replica was interrupted and will resume", "group", in.Group, "error", err)
		return err
	}
	in.Status.received(in.Group)
	return nil
}

// readerFunc is a function as an io.Reader.
type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// interruptible returns the body of r, whose reads end with ctx or after senderSilence. Unless it
// is nil, read receives the size of each read. The caller calls done after the last read.
func interruptible(ctx context.Context, w http.ResponseWriter, r *http.Request, read func(int) error) (_ io.Reader, done func()) {
	c := http.NewResponseController(w)
	end := func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }
	silence := time.AfterFunc(senderSilence, end)
	stop := context.AfterFunc(ctx, end)
	body := readerFunc(func(p []byte) (int, error) {
		silence.Reset(senderSilence)
		n, err := r.Body.Read(p)
		if read != nil && n > 0 {
			if refused := read(n); refused != nil {
				return 0, refused
			}
		}
		return n, err
	})
	return body, func() { silence.Stop(); stop() }
}

// Install installs a Raft snapshot: a reference to a received replica or, from an earlier release, a
// snapshot stream.
func (in *Receiver) Install(snapshot io.Reader, stop <-chan struct{}) error {
	r := bufio.NewReaderSize(snapshot, segment.ScanChunk)
	if !isReference(r) {
		return in.Replica.Restore(r, stop)
	}
	state := &pieceReader{fs: in.FS}
	defer state.close()
	return in.Replica.Install(func() (string, io.Reader, error) {
		index, err := readReference(r)
		if err != nil {
			return "", nil, err
		}
		dir := in.staging.completeDir(index)
		return in.FS.PathJoin(dir, stagedSegments), state, state.open(dir)
	}, stop)
}

// Sweep removes the files of transfers that are not newer than the durable state.
func (in *Receiver) Sweep(durable types.Index) {
	if !in.untidy.Load() {
		return
	}
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
	default:
		return
	}
	left, err := in.staging.sweep(durable)
	needed, errTrimmed := in.Replica.ForgetTrimmed(durable)
	if err = errors.Join(err, errTrimmed); err != nil {
		in.Logger.Warn("files of a transferred replica cannot be removed", "group", in.Group, "error", err)
	}
	if !left {
		in.offer = nil
		in.Status.End(in.Group)
	}
	in.untidy.Store(left || needed)
}
