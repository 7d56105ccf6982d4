package coordinator

import (
	"cmp"
	"context"
	"log/slog"
	"sync"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Log is the part of *log.Log that the coordinator uses.
type Log interface {
	End(p log.Partition) log.Offset
	ResetAt() int64
	Corrected(stored int64) int64
}

// Materializer is the part of *materializer.Materializer that the coordinator uses.
type Materializer interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
	Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error)
}

// Options configures a Coordinator. All fields are required.
type Options struct {
	Node         *node.Node
	Topics       *topic.Directory
	Offsets      *offsets.Service
	Log          Log
	Materializer Materializer
	KeepsOffsets func() bool // reports that their expiry is paused; may be nil
	MaxGroups    int         // that have members; may be 0 for the default
	Clock        clock.Clock
	Logger       *slog.Logger
}

// Client describes the sender of a request.
type Client struct {
	ID       string // the client ID in the request header
	Host     string
	Software string // the name of the client library, or "" if it is unknown
	User     string // the authenticated user
}

// Coordinator manages consumer groups and their committed offsets. It is safe for concurrent use,
// except for Step.
type Coordinator struct {
	o          Options
	tables     systemTables
	groups     *groupSet
	term       coordinatorTerm
	epochFloor epochFloor
	offsets    offsetWriter
	stored     *groupStore
	wg         sync.WaitGroup // background writes

	// Only Step uses the following fields.
	expiry  offsetExpiry
	dropped droppedOffsets
}

// New returns a Coordinator. It loads the stored groups when it is first asked to coordinate.
func New(o Options) *Coordinator {
	c := &Coordinator{
		o: o, groups: newGroupSet(o.Logger, cmp.Or(o.MaxGroups, defaultMaxGroups)), stored: newGroupStore(),
		tables: systemTables{o.Materializer, o.Topics, o.Log, o.Clock},
		expiry: offsetExpiry{ended: o.Clock.Now()},
	}
	c.offsets.c, c.groups.onEmpty = c, c.removeStoredGroup
	return c
}

// Step does a bounded amount of periodic work: it expires sessions and the offsets of unused groups,
// and removes the offsets of dropped topics. Call it about once a second while this node leads, from
// one goroutine. It logs errors, and a later call retries.
func (c *Coordinator) Step(ctx context.Context) {
	c.expireSessions(ctx)
	c.expiry.step(ctx, c)
	c.dropped.step(ctx, c)
}

// Stop responds to the members that are waiting for a rebalance, stops all timers and rejects new
// groups. It is idempotent.
func (c *Coordinator) Stop() { c.groups.close() }

// Wait waits for background writes. Call it after Stop, when all other calls have returned.
func (c *Coordinator) Wait() { c.wg.Wait() }
