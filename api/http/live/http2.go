package live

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

	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/internal/system/clock"
)

// serveHTTP2 serves the stream on an HTTP/2 connection, which carries other streams and cannot be
// hijacked. It returns when the stream has ended.
func (e *eventStream) serveHTTP2(lifetime context.Context, c echo.Context) {
	ctx, cancel := context.WithCancel(c.Request().Context())
	defer cancel()
	e.conn = &http2Conn{Writer: c.Response(), control: http.NewResponseController(c.Response().Writer), gone: ctx.Done(), end: cancel}
	defer e.close()
	e.setHeaders(c.Response().Header())
	c.Response().WriteHeader(http.StatusOK)
	if e.write([]byte(reconnectHint)) != nil {
		return
	}
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(e.watch)
	background.Go(func() { e.keepAliveLoop(ctx) })
	e.deliver(lifetime)
}

// keepAliveLoop sends heartbeats on a stream that is not one of the server's hijacked connections.
func (e *eventStream) keepAliveLoop(ctx context.Context) {
	ticker := time.NewTicker(hijack.KeepAliveInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if at, soon := e.caller.Expires(); soon {
				e.warnExpiry(at)
			} else if e.idleTime() >= heartbeatIdleTime {
				e.sendHeartbeat()
			}
		}
	}
}

// http2Conn adapts one request of an HTTP/2 connection to streamConn.
type http2Conn struct {
	io.Writer
	control  *http.ResponseController
	gone     <-chan struct{} // closed when the request ends or end is called
	end      context.CancelFunc
	deadline time.Time // applies to the next write
}

// Read implements io.Reader. The client sends no more data, so Read blocks until the request ends.
func (c *http2Conn) Read([]byte) (int, error) {
	<-c.gone
	return 0, io.EOF
}

// Write implements io.Writer. It clears the deadline immediately, because the deadline would end
// the request even if no write is in progress.
func (c *http2Conn) Write(p []byte) (int, error) {
	select {
	case <-c.gone:
		return 0, net.ErrClosed
	default:
	}
	_ = c.control.SetWriteDeadline(c.deadline)
	n, err := c.Writer.Write(p)
	if err == nil {
		err = c.control.Flush()
	}
	if err != nil && !c.deadline.IsZero() && !(clock.System{}).Now().Before(c.deadline) {
		return n, fmt.Errorf("%w: %w", os.ErrDeadlineExceeded, err)
	}
	_ = c.control.SetWriteDeadline(time.Time{})
	return n, err
}

// SetWriteDeadline sets the deadline for subsequent writes.
func (c *http2Conn) SetWriteDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

// Close implements io.Closer. The request ends when its handler returns.
func (c *http2Conn) Close() error {
	c.end()
	return nil
}
