package kafka

import (
	"context"
	"io"
	"time"

	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// request is a frame as read.
type request struct {
	protocol.Header
	rest    []byte
	sent    time.Time // an estimate
	release func()    // returns the memory that is reserved for it
}

// read passes requests on until there are no more, or stop is closed.
func (c *conn) read(ctx context.Context, requests chan<- request, stop <-chan struct{}, idle *time.Timer) error {
	arrived := arrivals{unread: unreadOf(c.net)}
	for {
		q, err := c.readRequest(ctx, &arrived)
		if err != nil {
			return err
		}
		idle.Reset(c.s.o.IdleTimeout)
		select {
		case requests <- q:
		case <-stop:
			q.release()
			return nil
		}
	}
}

func (c *conn) readRequest(ctx context.Context, arrived *arrivals) (q request, err error) {
	now := clock.System{}.Now
	began := now()
	h, size, err := protocol.ReadHeader(c.net, c.limit)
	if err != nil {
		return q, err
	}
	q = request{Header: h, sent: arrived.begin(protocol.PrefixBytes+size, began, now()), release: func() {}}
	if h.Key != produceCode || admission.IsSmall(size) {
		q.rest, err = protocol.ReadRest(c.net, size)
		return q, err
	}
	err = c.readRecords(ctx, &q, size)
	return q, err
}

// readRecords reads the rest of a large Produce request, once there is memory for it. It is a function
// of its own so that the stack of an idle connection stays small.
func (c *conn) readRecords(ctx context.Context, q *request, size int) (err error) {
	if caller := c.producer.Load(); caller != nil {
		// The frame is copied into a batch of the log.
		if q.release, err = c.s.o.Memory.Reserve(identity.NewContext(ctx, *caller), 2*int64(size)); err != nil {
			return io.EOF // the connection is ending
		}
	}
	stuck := time.AfterFunc(c.s.o.WriteTimeout*time.Duration(1+size/writeChunk), c.stopReading) // it holds memory
	defer stuck.Stop()
	now := clock.System{}.Now
	began := now()
	if q.rest, err = protocol.ReadRest(c.net, size); err != nil {
		q.release()
	}
	q.sent = q.sent.Add(now().Sub(began)) // a slow network is no overload
	return err
}

// limit is how large a frame may be.
func (c *conn) limit(h protocol.Header) int {
	if h.Key == protocol.NoKey || h.Key == produceCode || h.Key == syncGroupCode {
		return max(c.s.o.MaxFrameBytes, c.s.o.MaxProduceBytes)
	}
	return c.s.o.MaxFrameBytes
}

// lingerTime is how long a client gets to read its last responses.
const lingerTime = 2 * time.Second

// beginLinger precedes closing a connection that has unread requests. Closing it at once would reset it,
// and the client could lose the acknowledgments that it has not read yet.
func (c *conn) beginLinger() {
	if half, ok := c.net.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // the connection ends anyway
	}
	_ = c.net.SetReadDeadline(clock.System{}.Now().Add(lingerTime))
}
