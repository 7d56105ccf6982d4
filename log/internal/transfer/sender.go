package transfer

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

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/types"
)

const (
	// resumeAfter is the pause between two attempts of a transfer.
	resumeAfter = time.Second
	// watchEvery is the interval at which a leader checks whether a transfer has to end.
	watchEvery = 250 * time.Millisecond
	// RequestAfter is how long a node with a full disk applies no entries before it requests a replica.
	// It is also the interval between requests.
	RequestAfter = 5 * time.Second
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

// Sender sends the replicas of a group to its followers. It is safe for concurrent use.
type Sender struct {
	*Options
	sending sync.Map // a *sync.Mutex for each ReplicaID, held during a transfer to it

	mu      sync.Mutex
	waiting []*replica.View
}

// Add keeps v until Send, and writes the Raft snapshot that refers to it. The state machine does not
// know which follower a snapshot is for; only the transport does.
func (s *Sender) Add(v *replica.View, snapshot io.Writer) error {
	s.mu.Lock()
	s.waiting = append(s.waiting, v)
	s.mu.Unlock()
	return writeReference(snapshot, v.Index)
}

// Close releases the views that were never sent. Raft must have stopped.
func (s *Sender) Close() {
	s.mu.Lock()
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, v := range waiting {
		s.releaseView(v)
	}
}

// take removes and returns a view at an index, nil if there is none.
func (s *Sender) take(index types.Index) *replica.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.waiting, func(v *replica.View) bool { return v.Index == index })
	if i < 0 {
		return nil
	}
	v := s.waiting[i]
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return v
}

// releaseView releases the view, the segments and the Raft log that were kept for a transfer.
func (s *Sender) releaseView(v *replica.View) {
	s.OnRelease()
	if err := s.Replica.ReleaseView(v); err != nil {
		s.Logger.Warn("the view of a replica cannot be closed", "group", s.Group, "error", err)
	}
}

// outgoing is the transfer of one view to one follower.
type outgoing struct {
	*Options
	view   *replica.View
	target string
	client *http.Client
	offer  offer
	moved  atomic.Bool // there was progress since the last look
	full   atomic.Bool // the follower has refused the last attempt for lack of space
}

// Send returns when a follower durably has the files of the view at an index.
func (s *Sender) Send(ctx context.Context, target string, to types.ReplicaID, index types.Index) error {
	v := s.take(index)
	if v == nil {
		return fmt.Errorf("there is no view at index %d", index)
	}
	defer s.releaseView(v)
	// After a reelection, Raft can start a second transfer to a follower. Each would keep interrupting
	// the other, and ending one would make Raft start a third.
	turn, _ := s.sending.LoadOrStore(to, new(sync.Mutex))
	turn.(*sync.Mutex).Lock()
	defer turn.(*sync.Mutex).Unlock()
	t := &outgoing{Options: s.Options, view: v, target: target, client: s.Network.Client(), offer: offer{
		Cluster: s.Identity.Cluster, Group: s.Group, From: s.Leader(), To: to, Index: index, Stored: s.StoredBytes(s.Group),
		Files: s.namedFiles(),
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
		s.Logger.Info("a replica was sent", "group", s.Group, "to", to.Node(), "index", index)
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case damaged && !errors.Is(err, types.ErrSnapshotAborted): // that one: the view is too old
		s.OnUnreadable(err)
	}
	s.Logger.Warn("the transfer of a replica has ended unfinished", "group", s.Group, "to", to.Node(), "error", err)
	return err
}

// watch returns when ctx ends or the transfer has to end.
func (t *outgoing) watch(ctx context.Context) error {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for stalled := time.Duration(0); ; stalled += watchEvery {
		if t.moved.Swap(false) {
			stalled = 0
		}
		switch {
		case t.Leader() != t.offer.From || t.offer.From.Replica != t.Identity.Replica:
			return errNoLeader
		case stalled >= stallLimit:
			return errStalled
		case (t.Space.Full() || t.full.Load() && stalled >= RequestAfter) && t.Replica.Cleaner.HasFilesToRemove():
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
	logger := t.Logger.With("group", t.Group, "to", t.offer.To.Node())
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
		if !clock.Sleep(ctx, resumeAfter) {
			return err
		}
	}
}

// describe completes the offer, for which it reads the whole state once.
func (t *outgoing) describe(ctx context.Context) error {
	for _, r := range t.view.Ranges {
		offered, err := t.Replica.Store.Describe(r)
		if err == nil && t.Compacted(r.Partition) { // what an earlier leader has sent may differ too
			offered, err = t.withChecksums(ctx, offered, r.End)
		}
		if err != nil {
			return err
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
	c, err := newChunker(t.SegmentBytes, func(i int) bool { t.moved.Store(true); return wants(i) }, emit)
	if err != nil {
		return err
	}
	if err := t.Replica.SaveState(t.view, c, ctx.Done()); err != nil {
		return err
	}
	return c.Cut()
}

func (t *outgoing) withChecksums(ctx context.Context, r segment.Range, until types.Offset) (segment.Range, error) {
	return t.Replica.Store.Checksums(ctx, r, until, func() { t.moved.Store(true) })
}

var errOtherOffer = errors.New("the answer does not match the offer")

// sendOffer returns the follower's reply to o.
func (t *outgoing) sendOffer(ctx context.Context, o *offer) (want offerReply, _ error) {
	encoded, err := json.Marshal(o)
	if err != nil {
		return want, err
	}
	if err := t.post(ctx, PathOffer, bytes.NewReader(encoded), &want); err != nil || want.Complete {
		return want, err
	}
	unknown := func(i int) bool { return i < 0 || i >= len(o.Ranges) }
	if len(want.From) != len(o.Ranges) || slices.ContainsFunc(want.Uncompared, unknown) {
		return want, errOtherOffer
	}
	return want, nil
}

// negotiate returns what the follower lacks, once it has compared all that it keeps. The leader
// reads only as much for the checksums as the follower has.
func (t *outgoing) negotiate(ctx context.Context) (offerReply, error) {
	want, err := t.sendOffer(ctx, &t.offer)
	if err != nil || len(want.Uncompared) == 0 || t.mayHaveDiverged() {
		return want, err
	}
	again := t.offer
	again.Ranges = slices.Clone(again.Ranges)
	for _, i := range want.Uncompared {
		if again.Ranges[i], err = t.withChecksums(ctx, again.Ranges[i], want.From[i]); err != nil {
			return want, unreadable{err}
		}
	}
	if want, err = t.sendOffer(ctx, &again); err == nil && len(want.Uncompared) > 0 {
		return want, errOtherOffer // the follower has restarted
	}
	return want, err
}

// mayHaveDiverged reports whether this replica has yet to be compared with the voters after an
// upgrade. Its changes must not replace those of a follower until then.
func (t *outgoing) mayHaveDiverged() bool {
	if !t.Identity.Uncompared() {
		return false
	}
	now, err := datadir.ReadIdentity(t.FS, t.Dir)
	return err != nil || now.Uncompared()
}

// attempt sends the offer and then what the follower lacks.
func (t *outgoing) attempt(ctx context.Context) error {
	want, err := t.negotiate(ctx)
	if err != nil || want.Complete {
		return err
	}
	body, out := io.Pipe()
	var writing sync.WaitGroup
	var failed error
	writing.Go(func() {
		failed = t.write(ctx, out, want)
		out.CloseWithError(failed)
	})
	err = t.post(ctx, PathData, struct {
		io.Reader
		io.Closer
	}{readerFunc(func(p []byte) (int, error) { t.moved.Store(true); return body.Read(p) }), body}, nil)
	_ = body.Close()
	writing.Wait()
	if failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return unreadable{failed}
	}
	return err
}

// write writes the body of the data request.
func (t *outgoing) write(ctx context.Context, w io.Writer, want offerReply) error {
	out := bufio.NewWriterSize(w, segment.ScanChunk)
	for i, r := range t.view.Ranges {
		if r.Start = max(r.Start, want.From[i]); r.Start >= r.End {
			continue
		}
		if err := t.Replica.Store.Save(out, r, ctx.Done()); err != nil {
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

func replicaURL(target, path string, id types.GroupID, index types.Index) string {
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
