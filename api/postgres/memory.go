package postgres

import (
	"context"
	"io"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/write"
)

// memory is what a connection holds of the node's budget. The connection waits for it without reading.
type memory struct {
	input    *admission.Input // the messages since the last one that has run a statement
	reserved int64            // for the current message
	release  func()           // nil if nothing is reserved
}

func (m *memory) endReservation() {
	if m.release != nil {
		m.release()
		m.reserved, m.release = 0, nil
	}
}

// free gives up everything. It also precedes a statement that can last for hours, and keeps little of its text.
func (m *memory) free() {
	m.endReservation()
	m.input.Close()
}

// endMessage keeps the texts and parameters that a later Execute needs.
func (m *memory) endMessage(kind byte) {
	m.endReservation()
	if kind != 'P' && kind != 'B' && kind != 'D' {
		m.input.Close()
	}
}

func (c *conn) withLocks(ctx context.Context) context.Context {
	if c.session.HoldsLocks() {
		return admission.WithLocks(ctx)
	}
	return ctx
}

// reserve raises the reservation of the current message to a number of bytes.
func (c *conn) reserve(ctx context.Context, bytes int64) (err error) {
	m := &c.memory
	if bytes <= max(m.reserved, admission.Negligible) {
		return nil
	}
	m.endReservation()
	if m.release = c.server.Memory.TryReserve(ctx, bytes); m.release == nil {
		if c.session.Status() == query.InTransaction {
			defer c.session.Busy(ctx)()
		}
		if m.release, err = c.server.Memory.Reserve(c.withLocks(ctx), bytes); err != nil {
			return err
		}
	}
	m.reserved = bytes
	return nil
}

// readLarge reads the body of a large message.
func (c *conn) readLarge(body io.Reader, length int) ([]byte, error) {
	data, _, err := c.memory.input.ReadAll(c.withLocks(c.life), stallGuard{body, c}, int64(length))
	return data, err
}

// stallGuard ends a connection whose client stops in the middle of a message, which holds memory.
type stallGuard struct {
	body io.Reader
	conn *conn
}

func (g stallGuard) Read(p []byte) (int, error) {
	timeout := g.conn.server.ClientTimeout
	timer := time.AfterFunc(timeout, func() {
		g.conn.terminate(problem.New(problem.Timeout, "terminating connection because the client sent nothing for %s within a message", timeout))
	})
	defer timer.Stop()
	return g.body.Read(p)
}

// copyMemory counts the rows that COPY FROM has collected outside a transaction. Transactions have a
// budget of their own.
type copyMemory struct {
	input       *admission.Input // nil once the rows go to disk
	steps       bool
	rows, bytes int
	previous    int64 // of the step that is being committed
	current     int64
}

// add waits for the memory of a row of a size.
func (m *copyMemory) add(ctx context.Context, size int) error {
	switch {
	case !write.EndsCopyBatch(m.rows, m.bytes, m.steps):
	case m.steps:
		m.input.Remove(m.previous)
		m.rows, m.bytes, m.previous, m.current = 0, 0, m.current, 0
	default:
		m.input.Close()
		m.input = nil
	}
	n := admission.RowMemory(size)
	m.rows, m.bytes, m.current = m.rows+1, m.bytes+size, m.current+n
	if m.input.TryAdd(n) {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, admission.DeadlockPatience)
	defer cancel()
	if m.input.Add(limited, n) == nil {
		return nil
	}
	return m.input.Add(admission.WithLocks(ctx), n) // the statement itself may have taken locks
}
