package materializer

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Reasons for refusing a Publish mutation that has an Origin.
const (
	// OutsideTransaction means that the batch is not part of the transaction that is open in its
	// partition, or that its transaction has ended there.
	OutsideTransaction problem.Code = "outside_transaction"
	// UnverifiedRetry means that the batch has the sequence numbers of one that was recorded without
	// a digest. The Refusal has the offset of that batch as its Version.
	UnverifiedRetry problem.Code = "unverified_retry"
	// CommittedBefore and AbortedBefore refuse a second PublishOutcome of one transaction.
	CommittedBefore problem.Code = "committed_before"
	AbortedBefore   problem.Code = "aborted_before"
)

// transactionOutcome is how a transaction has ended in a partition. The numbers are stored.
type transactionOutcome uint8

const (
	undecided transactionOutcome = iota
	aborted
	committed
)

// hasEnded reports whether a transaction of the producer is over, as far as s knows.
func (s *producerState) hasEnded(epoch int16, transaction uint64) bool {
	return s.isPast(epoch, transaction) ||
		epoch == s.epoch && transaction == s.transaction && s.outcome != undecided
}

// isPast reports whether s has seen a later epoch or a later transaction.
func (s *producerState) isPast(epoch int16, transaction uint64) bool {
	return epoch < s.epoch || epoch == s.epoch && transaction < s.transaction
}

// end records the outcome of a transaction.
func (s *producerState) end(epoch int16, transaction uint64, commit bool) {
	s.fence(epoch)
	if s.transaction, s.outcome = transaction, aborted; commit {
		s.outcome = committed
	}
}

// checkTransaction refuses a batch that does not fit the producer's transaction in the partition.
func (s *producerState) checkTransaction(h *recordbatch.Header, o *catalog.Origin) *problem.Error {
	switch {
	case h.Transactional && s.hasEnded(h.ProducerEpoch, o.Transaction):
		return problem.New(OutsideTransaction, "the transaction of the batch has ended")
	case !s.open:
		return nil
	case !h.Transactional || h.ProducerEpoch != s.epoch || o.Transaction != s.transaction:
		return problem.New(OutsideTransaction, "the batch is not part of its producer's open transaction")
	}
	return nil
}
