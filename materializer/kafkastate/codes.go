package kafkastate

import "kalamlog.dev/kalam/internal/problem"

// Why a batch of a producer is refused. Only Kafka clients learn of these.
const (
	ProducerFenced    problem.Code = "producer_fenced"    // another instance of the producer has taken over
	OutOfSequence     problem.Code = "out_of_sequence"    // a batch before this one is missing
	DuplicateSequence problem.Code = "duplicate_sequence" // it begins too early; it may not have been written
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

// Kafka clients write rows of SQL's tables too. The batch that has the rows then says which batch of
// the producer they were, so that one that is sent twice is written once, and none is left out. What
// is known of producers is kept as for topics; see producer.go.

// SentBefore refuses a batch of rows that its producer has sent twice. The Refusal has the offset of
// the first time as its Version, which is -1 if no offset was told.
const SentBefore problem.Code = "sent_before"
