package log

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// resumeAfter is the pause between two attempts of a transfer.
	resumeAfter = time.Second
	// stallLimit is how long a transfer may make no progress. Until then the leader keeps its view,
	// the segments and the Raft log for it. A later transfer resumes too, but may have to send more.
	stallLimit = 2 * time.Minute
)

// Why a leader ends a transfer.
var (
	errStalled  = errors.New("the transfer makes no progress")
	errNoLeader = errors.New("this node does not lead any more")
	errCrowded  = errors.New("a disk is full, and the transfer keeps old segments from being deleted")
)

// errPeerFull marks the answer of a node that lacks disk space.
var errPeerFull = errors.New("its disk is full")

// unreadable is an error of the leader's own data. Another attempt would fail too.
type unreadable struct{ error }

func (u unreadable) Unwrap() error { return u.error }

// outgoing is the transfer of one view to one follower.
type outgoing struct {
	group  *group
	view   *snapshotView
	target string
	client *http.Client
	offer  offer
	moved  atomic.Bool // there was progress since the last look
	full   atomic.Bool // the follower has refused the last attempt for lack of space
}

// sendReplica returns when a follower durably has the files of the view at an index.
func (g *group) sendReplica(ctx context.Context, target string, to ReplicaID, index Index) error {
	v := g.views.take(index)
	if v == nil {
		return fmt.Errorf("there is no view at index %d", index)
	}
	defer g.releaseView(v)
	// After a reelection, Raft can start a second transfer to a follower. Each would keep interrupting
	// the other, and ending one would make Raft start a third.
	turn, _ := g.sending.LoadOrStore(to, new(sync.Mutex))
	turn.(*sync.Mutex).Lock()
	defer turn.(*sync.Mutex).Unlock()
	o := &g.log.options
	t := &outgoing{group: g, view: v, target: target, client: o.Network.Client(), offer: offer{
		Cluster: o.Identity.Cluster, Group: g.id, From: g.leader.now(), To: to, Index: index, Stored: o.StoredBytes(g.id),
		Files: g.namedFiles(),
	}}
	defer t.client.CloseIdleConnections()
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { cancel(t.watch(ctx)) })
	err := t.run(ctx)
	switch _, damaged := errors.AsType[unreadable](err); {
	case err == nil:
		o.Logger.Info("a replica was sent", "group", g.id, "to", to.Node(), "index", index)
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case damaged && !errors.Is(err, ErrSnapshotAborted): // that one: the view is too old
		g.cannotSend(err)
	}
	o.Logger.Warn("the transfer of a replica has ended unfinished", "group", g.id, "to", to.Node(), "error", err)
	return err
}

// watch returns when ctx ends or the transfer has to end.
func (t *outgoing) watch(ctx context.Context) error {
	g := t.group
	tick := time.NewTicker(maintenanceTick)
	defer tick.Stop()
	for stalled := time.Duration(0); ; stalled += maintenanceTick {
		if t.moved.Swap(false) {
			stalled = 0
		}
		switch {
		case g.leader.now() != t.offer.From || t.offer.From.Replica != g.log.options.Identity.Replica:
			return errNoLeader
		case stalled >= stallLimit:
			return errStalled
		case (g.log.space.full() || t.full.Load() && stalled >= requestAfter) && g.replica.hasFilesToRemove():
			// The next offer tells a full follower that it may delete those too.
			return errCrowded
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// run repeats the transfer until it is complete, ctx ends, or the view cannot be read.
func (t *outgoing) run(ctx context.Context) error {
	if err := t.describe(ctx); err != nil {
		return unreadable{err}
	}
	logger := t.group.log.options.Logger.With("group", t.group.id, "to", t.offer.To.Node())
	logger.Info("sending a replica", "index", t.offer.Index, "bytes", t.offer.bytes())
	for failures := 0; ; failures++ {
		err := t.attempt(ctx)
		t.full.Store(errors.Is(err, errPeerFull))
		if _, damaged := errors.AsType[unreadable](err); err == nil || damaged || ctx.Err() != nil {
			return err
		}
		if failures%int(logEvery/resumeAfter) == 0 {
			logger.Warn("the transfer of a replica was interrupted and will resume", "error", err)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(resumeAfter):
		}
	}
}

// describe completes the offer, for which it reads the whole state once.
func (t *outgoing) describe(ctx context.Context) error {
	for _, r := range t.view.ranges {
		segments, err := t.group.log.Segments(r.id)
		if err != nil {
			return err
		}
		offered := offeredRange{Partition: r.id, Start: r.start, End: r.end, Segments: segments}
		if t.group.log.options.Compacted(r.id) {
			if offered.Checksums, err = t.prefixChecksums(ctx, r); err != nil {
				return err
			}
		}
		t.offer.Ranges = append(t.offer.Ranges, offered)
		t.moved.Store(true)
	}
	return t.cutState(ctx, func(int) bool { return true }, func(compressed []byte) error {
		t.offer.Pieces = append(t.offer.Pieces, pieceOf(compressed))
		return nil
	})
}

// cutState passes the pieces of the state to emit for whose positions wants holds.
func (t *outgoing) cutState(ctx context.Context, wants func(int) bool, emit func([]byte) error) error {
	c, err := newChunker(t.group.store.segmentBytes, func(i int) bool { t.moved.Store(true); return wants(i) }, emit)
	if err != nil {
		return err
	}
	if err := t.group.fold.Save(t.view.fold, c, ctx.Done()); err != nil {
		return err
	}
	return c.cut()
}

// attempt sends the offer and then what the follower lacks.
func (t *outgoing) attempt(ctx context.Context) error {
	encoded, err := json.Marshal(&t.offer)
	if err != nil {
		return err
	}
	var want offerReply
	if err := t.post(ctx, pathOffer, bytes.NewReader(encoded), &want); err != nil || want.Complete {
		return err
	}
	if len(want.From) != len(t.offer.Ranges) {
		return errors.New("the answer does not match the offer")
	}
	body, out := io.Pipe()
	var writing sync.WaitGroup
	var failed error
	writing.Go(func() {
		failed = t.write(ctx, out, want)
		out.CloseWithError(failed)
	})
	err = t.post(ctx, pathData, struct {
		io.Reader
		io.Closer
	}{readerFunc(func(p []byte) (int, error) { t.moved.Store(true); return body.Read(p) }), body}, nil)
	_ = body.Close()
	if writing.Wait(); failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return unreadable{failed}
	}
	return err
}

// write writes the body of the data request.
func (t *outgoing) write(ctx context.Context, w io.Writer, want offerReply) error {
	out := bufio.NewWriterSize(w, scanChunk)
	for i, r := range t.view.ranges {
		if r.start = max(r.start, want.From[i]); r.start >= r.end {
			continue
		}
		if err := t.group.store.savePartition(out, r, ctx.Done()); err != nil {
			return err
		}
	}
	if err := out.Flush(); err != nil || len(want.Pieces) == 0 {
		return err
	}
	return t.cutState(ctx,
		func(i int) bool { _, found := slices.BinarySearch(want.Pieces, i); return found },
		func(compressed []byte) error { _, err := w.Write(compressed); return err })
}

func (t *outgoing) post(ctx context.Context, path string, body io.Reader, answer any) error {
	return post(ctx, t.client, replicaURL(t.target, path, t.offer.Group, t.offer.Index), body, answer)
}

func replicaURL(target, path string, id GroupID, index Index) string {
	return fmt.Sprintf("http://%s%s?group=%d&index=%d", target, path, id, index)
}

// post sends a request to another node, and decodes the reply into answer unless that is nil.
func post(ctx context.Context, client *http.Client, url string, body io.Reader, answer any) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
	if err != nil {
		return err
	}
	reply, err := client.Do(r)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(io.LimitReader(reply.Body, 1<<10))
		if reply.StatusCode == http.StatusInsufficientStorage {
			return fmt.Errorf("%s answers that %w: %s", r.Host, errPeerFull, bytes.TrimSpace(why))
		}
		return fmt.Errorf("%s answers %s: %s", r.Host, reply.Status, bytes.TrimSpace(why))
	}
	if answer == nil {
		return nil
	}
	return json.NewDecoder(reply.Body).Decode(answer)
}
