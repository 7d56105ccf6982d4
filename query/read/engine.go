package read

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// Options configures an Engine. All fields except PerQuery are required.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Clock        clock.Clock
	Logger       *slog.Logger
	Duck         duck.Options
	Tables       func() []*duck.Computed // returns the computed tables for a new DuckDB
	MaxPlans     int                     // number of plans in the plan cache
	PerQuery     duck.Quota              // limits of each query, zero if queries share everything
	Statements   *prometheus.CounterVec  // counts statements by how they were answered
	Policies     *policy.Engine
	SmallTable   int  // see exec.Env
	OnlyDuckDB   bool // for tests: no query runs on keys and indexes
}

// Engine answers queries. It is safe for concurrent use.
type Engine struct {
	Options
	Plans *PlanCache
	// LocalView returns the query of a view for a reader in a time zone, or in its own if that is empty. Unless
	// long is nil, the query suits the values within these extents. It must be set before the first query.
	LocalView func(c *catalog.Catalog, v *catalog.StoredView, zone string, long *extent.Set, columns parse.LongColumns) (string, error)

	localViews *lru.Cache[localView, string]

	mu       sync.Mutex // held while the DuckDB is replaced
	current  atomic.Pointer[reader]
	replaced sync.WaitGroup // failed DuckDBs that are being closed
	closed   bool
	closeErr error
}

// reader is a DuckDB with its mirrors and computed tables.
type reader struct {
	db       *duck.DB
	mirrors  *duck.Mirrors
	computed map[string]*duck.Computed // by qualified name
}

// New returns an engine with a new DuckDB. The caller must close the engine before the log.
func New(o Options) (*Engine, error) {
	e := &Engine{Options: o}
	var err error
	if e.Plans, err = newPlanCache(o.MaxPlans); err != nil {
		return nil, err
	}
	if e.localViews, err = lru.New[localView, string](o.MaxPlans); err != nil {
		return nil, fmt.Errorf("create cache of views: %w", err)
	}
	r, err := e.newReader()
	if err != nil {
		return nil, err
	}
	e.current.Store(r)
	return e, nil
}

func (e *Engine) newReader() (*reader, error) {
	db, err := duck.Open(e.Duck)
	if err != nil {
		return nil, fmt.Errorf("open sql engine: %w", err)
	}
	r := &reader{db: db, mirrors: duck.NewMirrors(db, e.Log, e.Materializer, e.Logger), computed: map[string]*duck.Computed{}}
	for _, t := range e.Tables() {
		r.computed[t.Namespace+"."+t.Name] = t
	}
	return r, nil
}

// close waits for the queries that run.
func (r *reader) close() error {
	r.mirrors.Close()
	return r.db.Close()
}

// reader returns the DuckDB to use. An unusual query can make DuckDB fail with an internal error,
// and after that it refuses every statement. reader then replaces it by a new one, so that one
// user's query does not stop those of all others.
func (e *Engine) reader() (*reader, error) {
	r := e.current.Load()
	if !r.db.Broken() {
		return r, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if r = e.current.Load(); !r.db.Broken() || e.closed {
		return r, nil
	}
	next, err := e.newReader()
	if err != nil {
		return nil, err
	}
	e.Logger.Error("DuckDB has failed and was replaced")
	e.current.Store(next)
	e.Plans.plans.Purge()
	e.replaced.Go(func() {
		if err := r.close(); err != nil {
			e.Logger.Error("close the failed DuckDB", "error", err)
		}
	})
	return next, nil
}

// Computed returns a system table whose rows are computed, such as system.columns. It returns nil
// if there is none with that name.
func (e *Engine) Computed(namespace, name string) *duck.Computed {
	return e.current.Load().computed[namespace+"."+name]
}

// DB returns the DuckDB in use.
func (e *Engine) DB() *duck.DB { return e.current.Load().db }

// Close waits for the running queries and closes DuckDB. It is idempotent.
func (e *Engine) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.closed = true
		e.closeErr = e.current.Load().close()
		e.replaced.Wait()
	}
	return e.closeErr
}

// Erase removes old rows of the selected tables from DuckDB, and waits for the running queries. If
// temporary files remain, it replaces DuckDB, because nothing else deletes them.
func (e *Engine) Erase(ctx context.Context, selects func(log.TableID) bool) error {
	r, err := e.reader()
	if err != nil {
		return err
	}
	ended, err := r.mirrors.Forget(ctx, selects)
	if err != nil {
		return err
	}
	select {
	case <-ended:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !r.db.HasSpilled() {
		return nil
	}
	closed := make(chan error, 1)
	if err := e.retire(ctx, r, closed); err != nil {
		return err
	}
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// retire replaces r, and sends the result of closing it.
func (e *Engine) retire(ctx context.Context, r *reader, closed chan<- error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed || e.current.Load() != r {
		return errors.New("DuckDB was closed meanwhile")
	}
	next, err := e.newReader()
	if err != nil {
		return err
	}
	e.current.Store(next)
	e.Plans.plans.Purge()
	e.replaced.Go(func() {
		clock.Sleep(ctx, time.Second) // for queries that have chosen r and have no connection yet
		closed <- r.close()
	})
	return nil
}
