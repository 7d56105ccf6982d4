package http1

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
)

// body is the body of an answer. Its end gives the connection back.
type body struct {
	io.ReadCloser
	conn    *conn
	ctx     context.Context // of the request
	unwatch func() bool     // false: ctx has ended, and closes the connection
	last    bool            // the connection takes no further request
	ended   atomic.Bool     // the connection is for others
	err     error           // that Read has returned
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	if b.ended.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.err = err
		_ = b.end(nil)
	} else if err != nil {
		b.err = b.end(err)
	}
	return n, b.err
}

// Close implements io.Closer. If there is more to read, it closes the connection and ends a waiting
// Read.
func (b *body) Close() error {
	_ = b.end(http.ErrBodyReadAfterClose)
	return nil
}

// end gives the connection back, or closes it if err is not nil. It returns the reason for err.
func (b *body) end(err error) error {
	if !b.ended.CompareAndSwap(false, true) {
		return err
	}
	if b.unwatch() && err == nil && !b.last {
		b.conn.pool.keep(b.conn)
		return nil
	}
	b.conn.pool.drop(b.conn)
	if err != nil && b.ctx.Err() != nil {
		return context.Cause(b.ctx)
	}
	return err
}
