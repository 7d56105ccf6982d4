// Package eviction removes flushed events from the state when they are older than the local_retention
// of their table. It only chooses the events: apply checks again that each is in a data file. See
// materializer/eventstream/DESIGN.md.
package eviction

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Limits of one view and its batch.
const (
	scannedRows = 1 << 16
	batchRows   = 4096
	batchBytes  = 1 << 20
)

// passesPerAge is how often the local events of a table are scanned within its local_retention.
const passesPerAge = 10

// Evictor evicts the events of the tables that this node maintains. It is not safe for concurrent use.
type Evictor struct {
	node    *host.Node
	evicted prometheus.Counter
	catalog *catalog.Catalog
	tables  []*catalog.Table          // of catalog, with the option
	passed  map[log.TableID]time.Time // when the last pass began
}

// New returns an Evictor for which all tables are due. It counts the events in evicted.
func New(n *host.Node, evicted prometheus.Counter) *Evictor {
	return &Evictor{node: n, evicted: evicted}
}

// Run looks for due tables at an interval, until ctx ends.
func (e *Evictor) Run(ctx context.Context, interval time.Duration) {
	leader.Loop{Step: e.step, Interval: interval, RetryInterval: 10 * time.Second}.Run(ctx)
}

func (e *Evictor) step(ctx context.Context) (ok bool) {
	e.follow(e.node.State.Catalog())
	ok = true
	for _, t := range e.tables {
		now := e.node.Clock.Now()
		due := now.Sub(e.passed[t.ID]).Abs() >= time.Duration(t.Options.LocalRetention)/passesPerAge
		if !due || !e.node.Duties().Has(t.ID) || e.node.Held(t.Created) {
			continue
		}
		if err := e.pass(ctx, t); err == nil {
			e.passed[t.ID] = now
		} else if ok = false; ctx.Err() == nil && !host.HasMoved(err) {
			e.node.Logger.Warn("the eviction of events will be retried", "table", t.QualifiedName(), "error", err)
		}
	}
	return ok
}

// follow lists the tables of a new catalog, and forgets the others.
func (e *Evictor) follow(c *catalog.Catalog) {
	if c == e.catalog {
		return
	}
	passed := map[log.TableID]time.Time{}
	e.tables = nil
	for _, t := range c.AllTables() {
		if t.Options.LocalRetention > 0 {
			e.tables, passed[t.ID] = append(e.tables, t), e.passed[t.ID]
		}
	}
	e.catalog, e.passed = c, passed
}

// pass evicts all events of t that are due.
func (e *Evictor) pass(ctx context.Context, t *catalog.Table) error {
	files, err := host.ReadTable(e.node, t.ID, manifest.Read)
	for p := log.PartitionID(0); err == nil && int(p) < t.Partitions; p++ {
		s := &scan{node: e.node, partition: p, flushed: files.Flushed[p]}
		for s.more = s.flushed > 0; s.more && err == nil; {
			var b *mutation.Batch
			if b, err = host.ReadTable(e.node, t.ID, s.next); err != nil || len(b.Mutations) == 0 {
				continue
			}
			if err = e.node.Attempt(ctx, b); err == nil {
				e.evicted.Add(float64(len(b.Mutations)))
			}
		}
	}
	return err
}

// scan is the progress of a pass in one partition.
type scan struct {
	node      *host.Node
	partition log.PartitionID
	flushed   log.Offset
	from      []byte
	more      bool
}

// next returns the next batch, which may be empty.
func (s *scan) next(v *materializer.View, t *catalog.Table) (*mutation.Batch, error) {
	b := &mutation.Batch{Caller: identity.Root.Name}
	age := time.Duration(t.Options.LocalRetention)
	before, scanned, bytes := s.node.Now()-age.Microseconds(), 0, 0
	s.more = false
	for r, err := range v.Evictable(t, s.partition, s.from) {
		if err != nil || age == 0 {
			return b, err
		}
		if scanned++; scanned > scannedRows || len(b.Mutations) == batchRows || bytes > batchBytes {
			s.from, s.more = r.Key, true
			break
		}
		if r.Version < s.flushed && s.node.Log.Corrected(r.Timestamp) < before {
			key := append([]byte(nil), r.Key...) // without the memory of the rows
			b.Mutations, bytes = append(b.Mutations, eventstream.Evict(t, s.partition, key)), bytes+len(key)
		}
	}
	return b, nil
}
