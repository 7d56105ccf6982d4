package subscribe

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/subscribe/event"
)

// A link is one request of package proxy. Both of its bodies consist of fields, which have a length
// (uvarint) and bytes:
//
//	request:  order (JSON), and then one byte for each frame that the front wants
//	response: greeting (JSON), and then the frames
//	frame:    type, cursor, payload and error of each event; an empty field; the position of the catalog

// HostPath is the path of the requests for Registry.Host.
const HostPath = "/live"

// The bytes with which a front asks for a frame.
const (
	pullEvents  = 'e'
	pullCommits = 'c' // see Commits
)

// maxField is the maximum size of a field in bytes.
const maxField = 1 << 30

// frame is what a link has received. Without events and an error, it has the greeting.
type frame struct {
	link     *link
	greeting *greeting
	events   []event.Event
	catalog  log.Position // of the host, after it has computed the events
	err      error        // the last frame; that of log.Elsewhere if another link can continue
}

// link receives the events of a live query or a set from another node. The host computes a frame only
// when it is pulled, so a slow subscriber holds no events that a revocation would have withheld.
type link struct {
	cancel context.CancelFunc
	pulls  chan byte
	pulled bool // a frame is on its way
}

// dial opens a link in the background, which sends its frames to a channel. If again is set, it first
// pauses, because another link has just failed.
func (r *Registry) dial(caller identity.Caller, groups log.GroupSet, o *order, again bool, frames chan<- frame) *link {
	ctx, cancel := context.WithCancel(identity.NewContext(context.Background(), caller))
	l := &link{cancel: cancel, pulls: make(chan byte, 1), pulled: true}
	send := func(f frame) {
		f.link = l
		select {
		case frames <- f:
		case <-ctx.Done():
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		go send(frame{err: event.ShuttingDown()})
		return l
	}
	r.background.Go(func() {
		defer cancel()
		defer context.AfterFunc(r.running, cancel)()
		if again {
			clock.Sleep(ctx, proxy.Pause)
		}
		send(frame{err: l.run(ctx, r.options.Proxy, groups, o, send)})
	})
	return l
}

// pull asks for the next frame, unless one is on its way. The receiver of a frame clears pulled.
func (l *link) pull(kind byte) {
	if !l.pulled {
		l.pulled = true
		l.pulls <- kind
	}
}

func (l *link) run(ctx context.Context, p *proxy.Proxy, groups log.GroupSet, o *order, send func(frame)) error {
	head, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("encode live query: %w", err)
	}
	var pulls *io.PipeWriter
	q := proxy.Request{Groups: groups, Repeatable: true, New: func() (*http.Request, error) {
		var rest *io.PipeReader
		rest, pulls = io.Pipe()
		context.AfterFunc(ctx, func() { _ = rest.Close() })
		body := struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(appendField(nil, head)), rest), rest}
		return &http.Request{Method: proxy.MethodStream, URL: &url.URL{Path: HostPath}, Header: http.Header{}, Body: body, ContentLength: -1}, nil
	}}
	reply, err := p.Do(ctx, &q)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	in := fieldReader{in: bufio.NewReaderSize(reply.Body, 256)}
	f := frame{greeting: &greeting{groups: q.Groups}}
	in.json(f.greeting)
	for in.err == nil {
		send(f)
		select {
		case kind := <-l.pulls:
			_, _ = pulls.Write([]byte{kind}) // the read fails too
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		f = in.frame()
	}
	return log.Elsewhere(0)
}

func appendField[T string | []byte](dst []byte, field T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

// encodeEvents returns events as a part of a frame.
func encodeEvents(events []event.Event) (dst []byte) {
	for i := range events {
		e, failure := &events[i], ""
		if e.Problem != nil {
			failure = proxy.EncodeError(e.Problem)
		}
		dst = appendField(appendField(appendField(appendField(dst, string(e.Type)), e.Cursor.String()), e.Data), failure)
	}
	return dst
}

// fieldReader reads fields until its first error.
type fieldReader struct {
	in  *bufio.Reader
	err error
}

func (r *fieldReader) field() []byte {
	var size uint64
	if r.err == nil {
		size, r.err = binary.ReadUvarint(r.in)
	}
	if size > maxField {
		r.err = io.ErrShortBuffer
	}
	if r.err != nil || size == 0 {
		return nil
	}
	field := make([]byte, size)
	_, r.err = io.ReadFull(r.in, field)
	return field
}

func (r *fieldReader) json(v any) {
	if text := r.field(); r.err == nil {
		r.err = json.Unmarshal(text, v)
	}
}

func (r *fieldReader) position() (p log.Position) {
	if text := r.field(); r.err == nil {
		p, r.err = log.ParsePosition(string(text))
	}
	return p
}

func (r *fieldReader) frame() (f frame) {
	for name := r.field(); len(name) > 0; name = r.field() {
		e := event.Event{Type: event.Type(name), Cursor: r.position(), Data: r.field()}
		if failure := r.field(); len(failure) > 0 {
			e.Problem = proxy.DecodeError(string(failure))
		}
		f.events = append(f.events, e)
	}
	f.catalog = r.position()
	return f
}
