package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	flushBytes = 64 << 10
	// farewellTimeout is how long a terminated connection may take to send its error.
	farewellTimeout = time.Second
)

// transport sends and receives the messages of a connection. Only terminate and stopReading are safe
// for concurrent use.
type transport struct {
	server  *Server
	socket  net.Conn
	channel net.Conn // socket, or TLS over it
	in      *reader
	out     []byte // whole messages
	broken  bool   // a write has failed

	maxMessage int

	life context.Context // its cause is why the connection ends
	end  context.CancelCauseFunc
}

// terminate interrupts the connection, which sends cause as a fatal error and closes.
func (t *transport) terminate(cause error) {
	t.end(cause)
	t.stopReading()
	_ = t.socket.SetWriteDeadline(in(farewellTimeout))
}

// stopReading makes reads fail. Like all deadlines, it has no effect on a closed socket.
func (t *transport) stopReading() { _ = t.socket.SetReadDeadline(time.Unix(1, 0)) }

func in(d time.Duration) time.Time { return clock.System{}.Now().Add(d) }

// receive returns the next message, whose body is valid until the next call. Like PostgreSQL, it sends
// no pending messages: psycopg would take an early result of a pipeline for that of a later statement.
func (t *transport) receive(ctx context.Context) (kind byte, body []byte, err error) {
	if kind, body, err = t.in.next(t.maxMessage); errors.Is(err, errOversized) {
		if err = t.in.skip(); err == nil {
			return kind, nil, errOversized.WithHint("the limit is %s (limits.body); use COPY for many rows", size.Bytes(t.maxMessage))
		}
	} else if refusal := err; err != nil && problem.Is(refusal, problem.Overloaded) {
		if err = t.in.skip(); err == nil {
			return kind, nil, refusal
		}
	}
	if err != nil {
		return 0, nil, t.lost(err)
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return kind, body, err
}

// lost ends the connection after an error of its input or output, and returns the cause.
func (t *transport) lost(err error) error {
	if t.server.isDraining() {
		err = errShutdown
	} else if problem.As(err) == nil {
		err = errDisconnected
	}
	t.end(err)
	return context.Cause(t.life)
}

func (t *transport) send(m pgproto3.BackendMessage) {
	out, err := m.Encode(t.out)
	if err != nil {
		t.end(pgError("54000", "cannot send a message: %v", err))
		return
	}
	t.out = out
}

// sendEmpty sends a message that has no body.
func (t *transport) sendEmpty(kind byte) { t.out = append(t.out, kind, 0, 0, 0, 4) }

func (t *transport) flushIfFull() error {
	if len(t.out) < flushBytes {
		return nil
	}
	return t.flush()
}

// flush writes the pending messages. An error has also ended the connection.
func (t *transport) flush() error {
	const part = 4 * flushBytes
	for rest := t.out; len(rest) > 0 && !t.broken; {
		if _ = t.socket.SetWriteDeadline(in(t.server.ClientTimeout)); t.life.Err() != nil {
			_ = t.socket.SetWriteDeadline(in(farewellTimeout))
		}
		n, err := t.channel.Write(rest[:min(len(rest), part)])
		rest, t.broken = rest[n:], err != nil
	}
	if t.out = t.out[:0]; cap(t.out) > part {
		t.out = nil
	}
	if t.broken {
		return t.lost(errDisconnected)
	}
	return nil
}

// encrypt starts TLS. Input that was read ahead goes to the handshake, so it cannot pass as encrypted.
func (t *transport) encrypt() error {
	encrypted := tls.Server(bufferedConn{t.socket, t.in}, t.server.TLS)
	t.channel, t.in = encrypted, newReader(encrypted)
	if err := encrypted.HandshakeContext(t.life); err != nil {
		return t.lost(err)
	}
	return nil
}

type bufferedConn struct {
	net.Conn
	in io.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }
