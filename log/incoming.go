package log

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
	"kalamlog.dev/kalam/internal/security/identity"
)

const (
	// maxOfferBytes is enough for a million segments and pieces.
	maxOfferBytes = 128 << 20
	// senderSilence is how long a data request may send nothing. A leader sends nothing while it
	// skips the pieces that the follower has.
	senderSilence = 5 * time.Minute
)

// incoming receives the replicas of a group from its leader.
type incoming struct {
	group *group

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

func newIncoming(g *group) *incoming {
	in := &incoming{group: g, turn: make(chan struct{}, 1), staging: newStaging(g.store), interrupt: func() {}}
	in.untidy.Store(true)
	return in
}

// routeReplicas begins to serve the requests of leaders.
func (l *Log) routeReplicas() {
	l.routeGroups(pathRequest, (*group).serveRequest)
	for path, serve := range map[string]func(*incoming, context.Context, http.ResponseWriter, *http.Request) error{
		pathOffer: (*incoming).serveOffer, pathData: (*incoming).serveData,
	} {
		l.routeGroups(path, func(g *group, w http.ResponseWriter, r *http.Request) {
			err := g.incoming.exclusively(r.Context(), func(ctx context.Context) error { return serve(g.incoming, ctx, w, r) })
			switch {
			case problem.Is(err, problem.DiskFull):
				http.Error(w, err.Error(), http.StatusInsufficientStorage)
			case err != nil:
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		})
	}
}

// routeGroups passes the requests of other nodes to the group that they name.
func (l *Log) routeGroups(path string, serve func(*group, http.ResponseWriter, *http.Request)) {
	l.options.Network.Route(path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if identity.Require(r.Context(), identity.Peer) != nil || r.Header.Get("Origin") != "" {
			http.Error(w, "only nodes may call this", http.StatusForbidden)
			return
		}
		id, err := strconv.Atoi(r.URL.Query().Get("group"))
		if err != nil || id < 1 || id > len(l.groups) {
			http.Error(w, "this node has no such Raft group", http.StatusNotFound)
			return
		}
		serve(l.groups[id-1], w, r)
	}))
}

// exclusively interrupts the request in progress and calls f when that has ended.
func (in *incoming) exclusively(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in.mu.Lock()
	in.interrupt()
	in.interrupt = cancel
	closed := in.closed
	in.mu.Unlock()
	if closed {
		return errClosing()
	}
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
		return f(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// close returns when no request uses a file, and refuses all later ones.
func (in *incoming) close() {
	in.mu.Lock()
	in.closed = true
	in.interrupt()
	in.mu.Unlock()
	in.turn <- struct{}{}
}

func (in *incoming) serveOffer(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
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
func (in *incoming) check(o *offer) error {
	g, self := in.group, in.group.log.options.Identity
	switch {
	case o.To != self.Replica || o.Group != g.id || o.Cluster != "" && self.Cluster != "" && o.Cluster != self.Cluster:
		return fmt.Errorf("this is replica %d of cluster %q, not replica %d of cluster %q", self.Replica, self.Cluster, o.To, o.Cluster)
	case o.From.Replica == 0 || o.From != g.leader.now():
		return fmt.Errorf("this node does not know node %d as its leader yet", o.From.Node())
	case g.installLimiter.installing.Load():
		return errInstalling()
	}
	for _, p := range o.Pieces {
		if !p.valid() {
			return errors.New("the offer has an invalid piece")
		}
	}
	return nil
}

// accept finds out what this node lacks of o, and whether that fits on its disk.
func (in *incoming) accept(ctx context.Context, o *offer) (offerReply, error) {
	g := in.group
	in.offer = nil
	if o.Index <= g.progress.durable() {
		return offerReply{Complete: true}, nil // Raft does not install it
	}
	in.untidy.Store(true)
	want, err := in.staging.prepare(ctx, o)
	if err != nil || want.Complete {
		return want, err
	}
	missing := want.bytes(o)
	g.log.transfers.begin(g.id, o, missing, max(o.Stored-g.log.options.StoredBytes(g.id), 0)+g.missingFileBytes(o))
	if err := in.makeRoom(o); err != nil {
		g.log.transfers.refuse(g.id, err)
		if !g.log.opened.Load() { // it would stay neither ready nor ended
			g.log.failure.fail(err)
		}
		return want, err
	}
	in.offer, in.wanted = o, want
	return want, nil
}

// makeRoom returns an error unless the replicas that all groups are receiving fit on the disk.
func (in *incoming) makeRoom(o *offer) error {
	l := in.group.log
	need := l.transfers.need()
	if l.space.Refresh(); l.space.HasRoom(need) {
		return nil
	}
	if err := errors.Join(in.group.replica.trim(o), in.group.trimFiles(o)); err != nil {
		l.options.Logger.Warn("files that the leader has deleted cannot be deleted here", "error", err)
	}
	// A small replica may use the reserve: it replaces this node's Raft log, which may be larger.
	if l.space.Refresh(); l.space.HasRoom(need) || need <= l.space.reserve/8 && l.space.hasFree(l.space.reserve/8*5+need) {
		return nil
	}
	return errNoRoom(l, need)
}

func errNoRoom(l *Log, need int64) error {
	lacking := mebibytes(need - l.space.room())
	return problem.New(problem.DiskFull, "not enough disk space for the replica: it needs %d MiB in addition to limits.min_free "+
		"and the ballast; free at least %d MiB on the disk of the data directory", mebibytes(need), lacking).
		WithHint("enlarge the disk, or lower the retention of the largest tables")
}

func (in *incoming) serveData(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	g, o := in.group, in.offer
	if o == nil || r.URL.Query().Get("index") != strconv.FormatUint(uint64(o.Index), 10) {
		return errors.New("the data do not belong to the last offer")
	}
	in.offer = nil
	body, done := interruptible(ctx, w, r, func(n int) error {
		g.log.transfers.advance(g.id, int64(n))
		if g.log.space.wrote(int64(n)); !g.log.space.hasFree(g.log.space.reserve / 2) {
			return errNoRoom(g.log, g.log.transfers.need())
		}
		return nil
	})
	defer done()
	if err := in.staging.receive(bufio.NewReaderSize(body, scanChunk), o, in.wanted); err != nil {
		g.log.options.Logger.Warn("the transfer of a replica was interrupted and will resume", "group", g.id, "error", err)
		return err
	}
	g.log.transfers.received(g.id)
	return nil
}

// readerFunc is a function as an io.Reader.
type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// interruptible returns the body of r, whose reads end with ctx or after senderSilence. Unless it
// is nil, read is told the size of each read. The caller calls done after the last read.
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

// sweep removes what transfers have left that are not newer than the durable state.
func (in *incoming) sweep(durable Index) {
	if !in.untidy.Load() {
		return
	}
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
	default:
		return
	}
	g := in.group
	left, err := in.staging.sweep(durable)
	needed, errTrimmed := g.replica.forgetTrimmed(durable)
	if err = errors.Join(err, errTrimmed); err != nil {
		g.log.options.Logger.Warn("files of a transferred replica cannot be removed", "group", g.id, "error", err)
	}
	if !left {
		in.offer = nil
		g.log.transfers.end(g.id)
	}
	in.untidy.Store(left || needed)
}
