package duck

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/readable"
)

// State returns views of the tables.
type State interface {
	View() (*materializer.View, error)
	Readiness() *readable.Tracker
}

// Mirrors holds a mirror of each table that was read since the start. It is safe for concurrent
// use.
//
// Lock order: the turn of the first mirror, the mirrors' locks by table id, mu. A read holds the
// locks of its mirrors shared until its DuckDB transaction has begun. A move acquires them
// exclusively before it takes its view, so that the mirrors show exactly that view.
type Mirrors struct {
	db     *DB
	log    Log
	state  State
	logger *slog.Logger
	ahead  *ahead

	mu struct {
		sync.Mutex
		byID    map[log.TableID]*mirror
		catalog uint64 // version that byID was last pruned for
	}
}

// NewMirrors returns an empty set of mirrors in db. The caller must close it before db.
func NewMirrors(db *DB, l Log, s State, logger *slog.Logger) *Mirrors {
	m := &Mirrors{db: db, log: l, state: s, logger: logger, ahead: newAhead(db, l, s, logger)}
	m.mu.byID = map[log.TableID]*mirror{}
	return m
}

// Close ends the reading ahead. Queries may go on.
func (m *Mirrors) Close() { m.ahead.close() }

// Snapshot is a connection in a transaction that shows the tables of a Read as of Position. The
// caller must close it.
type Snapshot struct {
	*Conn
	Position        log.Position
	db              *DB
	pass            share.Pass
	number          uint64 // of the transaction, for deadSets
	mirrorSnapshots []mirrorSnapshot
	shown           []log.TableID     // tables that Show has shown
	pins            []func()          // release the remote files
	pinned          map[string]int64  // sizes of those files, by path
	proxies         map[string]string // paths of the proxies of other remote files, by path
	named           int               // views that Name has made
	cell            *cell             // cell that Conn belongs to, nil if Conn belongs to db
	hostKey         string            // in hosts
	handler         *handler          // may be nil

	rewound map[log.TableID][]log.Offset // see Rewind

	abandoned <-chan queried // the query that QueryInTime has left running, or nil
	meter     *meter         // may be nil
}

// Close ends the transaction and releases the connection.
func (s *Snapshot) Close() {
	s.handler.close()
	s.settle()
	if s.abandoned != nil {
		go s.closeLater()
		return
	}
	s.release()
	s.db.dead.end(s.number)
}

// release gives back the connection and the user's share.
func (s *Snapshot) release() {
	hosts.Delete(s.hostKey) // first, because the connection keeps the key for its next user
	if s.damage.Swap(false) {
		s.distrustFiles()
	}
	s.unread = nil
	if s.cell != nil {
		s.db.cells.put(s.cell)
	} else {
		s.db.Release(s.Conn)
	}
	s.pass.Leave()
	for _, release := range s.pins {
		release()
	}
}

// Read tells Open what a read needs.
type Read struct {
	Enums []*datum.Enum // that the query names in casts

	Tables   []*catalog.Table
	Past     []Past      // shown under PastName(i); their tables must be in Tables too
	Computed []*Computed // with all rows
	Own      []*Computed // with the rows that Caller sees
	Caller   identity.Caller
	Catalog  uint64 // version of the catalog that the tables are from
	Text     string // of the query, from which Open guesses the columns that it needs
	Quota    Quota  // limits of this read's queries
	Now      *int64 // microseconds: the time that queries are told, nil if they do not ask

	Host func(context.Context) Host // may be nil

	private *catalog.Catalog // see UsePrivate
}

func (m *Mirrors) mirror(id log.TableID) *mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.byID[id] == nil {
		m.mu.byID[id] = newMirror()
	}
	return m.mu.byID[id]
}

// prune removes the mirrors of dropped tables. A mirror that is in use stays until a later call.
func (m *Mirrors) prune(ctx context.Context, c *catalog.Catalog) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.Version() <= m.mu.catalog {
		return nil
	}
	for id, mir := range m.mu.byID {
		if c.TableByID(id) != nil {
			continue
		}
		if !mir.lock.TryAcquire(alone) {
			continue
		}
		err := m.drop(ctx, mir)
		mir.lock.Release(alone)
		if err != nil {
			return err
		}
		delete(m.mu.byID, id)
	}
	m.mu.catalog = c.Version()
	return nil
}

// drop removes a mirror's views and tables.
func (m *Mirrors) drop(ctx context.Context, mir *mirror) error {
	t := mir.table
	if t == nil {
		return nil
	}
	sql := []string{
		"DROP VIEW " + internal(ViewName(t.ID)), "DROP VIEW " + internal(FullViewName(t.ID)),
		"DROP TABLE " + internal(mir.tail()),
	}
	err := m.db.maintain(func(c *Conn) error {
		return c.transact(func() error { return c.Exec(ctx, strings.Join(sql, ";\n")) })
	})
	if err != nil {
		return fmt.Errorf("drop mirror of %s: %w", t.QualifiedName(), err)
	}
	m.db.dead.retire(mir.deadNumber)
	m.db.dead.retire(mir.goneNumber)
	m.db.retireBatches(mir.batchNumber)
	// A read that was planned with an older catalog must not use the dropped views.
	mir.state = state{}
	return nil
}

// Forget empties the mirrors of the selected tables. The returned channel is closed when the queries
// that are running now have ended.
func (m *Mirrors) Forget(ctx context.Context, selects func(log.TableID) bool) (<-chan struct{}, error) {
	m.mu.Lock()
	all := maps.Clone(m.mu.byID)
	m.mu.Unlock()
	for id, mir := range all {
		if !selects(id) {
			continue
		}
		if err := mir.lock.Acquire(ctx, alone); err != nil {
			return nil, err
		}
		generation := mir.generation
		err := m.drop(ctx, mir)
		mir.generation = generation
		if mir.lock.Release(alone); err != nil {
			return nil, err
		}
	}
	ended := make(chan struct{})
	m.db.dead.later(func() { close(ended) })
	return ended, nil
}

// HasSpilled reports whether DuckDB has temporary files. Their free blocks keep old data.
func (d *DB) HasSpilled() bool { return d.spilled() > 0 }
