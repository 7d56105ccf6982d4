package kafkastate

import (
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/mutation"
)

// transactionOutcome is how a transaction ended in a partition. The numbers are stored.
type transactionOutcome uint8

const (
	undecided transactionOutcome = iota
	aborted
	committed
)

// hasEnded reports whether s knows that a transaction of the producer has ended.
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

// checkTransaction rejects a batch that is inconsistent with the producer's transaction in the
// partition.
func (s *producerState) checkTransaction(h *recordbatch.Header, o *mutation.Origin) *problem.Error {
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

// decide records the outcome of a transaction, unless it already has one.
func (s *producerState) decide(epoch int16, transaction uint64, commit bool) *problem.Error {
	switch {
	case !s.hasEnded(epoch, transaction):
		s.end(epoch, transaction, commit)
		return nil
	case !s.isPast(epoch, transaction) && s.outcome == committed:
		return problem.New(CommittedBefore, "the transaction has committed")
	}
	return problem.New(AbortedBefore, "the transaction was aborted, or a later one has ended")
}
