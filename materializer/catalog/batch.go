package catalog

import (
	"math"
	"time"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Batch is the mutations that one writer proposes together: all of them are applied, or none.
type Batch struct {
	// begins with protocol and caller, so that no two clients share one, and may end in a KeyScope;
	// empty: none
	IdempotencyKey string

	// hash of the request behind IdempotencyKey: the same key with another is refused
	Fingerprint uint64

	IdempotencyLimits IdempotencyLimits // of the remembered keys; a Writer sets its own
	Budget            expr.Allowance    // of all its expressions; a Writer sets its own
	Caller            string
	Mutations         []Mutation

	Propose log.ProposeOptions // how a Writer proposes the batch; it is not stored

	// Table selects the Raft group that remembers the key of a batch without mutations, because a
	// repetition may have mutations of that table. It is not stored.
	Table log.TableID
}

// IdempotencyLimits bounds how many idempotency keys are remembered, and for how long. The limits
// travel in each batch with a key, so every replica forgets the same keys, whatever its own
// configuration says. Zero means default.
type IdempotencyLimits struct {
	Keys int           // default 1,000,000
	Age  time.Duration // in whole microseconds; default 24 h
}

const (
	DefaultIdempotencyKeys = 1_000_000
	defaultIdempotencyAge  = 24 * time.Hour
)

// OrDefault fills in what is zero and keeps what is not within what a batch can carry.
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

// maxExpressionBytes bounds the expressions of a batch before it is encoded. Its mutations share a
// large parameter in memory, but each has a copy in the encoding.
const maxExpressionBytes = 64 << 20

// CheckExpressions refuses a batch whose encoding would exhaust memory before the log refuses it.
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
