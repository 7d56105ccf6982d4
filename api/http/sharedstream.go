package http

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/clock"
)

// serveShared serves the stream as one of many on an HTTP/2 connection, which it cannot take out of
// net/http. It returns when the stream has ended.
func (e *eventStream) serveShared(life context.Context, c echo.Context) {
	ctx, cancel := context.WithCancel(c.Request().Context())
	defer cancel()
	e.conn = &sharedConn{Writer: c.Response(), control: http.NewResponseController(c.Response().Writer), gone: ctx.Done(), end: cancel}
	defer e.close()
	e.describe(c.Response().Header())
	c.Response().WriteHeader(http.StatusOK)
	if e.write([]byte(reconnectHint)) != nil {
		return
	}
	var beside sync.WaitGroup
	defer beside.Wait()
	defer cancel()
	beside.Go(e.watch)
	beside.Go(func() { e.beatAlone(ctx) })
	e.deliver(life)
}

// beatAlone keeps a stream alive that is not among the server's hijacked connections.
func (e *eventStream) beatAlone(ctx context.Context) {
	ticker := time.NewTicker(beatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if at, soon := e.caller.Expires(); soon {
				e.warn(at)
			} else if e.silence() >= quiet {
				e.comment()
			}
		}
	}
}

// sharedConn is one request of an HTTP/2 connection as a connection of its own.
type sharedConn struct {
	io.Writer
	control *http.ResponseController
	gone    <-chan struct{} // closed with the request, or by end
	end     context.CancelFunc
	until   time.Time // the deadline of the next write
}

// Read implements io.Reader. It waits for the end: a client sends nothing more.
func (c *sharedConn) Read([]byte) (int, error) {
	<-c.gone
	return 0, io.EOF
}

// Write implements io.Writer. The deadline is taken away at once: it would end the request even
// while nothing is written.
func (c *sharedConn) Write(p []byte) (int, error) {
	select {
	case <-c.gone:
		return 0, net.ErrClosed
	default:
	}
	_ = c.control.SetWriteDeadline(c.until)
	n, err := c.Writer.Write(p)
	if err == nil {
		err = c.control.Flush()
	}
	if err != nil && !c.until.IsZero() && !(clock.System{}).Now().Before(c.until) {
		return n, fmt.Errorf("%w: %w", os.ErrDeadlineExceeded, err)
	}
	_ = c.control.SetWriteDeadline(time.Time{})
	return n, err
}

// SetWriteDeadline bounds the writes that follow.
func (c *sharedConn) SetWriteDeadline(t time.Time) error {
	c.until = t
	return nil
}

// Close implements io.Closer. The request ends when its handler returns.
func (c *sharedConn) Close() error {
	c.end()
	return nil
}
