package compare

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// pathDigests takes the parameters group and id. Its header is sent when the node expects the
// marker. Its body is chunks, encoded with gob.
const pathDigests = "/peer/v1/digests"

const (
	chunkBytes     = 256 << 10
	connectTimeout = 5 * time.Second
	stallTimeout   = 30 * time.Second // for the marker, and for each chunk
)

var errBehind = errors.New("it has not caught up in time")

// chunk is a piece of one replica's digests.
type chunk struct {
	Index   log.Index // of the capture
	Digests []catalog.Digest
	Last    bool
	Error   string // ends the stream
}

// chunks waits until the capture is taken and yields its digests.
func chunks(ctx context.Context, capture *materializer.Capture) iter.Seq[chunk] {
	return func(yield func(chunk) bool) {
		waiting, cancel := context.WithTimeoutCause(ctx, stallTimeout, errBehind)
		defer cancel()
		index, err := capture.Wait(waiting)
		if err != nil {
			yield(chunk{Error: err.Error()})
			return
		}
		c, size := chunk{Index: index}, 0
		for d, err := range capture.Digests() {
			if err != nil {
				yield(chunk{Error: err.Error()})
				return
			}
			c.Digests = append(c.Digests, d)
			if size += len(d.Partition) + len(d.Key) + 8; size >= chunkBytes {
				if ctx.Err() != nil || !yield(c) {
					return
				}
				c, size = chunk{Index: index}, 0
			}
		}
		c.Last = true
		yield(c)
	}
}

// handlerOf returns a handler that answers with the error of send.
func handlerOf(send func(http.ResponseWriter, *http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := send(w, r); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
}

// send answers pathDigests. It returns an error only if it has sent nothing.
func (c *Comparer) send(w http.ResponseWriter, r *http.Request) error {
	if err := identity.Require(r.Context(), identity.Peer); err != nil {
		return err
	}
	ctx, leave, err := c.enter(r.Context())
	if err != nil {
		return err
	}
	defer leave()
	group, _ := strconv.ParseUint(r.FormValue("group"), 10, 64) // 0 is refused below
	capture, err := c.o.State.ExpectCapture(log.GroupID(group), r.FormValue("id"))
	if err != nil {
		return err
	}
	defer func() { _ = capture.Close() }() // it was only read
	control := http.NewResponseController(w)
	defer context.AfterFunc(ctx, func() { _ = control.SetWriteDeadline(time.Unix(1, 0)) })()
	_ = control.Flush() // if it fails, so does the first chunk
	out := gob.NewEncoder(w)
	for one := range chunks(ctx, capture) {
		if out.Encode(one) != nil {
			break // the caller has gone
		}
	}
	return nil
}

// replica reads the digests of one member.
type replica struct {
	node  log.NodeID
	next  func() (chunk, error)
	close func()

	chunk chunk // Digests are those that have not been consumed
	err   error // why it is no longer compared
}

// head returns the first digest that has not been consumed, or false at the end or after an error.
func (r *replica) head() (catalog.Digest, bool) {
	for r.err == nil && len(r.chunk.Digests) == 0 && !r.chunk.Last {
		if r.chunk, r.err = r.next(); r.err == nil && r.chunk.Error != "" {
			r.err = errors.New(r.chunk.Error)
		}
	}
	if r.err != nil || len(r.chunk.Digests) == 0 {
		return catalog.Digest{}, false
	}
	return r.chunk.Digests[0], true
}

// open returns when the member expects the marker with an id.
func (c *Comparer) open(ctx context.Context, m log.Member, group log.GroupID, id string) (*replica, error) {
	if m.Replica.Node() != c.o.Identity.Node {
		return c.openRemote(ctx, m, group, id)
	}
	capture, err := c.o.State.ExpectCapture(group, id)
	if err != nil {
		return nil, err
	}
	pull, stop := iter.Pull(chunks(ctx, capture))
	next := func() (chunk, error) {
		one, ok := pull()
		if !ok {
			return one, context.Cause(ctx)
		}
		return one, nil
	}
	return &replica{node: c.o.Identity.Node, next: next, close: func() { stop(); _ = capture.Close() }}, nil
}

func (c *Comparer) openRemote(ctx context.Context, m log.Member, group log.GroupID, id string) (*replica, error) {
	if c.client == nil {
		return nil, errors.New("this node has no listener for peers")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stalled := time.AfterFunc(connectTimeout, func() { cancel(errors.New("it does not answer in time")) })
	defer stalled.Stop()
	body, err := c.request(ctx, http.MethodGet, fmt.Sprintf("http://%s%s?group=%d&id=%s", m.Target, pathDigests, group, id), http.NoBody)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	in := gob.NewDecoder(body)
	next := func() (one chunk, err error) {
		stalled.Reset(stallTimeout)
		defer stalled.Stop()
		err = in.Decode(&one)
		return one, err
	}
	return &replica{node: m.Replica.Node(), next: next, close: func() { cancel(nil); _ = body.Close() }}, nil
}

func (c *Comparer) request(ctx context.Context, method, address string, body io.Reader) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, method, address, body)
	if err != nil {
		return nil, err
	}
	r.Close = true
	reply, err := c.client.Do(r)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // without the URL
	}
	if reply.StatusCode != http.StatusOK {
		defer reply.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(reply.Body, 1<<10))
		return nil, fmt.Errorf("it answers: %s", bytes.TrimSpace(text))
	}
	return reply.Body, nil
}
