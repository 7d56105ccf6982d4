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

// Rows provides the rows that a transaction has staged for SQL tables.
type Rows interface {
	// Mutations validates the rows of t against the current tables, writes its dead letters, and
	// returns the mutations that write the remaining rows.
	Mutations(ctx context.Context, t *Transaction) ([]mutation.Mutation, error)
	// WriteEach writes each staged batch separately and idempotently. It completes a commit that
	// an older release started.
	WriteEach(ctx context.Context, t *Transaction) error
	// Rejected reports whether the rows themselves caused err, so that a retry would also fail.
	Rejected(err error) bool
}

// Log is the part of *log.Log that the coordinator uses.
type Log interface {
	Corrected(stored int64) int64
}

// Materializer is the part of *materializer.Materializer that the coordinator uses.
type Materializer interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
	Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error)
	OpenTransactions(p log.Partition, f func(kafkastate.Producer)) error
	Preview(b *mutation.Batch, now int64) (*materializer.Preview, error)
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

	hangingChecked time.Time // when Step last looked for hanging transactions
}

// New returns a Coordinator.
func New(o Options) *Coordinator { return &Coordinator{o: o, hangingChecked: o.Clock.Now()} }
