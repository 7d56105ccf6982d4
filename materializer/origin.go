package materializer

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
)

// Origin is what the Kafka server knows about a producer's batch or marker beyond its header. A
// Publish mutation without one follows the weaker rules of older releases.
type Origin struct {
	// Transaction numbers the transactions of a producer. A partition compares it with the last
	// one that it has seen, so a late batch or marker cannot affect the next transaction, whichever
	// Raft group holds the partition.
	Transaction uint64

	// Resumes reports that the preceding batch was acknowledged. A partition that does not know the
	// producer then accepts any sequence number: the topic was created again under the same name.
	Resumes bool

	// Name is set for a batch, but not for a marker.
	Name SentName

	// Digest identifies the records of a batch, and requires a Name. With a Digest of 0, equal
	// sequence numbers are enough to make the batch a retry.
	Digest uint32
}

// The flags of an encoded Origin.
const (
	originResumes = 1 << iota
	originNamed
	originDigest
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

// WithOrigin returns m, a Publish mutation of a producer, with its Origin.
func (m Mutation) WithOrigin(o Origin) Mutation {
	row := append(make([]byte, 0, 42+len(m.Row)), publishOrigin, 0)
	if o.Resumes {
		row[1] |= originResumes
	}
	row = binary.AppendUvarint(row, o.Transaction)
	if o.Name.Hash != 0 {
		row[1] |= originNamed
		row = o.Name.append(row)
	}
	if o.Digest != 0 {
		row[1] |= originDigest
		row = binary.AppendUvarint(row, uint64(o.Digest))
	}
	m.Row = append(row, m.Row...)
	return m
}

// cutOrigin splits the row of a Publish mutation into its Origin, nil if it has none, and the
// rest, which is not empty.
func cutOrigin(row []byte) (*Origin, []byte, error) {
	var o *Origin
	if len(row) > 0 && row[0] == publishOrigin {
		d := decoder{src: row[1:]}
		flags := d.upTo(originResumes | originNamed | originDigest)
		o = &Origin{Resumes: flags&originResumes != 0, Transaction: d.uvarint()}
		if flags&originNamed != 0 {
			o.Name = decodeSentName(&d)
		}
		if flags&originDigest != 0 {
			o.Digest = d.uint32()
		}
		if row = d.src; d.bad {
			row = nil
		}
	}
	if len(row) == 0 {
		return nil, nil, fmt.Errorf("publish: %w", ErrDamaged)
	}
	return o, row, nil
}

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
func (s *producerState) checkTransaction(h *recordbatch.Header, o *Origin) *problem.Error {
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
