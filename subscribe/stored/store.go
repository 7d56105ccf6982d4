// Package stored keeps live queries in system.live_queries, so that they can be resumed by name or ID.
// An Entry tracks what one subscriber has received, and a Row is what is stored of it. Rows are written
// conditionally on their version, so only one node serves a query.
package stored

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/changelog"
)

// Options configures a Store. All fields are required.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Clock        clock.Clock
	Logger       *slog.Logger
	Node         uint64
	Find         func(key string) *Entry // returns the entry of an open subscription, or nil
	Interval     time.Duration           // between background writes
	Timeout      time.Duration           // for the writes of Close and Entry.StoreReset
	ResumeWithin time.Duration           // until the unnamed rows of a previous run are removed
}

// Store writes the SQL text, options and position of each open subscription to the table
// system.live_queries. It writes in the background, so neither Subscribe nor Next waits for it. It
// also watches the table, and ends subscriptions whose row was deleted.
type Store struct {
	options Options
	table   *catalog.Table
	wake    chan struct{} // some row is dirty; capacity 1
	cancel  context.CancelFunc
	running sync.WaitGroup
	closing sync.Once

	mu struct {
		sync.Mutex
		closed   bool
		dirty    map[string]bool   // rows to write, by id
		ended    map[string]*Entry // ended named subscriptions with an unwritten position
		removed  map[string]bool   // rows to remove, by id
		versions map[string]int64  // of rows that this node has written or read
	}
}

// Open starts a store. Call Close to stop it.
func Open(o Options) *Store {
	s := &Store{options: o, wake: make(chan struct{}, 1)}
	s.table = o.Materializer.Catalog().TableByID(catalog.SystemLiveQueries)
	s.mu.dirty, s.mu.removed = map[string]bool{}, map[string]bool{}
	s.mu.versions, s.mu.ended = map[string]int64{}, map[string]*Entry{}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	from := o.Log.Position()
	s.running.Go(func() { s.run(ctx) })
	s.running.Go(func() { s.watch(ctx, from) })
	return s
}

// markDirty schedules a write of the row of id. It does nothing if s is nil.
func (s *Store) markDirty(id string) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return
	}
	s.mu.dirty[id] = true
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Latest returns the entry whose row has the given ID: the open one, or else a named one
// that has ended. It returns nil if there is none.
func (s *Store) Latest(id string) *Entry {
	if entry := s.options.Find(id); entry != nil {
		return entry
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.ended[id]
}

// HasRewritten reports whether this node has written the row since it was read.
func (s *Store) HasRewritten(row *Row) bool {
	version, ok := s.version(row.Key)
	return ok && version > row.version
}

// takeDirty returns the ids of the dirty rows in order, and marks them as clean.
func (s *Store) takeDirty() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := slices.Sorted(maps.Keys(s.mu.dirty))
	clear(s.mu.dirty)
	return ids
}

// setVersion records the version of a row that this node has written or read.
func (s *Store) setVersion(id string, version int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.versions[id] = version
}

func (s *Store) version(id string) (int64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.mu.versions[id]
	return v, ok
}

// Close writes the last positions and stops the store. The rows of open subscriptions are kept, so
// that they can be resumed. A second call waits for the first one.
func (s *Store) Close() {
	if s == nil {
		return
	}
	s.closing.Do(func() {
		s.cancel()
		s.running.Wait()
		s.mu.Lock()
		s.mu.closed = true
		s.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), s.options.Timeout)
		defer cancel()
		s.writeDirty(ctx)
	})
}

// watch ends subscriptions whose row was deleted (KILL LIVE QUERY) or taken over by another node.
func (s *Store) watch(ctx context.Context, from log.Position) {
	err := s.follow(ctx, from)
	if err != nil && ctx.Err() == nil && !problem.Is(err, problem.ShuttingDown) {
		s.options.Logger.Error("watch stored live queries", "error", err)
	}
}

func (s *Store) follow(ctx context.Context, from log.Position) error {
	t, err := s.options.Log.Tail(s.table.ID, s.table.Partitions, from)
	if err != nil {
		return err
	}
	defer t.Close()
	for {
		records, err := t.Next(ctx, changelog.ReadBytes)
		if err != nil {
			return err
		}
		for _, r := range records {
			// A user may have written invalid data to one row. Continue with the others.
			if err := s.handleChange(r); err != nil {
				s.options.Logger.Error("read change of a stored live query", "error", err)
			}
		}
	}
}

// handleChange ends the subscription whose row was deleted or taken over by another node.
func (s *Store) handleChange(r log.Record) error {
	c, err := row.DecodeChange(r)
	if err != nil {
		return err
	}
	raw := c.New
	if c.Op == row.Deleted {
		raw = c.Old
	}
	changed, err := s.table.DecodeRow(raw)
	if err != nil {
		return err
	}
	id := changed.Column(columnID).Str()
	entry := s.options.Find(id)
	if version, ok := s.version(id); entry == nil || ok && version > int64(c.Offset) {
		return nil // this node does not serve the query, or has written its row after c
	}
	if c.Op == row.Deleted {
		entry.Kill()
		return nil
	}
	o, err := decodeOptions(changed.Column(columnOptions).Str())
	if err == nil && o.Node != s.options.Node && o.Node != 0 {
		entry.Subscriber.Dismiss(problem.New(problem.Cancelled, "live query %s was resumed at node %d", livequery.Name(id), o.Node))
	}
	return err
}
