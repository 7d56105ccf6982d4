// Package fetch serves Fetch requests. It returns the batches of a Kafka topic as they were sent, and
// builds batches from the changes of a table. It owns the fetch sessions, the cache of shared batches
// and the records that are read ahead, and bounds the memory of each. See DESIGN.md.
package fetch

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/tier"
)

// Log is the part of *log.Log that this package uses.
type Log interface {
	materializer.Progress
	Start(p log.Partition) log.Offset
	End(p log.Partition) log.Offset
	Corrected(stored int64) int64
	AfterEnd(p log.Partition, end log.Offset, f func()) (stop func(), err error)
	Scan(p log.Partition, from, end log.Offset) (*log.Scan, error)
}

// Materializer is the part of *materializer.Materializer that this package uses.
type Materializer interface {
	Catalog() *catalog.Catalog
	OnCatalogChange(f func(*catalog.Catalog))
	AccessFence(caller *identity.Caller) (log.Position, bool)
	AwaitAccess(ctx context.Context, l materializer.Progress, caller *identity.Caller) error
	Readiness() *readable.Tracker
	Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error)
	End(p log.Partition) (log.Offset, error)
	StableEnd(p log.Partition) (log.Offset, error)
	Aborted(p log.Partition, from log.Offset, f func(kafkastate.EndedTransaction)) error
}

// Schemas encodes rows in the formats of the schema registry.
type Schemas interface {
	FormerKeyWriter(ctx context.Context, t, old *catalog.Table, as schema.Type) (*schemaregistry.RecordWriter, error)
	Writer(ctx context.Context, t *catalog.Table, as schema.Type) (*schemaregistry.RecordWriter, error)
}

// Options configures a Service. Fields are required unless nil is documented.
type Options struct {
	Node         *node.Node
	Topics       *topic.Directory
	Offsets      *offsets.Service
	Log          Log
	Materializer Materializer
	Archive      *archive.Archive // nil: the topics of tables begin where their log does
	Remote       *tier.Reader     // nil: topics have no remote segments
	Schemas      Schemas
	Clock        clock.Clock
	Logger       *slog.Logger

	MaxBytes     int // of records in one response
	Memory       int // bytes of records in the responses to all consumers
	SessionBytes int // of all sessions
}

// Service serves the consumers of a node. It is safe for concurrent use.
type Service struct {
	o           Options
	ctx         context.Context
	wg          sync.WaitGroup // reads ahead
	remoteReads singleflight.Group
	remoteSlots *semaphore.Weighted // one for each running read
	sessions    *sessionCache
	shared      sharedBatches
	shares      fetchShares
	ahead, sent atomic.Int64                  // bytes; see Stats
	nextCatalog atomic.Pointer[chan struct{}] // closed and replaced when the catalog changes
}

// New returns a Service. Its reads of data files are canceled when ctx ends.
func New(ctx context.Context, o Options) *Service {
	s := &Service{o: o, ctx: ctx, sessions: newFetchSessions(o.Clock, o.SessionBytes)}
	s.remoteSlots = semaphore.NewWeighted(maxRemoteReads)
	s.nextCatalog.Store(new(make(chan struct{})))
	o.Materializer.OnCatalogChange(func(*catalog.Catalog) { close(*s.nextCatalog.Swap(new(make(chan struct{})))) })
	return s
}

// Close drops all sessions. Call it after the last Disconnect.
func (s *Service) Close() {
	s.wg.Wait()
	_ = s.remoteSlots.Acquire(context.WithoutCancel(s.ctx), maxRemoteReads) // fails only with its context
	s.remoteSlots.Release(maxRemoteReads)
	s.sessions.close()
}

// Stats describes the memory and the output of a Service.
type Stats struct {
	Sessions, SessionBytes int
	ReadAheadBytes         int64 // currently reserved
	SentBytes              int64 // of record batches, in total
}

// Stats returns the current statistics.
func (s *Service) Stats() Stats {
	s.sessions.mu.Lock()
	defer s.sessions.mu.Unlock()
	return Stats{len(s.sessions.byID), s.sessions.bytes, s.ahead.Load(), s.sent.Load()}
}
