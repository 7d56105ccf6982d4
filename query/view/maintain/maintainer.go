// Package maintain proposes the tasks that materialized views and queues need beyond the writes to
// their sources: backfill, pending work, the passing of time, rows that apply cannot read, and
// refreshes. It runs on the leader of the view's Raft group and has no state of its own, so another
// node continues after a failover. Apply rejects tasks that are based on an outdated status.
package maintain

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query/read"
)

// Options configures Start. All but Decode are required.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Reads        *read.Engine
	IDs          *drafting.IDs
	Clock        clock.Clock
	Logger       *slog.Logger

	// Decode converts a payload of the schema registry to JSON.
	Decode func(ctx context.Context, payload []byte) ([]byte, error)
}

// generationID identifies a generation in any catalog.
type generationID struct {
	table  log.TableID
	number uint32
}

// retryInterval is the pause after a failure, and between checks for leadership.
const retryInterval = 250 * time.Millisecond

// Start runs one worker for each generation, until stop is called.
func Start(o Options) (stop func()) {
	changed := make(chan struct{}, 1)
	o.Materializer.OnCatalogChange(func(*catalog.Catalog) { signal(changed) })
	signal(changed)
	var running sync.WaitGroup
	workers := map[generationID]context.CancelFunc{}
	supervise := func(ctx context.Context) bool {
		next := map[generationID]context.CancelFunc{}
		for _, t := range o.Materializer.Catalog().DerivedTables() {
			for _, g := range t.Derived.Generations() {
				id := generationID{t.ID, g.Number}
				if next[id] = workers[id]; next[id] == nil {
					var own context.Context
					own, next[id] = context.WithCancel(ctx)
					w := &worker{Options: &o, id: id}
					running.Go(func() {
						leader.Loop{Leads: w.leads, Recover: w.catchUp, Step: w.step, RetryInterval: retryInterval}.Run(own)
					})
				}
				delete(workers, id)
			}
		}
		for _, cancel := range workers {
			cancel()
		}
		workers = next
		return true
	}
	end := leader.Loop{Await: leader.Receive(changed), Step: supervise}.Start(identity.NewContext(context.Background(), identity.Root))
	return func() {
		end()
		running.Wait()
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
