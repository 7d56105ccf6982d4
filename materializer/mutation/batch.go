package mutation

import (
	"context"
	"math"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/revision"
)

// Batch is a list of mutations that one writer proposes together. It is applied atomically.
type Batch struct {
	// IdempotencyKey starts with the protocol and the caller, so that clients cannot share a key.
	// It may end with an idempotency.KeyScope. Empty means none.
	IdempotencyKey string

	// Fingerprint is a hash of the request. A batch that reuses a key with a different fingerprint
	// is rejected. A batch without a key can have Produced instead.
	Fingerprint uint64

	IdempotencyLimits IdempotencyLimits // for the stored keys; set by the Writer
	Budget            meter.Allowance   // for all expressions of the batch; set by the Writer
	Revision          log.Index         // at which Authorize succeeded, or 0; set by the Writer
	Caller            string
	Mutations         []Mutation

	// KeepsDigits lets the values that apply computes for plain NUMERIC columns keep their own digits. It
	// needs feature.Conversions, and is set by the Writer.
	KeepsDigits bool

	// CatalogChanges, unless it is 0, is the number of changes that the catalog must have had when the batch
	// is applied. Outside the first group, it is an index of that group which the access fence must not
	// exceed. It needs feature.Conversions, and is set by the Writer.
	CatalogChanges uint64

	Propose log.ProposeOptions // how a Writer proposes the batch; it is not stored

	// Authorize checks the caller's privileges against the newest catalog. The Writer calls it once
	// it has the locks, and again whenever apply rejects the Revision. It is nil for the server's own
	// writes. Order keeps such a retry ahead of later pipelined writes, and may be nil.
	Authorize func(context.Context) error
	Order     *revision.Order

	// Triggered says that the batch includes the effects of its triggers. Otherwise the Writer refuses a
	// client's batch that would fire one. It is not stored.
	Triggered bool

	// Commits marks a step in the commit of a Kafka transaction. The Writer adds a CommitFence for
	// all that its node has applied. It is not stored.
	Commits bool

	// Table selects the Raft group that stores the key of a batch without mutations, because a
	// retry may have mutations of that table. It is not stored.
	Table log.TableID
}

// Produced is the Fingerprint of the rows that a Kafka producer has sent to one partition. Its earlier
// rows for other partitions may arrive later.
const Produced = 1

// IdempotencyLimits bounds the number and age of stored idempotency keys. Each batch with a key
// carries the limits, so all replicas evict the same keys regardless of their configuration. Zero
// selects the default.
type IdempotencyLimits struct {
	Keys int           // default 1,000,000
	Age  time.Duration // in whole microseconds; default 24 h
}

// The defaults of IdempotencyLimits.
const (
	DefaultIdempotencyKeys = 1_000_000
	defaultIdempotencyAge  = 24 * time.Hour
)

// OrDefault replaces zero fields with their defaults, and clamps the others to the range that a
// batch can encode.
func (m IdempotencyLimits) OrDefault() IdempotencyLimits {
	if m.Keys <= 0 {
		m.Keys = DefaultIdempotencyKeys
	}
	if m.Age <= 0 {
		m.Age = defaultIdempotencyAge
	}
	m.Keys = min(m.Keys, math.MaxInt32)
	m.Age = max(m.Age.Truncate(time.Microsecond), time.Microsecond)
	return m
}

// maxExpressionBytes limits the size of a batch's expressions before it is encoded. Mutations can
// share a large parameter in memory, but each has its own copy in the encoding.
const maxExpressionBytes = 64 << 20

// CheckExpressions rejects a batch whose encoding would exhaust memory before the log could reject
// it.
func (b *Batch) CheckExpressions() error {
	total := 0
	for i := range b.Mutations {
		if total += b.Mutations[i].ExpressionSize(); total > maxExpressionBytes {
			return problem.New(problem.BodyTooLarge, "the expressions of a write take more than %d MiB", maxExpressionBytes>>20).
				WithHint("change fewer rows at a time")
		}
	}
	return nil
}
