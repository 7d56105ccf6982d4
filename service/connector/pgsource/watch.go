package pgsource

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	silence     = 10 * time.Second // after which a connection is suspect
	transitTime = 2 * time.Second  // for a reply that was just sent
)

var errSilent = errors.New("the connection to the source has become silent")

// watchedConn is a connection that fails if its data no longer arrives. No timeout can do that, because the
// source may work or wait for any time. Instead, another connection asks what its process is doing.
type watchedConn struct {
	net.Conn
	config *pgconn.Config
	pid    uint32
	timer  atomic.Pointer[time.Timer] // nil until start
	reads  atomic.Uint64              // odd during a read
	silent atomic.Bool
}

// start begins to watch the connection to a process.
func (c *watchedConn) start(pid uint32) {
	c.pid = pid
	timer := time.AfterFunc(silence, c.examine)
	c.timer.Store(timer)
}

func (c *watchedConn) Read(p []byte) (int, error) {
	if timer := c.timer.Load(); timer != nil {
		timer.Reset(silence)
		defer timer.Stop()
	}
	c.reads.Add(1)
	n, err := c.Conn.Read(p)
	if c.reads.Add(1); err != nil && c.silent.Load() {
		err = errSilent
	}
	return n, err
}

func (c *watchedConn) examine() {
	ctx, read := context.Background(), c.reads.Load()
	switch {
	case read%2 == 0:
	case c.isBusy(ctx):
		c.timer.Load().Reset(silence)
	case clock.Sleep(ctx, transitTime) && c.reads.Load() == read:
		c.silent.Store(true)
		_ = c.Close() // ends the read
	}
}

// isBusy reports whether the process exists, and waits for something other than this connection.
func (c *watchedConn) isBusy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.config.ConnectTimeout)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, c.config)
	if err != nil {
		_, answers := errors.AsType[*pgconn.PgError](err) // it may have too many connections
		return answers
	}
	defer func() { _ = conn.Close(ctx) }()
	found, err := conn.Exec(ctx, fmt.Sprintf(`SELECT 1 FROM pg_stat_activity WHERE pid = %d AND (wait_event IN ('ClientRead', 'ClientWrite')
		OR wait_event_type = 'Client' AND query LIKE 'START_REPLICATION%%') IS NOT TRUE`, c.pid)).ReadAll()
	return err == nil && len(found[0].Rows) > 0
}
