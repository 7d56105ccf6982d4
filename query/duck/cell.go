package duck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"kalamlog.dev/kalam/internal/format/size"
)

// Quota limits the memory and the threads of one query. With the zero value the query shares the
// memory and the threads of all queries.
type Quota struct {
	Memory  size.Bytes // default, if Threads is set, a quarter of the memory of all queries
	Threads int        // default, if Memory is set, as many as all queries share
}

// Within returns a quota that has, of each limit, the stricter one of q and outer.
func (q Quota) Within(outer Quota) Quota {
	if q.Memory == 0 || outer.Memory > 0 && outer.Memory < q.Memory {
		q.Memory = outer.Memory
	}
	if q.Threads == 0 || outer.Threads > 0 && outer.Threads < q.Threads {
		q.Threads = outer.Threads
	}
	return q
}

// cell is a DuckDB database that runs one query at a time. DuckDB limits memory and threads for
// each database, not for each query, so a query with limits of its own needs a database of its own.
type cell struct {
	*DB
	parent *DB
	conn   *Conn // in use
}

// cells lends the cells of a DB. It is safe for concurrent use. The cells in use together have at
// most as much memory as the DB itself: take blocks until enough is free.
type cells struct {
	parent  *DB
	options Options // options of parent
	memory  *semaphore.Weighted

	mu     sync.Mutex
	idle   []*cell // in the order in which they were last used
	failed error   // errors of closing cells, which close returns
}

// maxIdleCells is how many cells are kept open for further queries with the same quota. Opening one
// takes a few milliseconds.
const maxIdleCells = 4

func newCells(parent *DB, o Options) *cells {
	return &cells{parent: parent, options: o, memory: semaphore.NewWeighted(parent.memory)}
}

// take returns a cell with the quota and a connection to it. It blocks until enough memory is free.
// The caller must give the cell back with put.
func (c *cells) take(ctx context.Context, q Quota) (*cell, error) {
	q.Memory = min(cmp.Or(q.Memory, size.Bytes(c.parent.memory/4)), size.Bytes(c.parent.memory))
	q.Threads = cmp.Or(q.Threads, c.options.Threads)
	if err := c.reserve(ctx, int64(q.Memory)); err != nil {
		return nil, err
	}
	found, err := c.find(q)
	if err != nil {
		c.memory.Release(int64(q.Memory))
		return nil, err
	}
	if err := found.lend(ctx); err != nil {
		c.memory.Release(int64(q.Memory))
		return nil, errors.Join(err, found.Close())
	}
	return found, nil
}

// lend opens a connection to the cell and counts it among the parent's, so that the parent's Close
// waits for it.
func (c *cell) lend(ctx context.Context) (err error) {
	if c.conn, err = c.Conn(ctx); err != nil {
		return err
	}
	if err = c.parent.adopt(c.conn); err != nil {
		c.Release(c.conn)
	}
	return err
}

// find returns an idle cell with this quota, or a new one.
func (c *cells) find(q Quota) (*cell, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, idle := range slices.Backward(c.idle) {
		if idle.quota == q {
			c.idle = slices.Delete(c.idle, i, i+1)
			return idle, nil
		}
	}
	o := c.options
	o.Threads, o.MemoryLimit, o.Room = q.Threads, kibibytes(q.Memory), nil
	if spill, err := size.Parse(o.SpillLimit); err == nil {
		o.SpillLimit = kibibytes(size.Bytes(float64(spill) * float64(q.Memory) / float64(c.parent.memory)))
	}
	db, err := openIn(c.parent.tmp, o, c.parent.dead, c.parent.batches)
	if err != nil {
		return nil, fmt.Errorf("open a database for one query: %w", err)
	}
	db.quota = q
	return &cell{DB: db, parent: c.parent}, nil
}

func kibibytes(b size.Bytes) string { return fmt.Sprintf("%dKiB", max(b>>10, 1)) }

// put takes back a cell that take has returned.
func (c *cells) put(used *cell) {
	conn := used.conn
	used.Release(conn)
	used.conn = nil
	c.memory.Release(int64(used.quota.Memory))
	c.keep(used)
	c.parent.disown(conn) // must be last: the parent may close after it
}

// keep makes a cell idle. If the cell is broken it is closed. If there are too many idle cells, the
// one that has been idle longest is closed.
func (c *cells) keep(used *cell) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, used)
	surplus := used
	if !used.Broken() {
		if len(c.idle) <= maxIdleCells {
			return
		}
		surplus = c.idle[0]
	}
	c.idle = slices.DeleteFunc(c.idle, func(i *cell) bool { return i == surplus })
	c.failed = errors.Join(c.failed, surplus.Close())
}

// close closes the idle cells. The caller makes sure that no cell is in use.
func (c *cells) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, idle := range c.idle {
		c.failed = errors.Join(c.failed, idle.Close())
	}
	c.idle = nil
	return c.failed
}

// confine moves a read that has begun to a cell and copies the unflushed rows of its tables there.
// The cell reads data files by itself.
func (o *opening) confine(ctx context.Context, s *Snapshot) error {
	own, err := o.db.cells.take(ctx, o.Quota)
	if err != nil {
		return err
	}
	if err := o.furnish(ctx, s, own.conn); err != nil {
		o.db.cells.put(own)
		return err
	}
	o.db.Release(o.conn)
	o.conn, s.Conn, s.cell = own.conn, own.conn, own
	return nil
}

// furnish begins a transaction on the connection to and creates in it the tables and views that the
// read's queries use.
func (o *opening) furnish(ctx context.Context, s *Snapshot, to *Conn) error {
	if err := o.registerEnums(to); err != nil {
		return err
	}
	if err := to.SetCaller(&o.Caller); err != nil {
		return fmt.Errorf("set user: %w", err)
	}
	if err := to.Begin(); err != nil {
		return fmt.Errorf("begin read: %w", err)
	}
	for i := range s.mirrorSnapshots {
		if err := s.mirrorSnapshots[i].copyTo(ctx, s.Conn, to); err != nil {
			return fmt.Errorf("copy what is not flushed: %w", err)
		}
	}
	if len(o.Computed) == 0 {
		return nil
	}
	v, err := o.view()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, c := range o.Computed {
		if err := c.fill(ctx, to, v.Catalog()); err != nil {
			return fmt.Errorf("fill %s.%s: %w", c.Namespace, c.Name, err)
		}
	}
	return nil
}

// copyTo creates a mirror's tail and views in another database.
func (p *mirrorSnapshot) copyTo(ctx context.Context, from, to *Conn) error {
	name := p.next.tail()
	if err := to.Exec(ctx, createTail(name, p.next.table.Schema())); err != nil {
		return err
	}
	if p.next.tailRows {
		if err := copyTable(ctx, from, to, name); err != nil {
			return err
		}
	}
	there := p.step
	there.conn = to
	return there.defineViews(ctx)
}

// copyTable copies a table of the internal schema, in chunks, to one of the same name and columns
// in another database.
func copyTable(ctx context.Context, from, to *Conn, table string) error {
	rows, err := from.Query(ctx, "SELECT * FROM "+internal(table), nil)
	if err != nil {
		return err
	}
	defer rows.Close()
	app, err := appendChunks(to, Catalog, Internal, table)
	if err != nil {
		return err
	}
	for err == nil {
		var more bool
		if more, err = rows.nextChunk(); !more {
			break
		}
		err = app.add(rows.chunk)
	}
	return errors.Join(err, app.end())
}
