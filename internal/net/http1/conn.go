package http1

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
)

// mostHeader is how long the header of an answer may be, as in net/http.
const mostHeader = 10 << 20

// conn is a connection to the server. One request at a time uses it.
type conn struct {
	net.Conn // with TLS if there is any
	pool     *pool
	socket   *net.TCPConn // below TLS
	in       *bufio.Reader
	out      *bufio.Writer
	request  []byte // memory for those of Ask

	reused   bool  // there was a request before
	wrote    bool  // some of the present request
	broken   error // of the last write
	readable int64 // how many bytes may still come, before the header of the answer ends

	unused bool // for at least one sweep; guarded by the pool
}

// lostError reports that the connection broke before an answer came.
type lostError struct{ error }

var errLongHeader = errors.New("http1: the header of the answer is too long")

func newConn(p *pool, socket *net.TCPConn, secured net.Conn) *conn {
	c := &conn{Conn: secured, pool: p, socket: socket}
	c.in, c.out = bufio.NewReader(reading{c}), bufio.NewWriter(writing{c})
	return c
}

// reading bounds what is read.
type reading struct{ *conn }

func (r reading) Read(p []byte) (int, error) {
	if r.readable <= 0 {
		return 0, errLongHeader
	}
	n, err := r.Conn.Read(p[:min(int64(len(p)), r.readable)])
	r.readable -= int64(n)
	return n, err
}

// writing notes whether the server may have got something.
type writing struct{ *conn }

func (w writing) Write(p []byte) (n int, err error) {
	n, w.broken = w.Conn.Write(p)
	w.wrote = w.wrote || n > 0
	return n, w.broken
}

// roundTrip sends r and returns the answer, whose body gives the connection back. After an error the
// connection is closed. The end of the request's context closes it as well.
func (c *conn) roundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	b := &body{conn: c, ctx: ctx, unwatch: context.AfterFunc(ctx, func() { _ = c.socket.Close() })}
	response, err := c.exchange(r)
	if err != nil {
		return nil, b.end(err)
	}
	b.last = response.Close || c.broken != nil || response.StatusCode < http.StatusOK
	if response.Body == http.NoBody {
		_ = b.end(nil)
		return response, nil
	}
	b.ReadCloser, response.Body = response.Body, b
	return response, nil
}

// exchange writes r and reads the header of the answer.
func (c *conn) exchange(r *http.Request) (*http.Response, error) {
	c.wrote, c.broken, c.readable = false, nil, mostHeader
	err := r.Write(c.out)
	if err == nil {
		err = c.out.Flush()
	}
	if err != nil && c.broken == nil {
		return nil, err // r is at fault
	}
	// Also if not all was written: the server may have answered before it closed the connection.
	if _, unanswered := c.in.Peek(1); unanswered != nil {
		return nil, lostError{unanswered}
	}
	return c.readHead(r)
}

// readHead reads the header of the answer to r, and leaves out what only says that it will come.
func (c *conn) readHead(r *http.Request) (*http.Response, error) {
	c.readable = mostHeader
	for {
		response, err := http.ReadResponse(c.in, r)
		if err != nil || response.StatusCode >= http.StatusOK || response.StatusCode == http.StatusSwitchingProtocols {
			c.readable = math.MaxInt64
			return response, err
		}
	}
}
