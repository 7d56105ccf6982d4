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
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

const (
	// aheadTick is the interval between checks of the write volume.
	aheadTick = 100 * time.Millisecond
	// aheadSoon is that interval during heavy writes, because a query must itself read whatever was
	// written after the last check.
	aheadSoon = 20 * time.Millisecond
	// aheadChanges is the number of new changes, in all tables or in one, that triggers read-ahead.
	aheadChanges = 4096
	// aheadOffsets is the minimum number of changes of a partition for a batch.
	aheadOffsets = 8192
	// aheadWidth is the maximum number of bytes per row in a column that is read ahead. Long
	// strings are the most expensive, and few aggregates use them.
	aheadWidth = 24
	// cacheTicks is how long a table's cache is kept after its write rate has dropped.
	cacheTicks = int(5 * time.Second / aheadTick)

	// firstQuery resembles the queries that follow a load. DuckDB takes 15 ms longer for the first
	// query of a process, regardless of what it reads.
	firstQuery = "SELECT (i % 7)::TEXT AS kind, count(*) FROM range(5000) r(i) GROUP BY kind ORDER BY kind"
)

// ahead caches batches of unflushed changes. It builds them while a table receives many changes,
// before a query requests them, so the first query after a load finds nearly all rows in memory. It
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

	// These fields belong to the goroutine. They hold the write counts at the last check, in total
	// and for each table.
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

// close stops the read-ahead goroutine and waits for it.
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
				// Queries then read the changes themselves.
				a.logger.Debug("reading ahead failed", "error", err)
			}
		}
	}
}

// warmUp makes DuckDB parse and run its first query before a user sends one.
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

// evictIdle drops the caches of tables that have not had many changes for cacheTicks.
func (a *ahead) evictIdle() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, s := range a.caches {
		if s.idleTicks++; s.idleTicks > cacheTicks {
			a.drop(id)
		}
	}
}

// drop releases the cache of a table. The caller holds mu.
func (a *ahead) drop(id log.TableID) {
	if s := a.caches[id]; s != nil {
		for _, list := range s.batches {
			a.db.batches.giveUp(list)
		}
		delete(a.caches, id)
	}
}

// readBusyTables reads ahead in the tables that have had many changes since they were last read.
func (a *ahead) readBusyTables(ctx context.Context) error {
	v, err := a.state.View()
	if err != nil {
		return fmt.Errorf("take view: %w", err)
	}
	before := a.writtenTo
	a.writtenTo = map[log.TableID]uint64{}
	for _, t := range v.Catalog().AllTables() {
		if t.ID < catalog.FirstUserTable || t.Topic != nil {
			continue // decoding the batches of Kafka producers costs more than writing them
		}
		if t.Derived != nil && !a.hasCache(t.ID) {
			continue // reading would slow the view, whose rows no query has requested
		}
		if v.IsCommitting(t.ID) {
			continue // no query can use these changes yet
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

func (a *ahead) hasCache(id log.TableID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.caches[id] != nil
}

// read builds batches from a table's new changes, except for the last few of each partition.
func (a *ahead) read(ctx context.Context, v *materializer.View, t *catalog.Table) error {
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

// narrow excludes the columns that are wide in b from subsequent batches. b must not be shared yet.
func (a *ahead) narrow(b *batch, columns []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.caches[b.table.ID]; s != nil && s.fits(b.table) {
		s.columns = slices.DeleteFunc(slices.Clone(columns), func(c int) bool {
			return b.columns[c].bytes > int64(aheadWidth*max(b.rows, int(capi.VectorSize())))
		})
	}
}

// next returns the start offset and the columns of a partition's next batch. It releases the
// batches that contain flushed changes.
func (a *ahead) next(t *catalog.Table, p log.PartitionID, flushed log.Offset) (log.Offset, []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.cacheOf(t)
	s.idleTicks = 0
	a.db.batches.giveUp(s.cut(p, flushed))
	s.columns = a.db.batches.makeRoom(s)
	return max(flushed, s.end(p)), s.columns
}

// cacheOf returns the cache of a table, replacing a cache for an older schema. The caller holds mu.
func (a *ahead) cacheOf(t *catalog.Table) *readAheadCache {
	s := a.caches[t.ID]
	if s == nil || len(s.table.Versions) < len(t.Versions) {
		a.drop(t.ID)
		s = newReadAheadCache(t)
		a.caches[t.ID] = s
	}
	return s
}

// keep adds a batch to its table's cache, unless the cache already has some of the changes or has a
// newer schema.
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

// find returns the cached batches of a partition that lie within a range of offsets.
func (a *ahead) find(t *catalog.Table, p log.PartitionID, from, end log.Offset) []*batch {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.caches[t.ID]; s != nil && s.fits(t) {
		return s.find(p, from, end)
	}
	return nil
}
