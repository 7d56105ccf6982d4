package duck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
)

const (
	// aheadTick is the time between two looks at how much was written.
	aheadTick = 100 * time.Millisecond
	// aheadSoon is that time while much is written: a query has to read what came after the last look.
	aheadSoon = 20 * time.Millisecond
	// aheadChanges is how many new changes, of all tables or of one, are worth a look at them.
	aheadChanges = 4096
	// aheadOffsets is how many changes of a partition are worth a batch.
	aheadOffsets = 8192
	// aheadWidth is how many bytes a row takes at most in columns that are read ahead. Long texts cost
	// most, and few aggregates ask for them.
	aheadWidth = 24
	// stockTicks is how long the stock of a table is kept that gets fewer changes.
	cacheTicks = int(5 * time.Second / aheadTick)

	// firstQuery is like those that follow a load. DuckDB takes 15 ms longer for the first one of a
	// process, whatever it reads.
	firstQuery = "SELECT (i % 7)::TEXT AS kind, count(*) FROM range(5000) r(i) GROUP BY kind ORDER BY kind"
)

// ahead keeps batches of changes that are not flushed. It makes them while a table gets many changes,
// before a query asks for them: so the first query after a load finds nearly all rows in memory. It
// is safe for concurrent use.
type ahead struct {
	db      *DB
	log     Log
	state   State
	logger  *slog.Logger
	stop    context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	caches map[log.TableID]*readAheadCache

	// These are the goroutine's: how much was written when it last looked at all tables, and at each.
	written   uint64
	writtenTo map[log.TableID]uint64
	warm      bool // firstQuery was tried
}

func newAhead(db *DB, l Log, s State, logger *slog.Logger) *ahead {
	ctx, stop := context.WithCancel(context.Background())
	a := &ahead{db: db, log: l, state: s, logger: logger, stop: stop, caches: map[log.TableID]*readAheadCache{}, written: l.Written()}
	a.running.Go(func() { a.run(ctx) })
	return a
}

// close ends the reading ahead and waits for it.
func (a *ahead) close() {
	a.stop()
	a.running.Wait()
}

func (a *ahead) run(ctx context.Context) {
	tick := time.NewTicker(aheadTick)
	defer tick.Stop()
	var soon <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-soon:
		case <-tick.C:
			a.evictIdle()
			a.db.batches.rest()
		}
		if now := a.log.Written(); now-a.written >= aheadChanges {
			a.written, soon = now, time.After(aheadSoon)
			if !a.warm {
				a.warm = true
				a.warmUp(ctx)
			}
			if err := a.readBusyTables(ctx); err != nil && ctx.Err() == nil {
				// Queries read the changes by themselves then.
				a.logger.Debug("reading ahead failed", "error", err)
			}
		}
	}
}

// warmUp has DuckDB parse and run its first query before a user does.
func (a *ahead) warmUp(ctx context.Context) {
	_, err := a.db.SyntaxTree(ctx, firstQuery)
	if err == nil {
		err = a.db.maintain(func(c *Conn) error {
			_, err := c.Text(ctx, firstQuery)
			return err
		})
	}
	if err != nil && ctx.Err() == nil {
		a.logger.Debug("the first query failed", "error", err)
	}
}

// rest gives up the stocks of tables that have not got many changes for long.
func (a *ahead) evictIdle() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, s := range a.caches {
		if s.idleTicks++; s.idleTicks > cacheTicks {
			a.drop(id)
		}
	}
}

// drop gives up the stock of a table. The caller holds mu.
func (a *ahead) drop(id log.TableID) {
	if s := a.caches[id]; s != nil {
		for _, list := range s.batches {
			a.db.batches.giveUp(list)
		}
		delete(a.caches, id)
	}
}

// look reads ahead in the tables that have got many changes since they were last looked at.
func (a *ahead) readBusyTables(ctx context.Context) error {
	v, err := a.state.View()
	if err != nil {
		return fmt.Errorf("take view: %w", err)
	}
	before := a.writtenTo
	a.writtenTo = map[log.TableID]uint64{}
	for _, t := range v.Catalog().AllTables() {
		if t.ID < materializer.FirstUserTable || t.Topic != nil {
			continue // unpacking the batches of Kafka's producers costs more than writing them
		}
		now := a.log.WrittenTo(t.ID)
		if last := before[t.ID]; now-last < aheadChanges {
			now = last
		} else if failed := a.read(ctx, v, t); failed != nil {
			err = errors.Join(err, fmt.Errorf("read %s: %w", t.QualifiedName(), failed))
		}
		a.writtenTo[t.ID] = now
	}
	return errors.Join(err, v.Close())
}

// read makes batches of what a table has got, but for a few changes of each partition.
func (a *ahead) read(ctx context.Context, v *materializer.View, t *materializer.Table) error {
	flushed, err := manifest.Ends(v, t)
	if err != nil {
		return err
	}
	for i := range t.Partitions {
		p := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		end := a.log.End(p)
		for {
			from, columns := a.next(t, p.ID, flushed[p.ID])
			if from+aheadOffsets > end || len(columns) == 0 {
				break
			}
			b, err := readBatch(ctx, a.log, t, p, from, min(from+batchOffsets, end), columns)
			if err != nil {
				return err
			}
			a.db.batched(true, int(b.end-b.from))
			for _, c := range columns {
				b.columns[c].spare = true
			}
			a.narrow(b, columns)
			if !a.keep(b) { // a query was faster, or knows a newer schema
				b.drop()
				return nil
			}
		}
	}
	return nil
}

// narrow leaves out of the next batches the columns that are wide in b, which nobody else has yet.
func (a *ahead) narrow(b *batch, columns []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.caches[b.table.ID]; s != nil && s.fits(b.table) {
		s.columns = slices.DeleteFunc(slices.Clone(columns), func(c int) bool {
			return b.columns[c].bytes > int64(aheadWidth*max(b.rows, int(capi.VectorSize())))
		})
	}
}

// next returns where the next batch of a partition begins, and which columns it is to have. It gives
// up the batches with flushed changes.
func (a *ahead) next(t *materializer.Table, p log.PartitionID, flushed log.Offset) (log.Offset, []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.cacheOf(t)
	s.idleTicks = 0
	a.db.batches.giveUp(s.cut(p, flushed))
	s.columns = a.db.batches.makeRoom(s)
	return max(flushed, s.end(p)), s.columns
}

// stock returns the stock of a table. A stock for an older schema is replaced. The caller holds mu.
func (a *ahead) cacheOf(t *materializer.Table) *readAheadCache {
	s := a.caches[t.ID]
	if s == nil || len(s.table.Versions) < len(t.Versions) {
		a.drop(t.ID)
		s = newReadAheadCache(t)
		a.caches[t.ID] = s
	}
	return s
}

// keep adds a batch to the stock of its table, unless that has some of the changes or a newer schema.
func (a *ahead) keep(b *batch) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.cacheOf(b.table)
	kept := s.fits(b.table) && s.add(b)
	if kept {
		a.db.batches.take(b)
	}
	return kept
}

// find returns the batches in stock that lie within a range of offsets of a partition.
func (a *ahead) find(t *materializer.Table, p log.PartitionID, from, end log.Offset) []*batch {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.caches[t.ID]; s != nil && s.fits(t) {
		return s.find(p, from, end)
	}
	return nil
}
