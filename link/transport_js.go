package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"syscall/js"
)

// dotsVanish says that whoever sends a request takes "." and ".." out of its path, escaped or not.
const dotsVanish = true

// fetchTransport sends requests with the fetch function of the browser or of Node. The transport of
// the standard library stops watching the context of a request when the response has begun, and
// does not use fetch in Node at all. Live queries share a WebSocket if possible.
type fetchTransport struct {
	lines   *lines
	reached atomic.Bool // there was at least one response
}

// newTransport returns an error if there are settings for TLS, which fetch does not have.
func newTransport(_ *url.URL, s *settings) (http.RoundTripper, error) {
	if s.tls != nil {
		return nil, errors.New("link: TLS: the browser, or Node, decides whom to trust")
	}
	t := new(fetchTransport)
	t.lines = newLines(t.fetch)
	return t, nil
}

// closeSignedIn closes the WebSocket, which is signed in as a former user.
func closeSignedIn(c *http.Client) {
	if t, ok := c.Transport.(*fetchTransport); ok {
		if s := t.lines.socket.Load(); s != nil {
			s.end(errLost)
		}
	}
}

// RoundTrip implements http.RoundTripper.
func (t *fetchTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Context().Err() != nil { // fetch would send the request before it is aborted
		return nil, context.Cause(r.Context())
	}
	if t.lines.carry(r) {
		if response, err := t.lines.subscribe(r); !errors.Is(err, errBlocked) {
			return response, err
		}
		r = t.lines.stream(r)
	}
	return t.fetch(r)
}

// fetch sends a single request.
func (t *fetchTransport) fetch(r *http.Request) (*http.Response, error) {
	response, err := fetch(r)
	if err == nil {
		t.reached.Store(true)
	} else if r.Context().Err() == nil && !t.reached.Load() {
		if refusal := refusedOrigin(r); refusal != nil {
			return refusal, nil
		}
	}
	return response, err
}

func fetch(r *http.Request) (*http.Response, error) {
	options, err := fetchOptions(r)
	if err != nil {
		return nil, err
	}
	abort := js.Global().Get("AbortController").New()
	options["signal"] = abort.Get("signal")
	forget := context.AfterFunc(r.Context(), func() { abort.Call("abort") })
	reply, err := await(r.Context(), js.Global().Call("fetch", r.URL.String(), options))
	if err != nil {
		forget()
		return nil, fmt.Errorf("fetch: %w", err)
	}
	return responseOf(r, reply, func() {
		forget()
		abort.Call("abort")
	}), nil
}

func fetchOptions(r *http.Request) (map[string]any, error) {
	headers := js.Global().Get("Headers").New()
	for name, values := range r.Header {
		for _, v := range values {
			headers.Call("append", name, v)
		}
	}
	options := map[string]any{"method": r.Method, "headers": headers}
	if r.Body == nil {
		return options, nil
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if len(body) > 0 {
		bytes := js.Global().Get("Uint8Array").New(len(body))
		js.CopyBytesToJS(bytes, body)
		options["body"] = bytes
	}
	return options, nil
}

// responseOf converts reply. It calls end when the body is closed.
func responseOf(r *http.Request, reply js.Value, end func()) *http.Response {
	status := reply.Get("status").Int()
	response := &http.Response{
		Status: fmt.Sprintf("%d %s", status, http.StatusText(status)), StatusCode: status, Header: make(http.Header), ContentLength: -1, Request: r,
		Body: &fetchBody{ctx: r.Context(), reader: reply.Get("body"), end: end},
	}
	add := js.FuncOf(func(_ js.Value, args []js.Value) any {
		response.Header.Add(args[1].String(), args[0].String())
		return nil
	})
	defer add.Release()
	reply.Get("headers").Call("forEach", add)
	if u, err := url.Parse(reply.Get("url").String()); err == nil && reply.Get("redirected").Bool() {
		response.Request = r.Clone(r.Context())
		response.Request.URL = u
	}
	return response
}

// fetchBody reads a ReadableStream. The browser reads little more from the connection than
// fetchBody does.
type fetchBody struct {
	ctx    context.Context // of the request
	reader js.Value        // null: no body
	opened bool
	chunk  []byte // received and not yet read
	end    func()
}

// Read implements io.Reader.
func (b *fetchBody) Read(p []byte) (int, error) {
	if b.reader.IsNull() {
		return 0, io.EOF
	}
	if !b.opened {
		b.reader, b.opened = b.reader.Call("getReader"), true
	}
	for len(b.chunk) == 0 {
		result, err := await(b.ctx, b.reader.Call("read"))
		if err != nil {
			return 0, fmt.Errorf("read the body: %w", err)
		}
		if result.Get("done").Bool() {
			return 0, io.EOF
		}
		value := result.Get("value")
		b.chunk = make([]byte, value.Get("length").Int())
		js.CopyBytesToGo(b.chunk, value)
	}
	n := copy(p, b.chunk)
	b.chunk = b.chunk[n:]
	return n, nil
}

// Close implements io.Closer. It also ends a waiting Read.
func (b *fetchBody) Close() error {
	b.end()
	return nil
}

// await waits for a promise, or until ctx ends: in Node, aborting a request does not always settle
// a read of its body.
func await(ctx context.Context, promise js.Value) (js.Value, error) {
	type outcome struct {
		value js.Value
		err   error
	}
	settled := make(chan outcome, 1)
	var fulfilled, rejected js.Func
	settle := func(o outcome) any {
		fulfilled.Release()
		rejected.Release()
		settled <- o
		return nil
	}
	fulfilled = js.FuncOf(func(_ js.Value, args []js.Value) any { return settle(outcome{value: args[0]}) })
	rejected = js.FuncOf(func(_ js.Value, args []js.Value) any { return settle(outcome{err: errors.New(errorText(args[0]))}) })
	promise.Call("then", fulfilled, rejected)
	select {
	case o := <-settled:
		return o.value, o.err
	case <-ctx.Done():
		return js.Undefined(), context.Cause(ctx)
	}
}

// errorText returns the message of a JavaScript error with its causes.
func errorText(e js.Value) string {
	text := js.Global().Get("String").Invoke(e).String()
	if e.Type() == js.TypeObject && e.Get("cause").Truthy() {
		text += ": " + errorText(e.Get("cause"))
	}
	return text
}
