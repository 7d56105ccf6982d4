package postgres

import (
	"cmp"
	"context"
	"sync"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/session/notify"
)

// receivesNotifications reports whether the connection listens, and is outside a transaction.
func (c *conn) receivesNotifications() bool {
	return len(c.session.Listener().Channels()) > 0 && c.session.Status() == query.Idle
}

// sendNotifications sends those that are due. It ends the connection rather than skip one.
func (c *conn) sendNotifications() {
	err := c.session.Listener().Receive(func(n notify.Notification) error {
		caller := c.caller.Caller()
		if err := cmp.Or(c.server.Engine.Policies().AwaitAccess(c.life, &caller), c.server.Engine.CheckCaller(&caller)); err != nil {
			return err
		}
		start := len(c.out)
		c.send(&pgproto3.NotificationResponse{PID: n.Process, Channel: n.Channel, Payload: n.Payload})
		const pidBytes = 4
		encoded, err := c.session.Style().Encoding.Encode(c.out, start+headerBytes+pidBytes)
		c.out = c.out[:start]
		if err != nil {
			return err
		}
		c.finishMessage(encoded)
		return c.flushIfFull()
	})
	if err != nil {
		c.terminate(err)
	}
}

// notifyWhileIdle sends notifications until the client sends a message, or the connection ends.
func (c *conn) notifyWhileIdle() {
	if c.in.Buffered() > 0 {
		return
	}
	c.busy.Store(false)
	silent, heard := context.WithCancel(c.life)
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() {
		defer heard()
		_, _ = c.in.Peek(1) // the next read reports an error again
	})
	for silent.Err() == nil {
		if err := c.session.Listener().Wait(silent); err != nil {
			c.end(err)
		} else if silent.Err() == nil {
			c.sendNotifications()
			_ = c.flush()
		}
	}
	if c.life.Err() != nil {
		c.stopReading()
	}
}
