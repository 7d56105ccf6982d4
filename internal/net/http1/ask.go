package http1

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
)

// Request is a small request, with what Kalam takes of HTTP.
type Request struct {
	Method         string // GET or POST
	Target         string // path with its query, escaped
	Authorization  string // header; empty: none
	IdempotencyKey string // header; empty: none
	Body           []byte // JSON; nil: none
}

// Answer is the whole answer to a Request.
type Answer struct {
	Body    []byte
	Refusal *http.Response // whose body was read; nil if the status is 200
}

// Asker is a transport that takes small requests without the types of net/http. The result false says
// that the request is for RoundTrip. It is safe for concurrent use.
type Asker interface {
	Ask(ctx context.Context, r *Request) (Answer, bool, error)
}

// Ask sends a request, as RoundTrip would, and returns the answer. A program that waits for one small
// answer after the other finds its code outside of the processor's caches each time, so that the types
// of net/http take longer than the request itself. ok is false if the request is for RoundTrip.
func (t *Transport) Ask(ctx context.Context, r *Request) (a Answer, ok bool, err error) {
	if !t.direct || t.noHTTP1.Load() || len(r.Body) > smallBody || !isASCII(r.Target) || strings.IndexByte(r.Target, ' ') >= 0 ||
		!isASCII(r.Authorization) || !isASCII(r.IdempotencyKey) || httptrace.ContextClientTrace(ctx) != nil {
		return a, false, nil
	}
	for {
		if ctx.Err() != nil {
			return a, true, context.Cause(ctx)
		}
		c, err := t.connection(ctx, &t.small)
		if errors.Is(err, errOther) {
			return a, false, nil
		}
		if err != nil {
			return a, true, err
		}
		a, err := c.ask(ctx, t.server.Host, r)
		lost, ok := errors.AsType[lostError](err)
		if !ok {
			return a, true, err
		}
		if !c.reused || c.wrote && r.Method != http.MethodGet && r.IdempotencyKey == "" {
			return a, true, lost.error
		}
	}
}

// ask sends r and reads the whole answer. After an error the connection is closed. The end of the
// context closes it as well.
func (c *conn) ask(ctx context.Context, host string, r *Request) (Answer, error) {
	unwatch := func() bool { return true }
	if ctx.Done() != nil {
		unwatch = context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	}
	a, last, err := c.exchangeSmall(host, r)
	if unwatch() && err == nil && !last {
		c.pool.keep(c)
		return a, nil
	}
	c.pool.drop(c)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return a, err
}

// exchangeSmall reports in last that the connection takes no further request.
func (c *conn) exchangeSmall(host string, r *Request) (a Answer, last bool, err error) {
	c.wrote, c.broken, c.readable = false, nil, mostHeader
	c.request = r.append(c.request[:0], host)
	_, _ = writing{c}.Write(c.request) // the server may have answered before it closed the connection
	if _, unanswered := c.in.Peek(1); unanswered != nil {
		return a, true, lostError{unanswered}
	}
	arrived, _ := c.in.Peek(c.in.Buffered())
	head, size := parseHead(arrived)
	if head == 0 {
		return c.readAny(r.Method)
	}
	_, _ = c.in.Discard(head)
	c.readable = math.MaxInt64
	a.Body = make([]byte, size)
	_, err = io.ReadFull(c.in, a.Body)
	return a, c.broken != nil, err
}

// readAny reads an answer in any of the forms that HTTP allows.
func (c *conn) readAny(method string) (a Answer, last bool, err error) {
	response, err := c.readHead(&http.Request{Method: method})
	if err != nil {
		return a, true, err
	}
	defer response.Body.Close()
	if a.Body, err = io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		a.Refusal = response
	}
	return a, response.Close || response.StatusCode < http.StatusOK || c.broken != nil, err
}

// append appends r as HTTP writes it. Requests of one kind have the same fields in the same order, by
// which the server knows them.
func (r *Request) append(dst []byte, host string) []byte {
	dst = append(append(append(dst, r.Method...), ' '), r.Target...)
	dst = append(append(dst, " HTTP/1.1\r\nHost: "...), host...)
	dst = append(dst, "\r\nUser-Agent: Go-http-client/1.1\r\n"...)
	if r.Body != nil {
		dst = strconv.AppendInt(append(dst, "Content-Length: "...), int64(len(r.Body)), 10)
		dst = append(dst, "\r\nContent-Type: application/json\r\n"...)
	}
	dst = appendField(dst, "Authorization: ", r.Authorization)
	dst = appendField(dst, "Idempotency-Key: ", r.IdempotencyKey)
	return append(append(dst, "\r\n"...), r.Body...)
}

func appendField(dst []byte, name, value string) []byte {
	if value == "" {
		return dst
	}
	return append(append(append(dst, name...), value...), "\r\n"...)
}

// mostSmall is the longest body of an answer that is read at once.
const mostSmall = 1 << 20

// parseHead returns the lengths of the head of an answer and of its body. The first is 0 unless all of
// the head is there, the status is 200, and nothing in it is special.
func parseHead(text []byte) (head, body int) {
	end := bytes.Index(text, []byte("\r\n\r\n"))
	fields, ok := bytes.CutPrefix(text[:max(end, 0)], []byte("HTTP/1.1 200 OK\r\n"))
	if !ok {
		return 0, 0
	}
	body = -1
	for len(fields) > 0 {
		var field []byte
		field, fields, _ = bytes.Cut(fields, []byte("\r\n"))
		name, value, _ := bytes.Cut(field, []byte(":"))
		switch {
		case len(name) == len("Content-Length") && bytes.EqualFold(name, []byte("Content-Length")):
			n, err := strconv.Atoi(string(bytes.TrimSpace(value)))
			if err != nil || n < 0 || n > mostSmall || body >= 0 {
				return 0, 0
			}
			body = n
		case slices.ContainsFunc(special, func(s string) bool { return len(name) == len(s) && bytes.EqualFold(name, []byte(s)) }):
			return 0, 0
		}
	}
	if body < 0 {
		return 0, 0
	}
	return end + len("\r\n\r\n"), body
}

// special are the fields that change how an answer is read, or what follows it.
var special = []string{"Transfer-Encoding", "Content-Encoding", "Connection", "Trailer"}
