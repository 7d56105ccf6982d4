package txn

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Groups is the part of *coordinator.Coordinator that the transaction coordinator uses.
type Groups interface {
	Coordinate(ctx context.Context) errcode.Code
	CommitPending(ctx context.Context, t *coordinator.Transaction, q *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse
	EndPending(ctx context.Context, group string, t *coordinator.Transaction, commit bool) errcode.Code
}

// Rows writes the rows that a transaction has staged for SQL tables.
type Rows interface {
	// Commit writes the records that are invalid by now as dead letters, and then the others as rows.
	Commit(ctx context.Context, c *Commit) error
	// WriteEach writes each staged batch separately and idempotently. It completes a commit that
	// an older release started.
	WriteEach(ctx context.Context, t *Transaction) error
}

// Log is the part of *log.Log that the coordinator uses.
type Log interface {
	Corrected(stored int64) int64
	End(p log.Partition) log.Offset
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
}

// Materializer is the part of *materializer.Materializer that the coordinator uses.
type Materializer interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
	End(p log.Partition) (log.Offset, error)
	Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error)
	OpenTransactions(p log.Partition, f func(kafkastate.Producer)) error
	Preview(b *mutation.Batch, now int64) (*materializer.Preview, error)
	AwaitLarge(ctx context.Context, tables ...log.TableID) error
}

// Options configures a Coordinator. All fields are required.
type Options struct {
	Node         *node.Node
	Groups       Groups
	Rows         Rows
	Log          Log
	Materializer Materializer
	IDs          *drafting.IDs // generates producer IDs
	MaxTimeout   time.Duration // the longest transaction timeout that a producer may request
	Clock        clock.Clock
	Logger       *slog.Logger
}

// Coordinator manages transactional IDs and their transactions. It is safe for concurrent use,
// except for Step. It starts no goroutines.
type Coordinator struct {
	o     Options
	locks idLocks
	open  openSet

	writeRows *node.Procedure[*Transaction, struct{}]
	listIdle  *node.Procedure[struct{}, []openTransaction]

	// Only Step uses the following fields.
	sweep          idSweep
	hangingChecked time.Time // when Step last looked for hanging transactions
}

// New returns a Coordinator.
func New(o Options) *Coordinator {
	c := &Coordinator{o: o, open: openSet{log: o.Log, state: o.Materializer}, hangingChecked: o.Clock.Now()}
	c.writeRows = node.NewProcedure(o.Node, "commit rows", c.writeRowsHere)
	c.listIdle = node.NewProcedure(o.Node, "idle transactions", c.idleOpenHere)
	return c
}
