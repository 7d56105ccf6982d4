package duck

import (
	"context"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/format/size"
)

// userShare divides the connections to give those that one user may hold.
const userShare = 4

// admit waits until the caller of a read may run one more query. A query keeps its connection and
// its cell until its client has read the result. So one user gets a share of the connections, and
// cells with up to half of the memory, but always one.
func (d *DB) admit(ctx context.Context, r *Read) (share.Pass, error) {
	if depth := nestingOf(ctx); depth > maxNesting {
		return share.Pass{}, errNesting
	} else if depth > 0 {
		return share.Pass{}, nil
	}
	memory := int64(r.Quota.Memory)
	if memory == 0 && r.Quota.Threads > 0 {
		memory = d.memory / 4
	}
	units := (2*min(memory, d.memory)*int64(d.shares.Units()) + d.memory - 1) / d.memory
	return d.shares.Enter(share.UserOf(&r.Caller), int(units), func() context.Context { return ctx })
}

// Readers returns how many connections that Conn has returned are in use now, and how many Conn has
// returned since the start.
func (d *DB) Readers() (now int, ever uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.mu.readers), d.mu.lends
}

// RetryQuota returns the quota for a query that runs again after other queries had left it too
// little memory: half of the memory that all queries share.
func (d *DB) RetryQuota() Quota { return Quota{Memory: size.Bytes(d.memory / 2)} }

// SerialQuota returns the quota with which a query that has failed with e may still succeed, and
// reports whether there is one. Each thread of a query that spills keeps some blocks in memory. If
// they leave no room for another one DuckDB fails, although a single thread would get through.
func (d *DB) SerialQuota(e *Error) (Quota, bool) {
	threads, q := e.Quota.Threads, Quota{Memory: e.Quota.Memory, Threads: 1}
	if e.Quota == (Quota{}) {
		threads, q.Memory = d.threads, size.Bytes(d.memory/4*3)
	}
	atLimit := strings.Contains(e.Message, " block of size ") || strings.Contains(e.Message, " data of size ")
	return q, threads > 1 && e.Type == "Out of Memory" && atLimit
}

// spillTick is the interval at which guardSpill looks at the size of the temporary files.
const spillTick = 250 * time.Millisecond

// guardSpill interrupts the running queries when DuckDB's temporary files grow although room
// returns an error, because the log needs the remaining space. Temporary files that do not grow may
// stay. guardSpill returns when ctx ends.
func (d *DB) guardSpill(ctx context.Context, room func() error) {
	tick := time.NewTicker(spillTick)
	defer tick.Stop()
	for before := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		why := room()
		if why == nil {
			before = d.spilled()
			continue
		}
		if now := d.spilled(); now > before {
			d.interruptAll(why)
			before = now
		}
	}
}

// spilled returns the size of the temporary files in bytes, including those of cells.
func (d *DB) spilled() (sum int64) {
	_ = filepath.WalkDir(d.tmp, func(_ string, f fs.DirEntry, err error) error {
		if err == nil && !f.IsDir() {
			if info, err := f.Info(); err == nil { // a file removed meanwhile counts as 0
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}

// interruptAll interrupts the statements of all connections that Conn has returned. They fail with
// why.
func (d *DB) interruptAll(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.mu.readers {
		c.cut.Store(&why)
		capi.Interrupt(c.conn)
	}
}
