package kafkastate

import "kalamlog.dev/kalam/internal/problem"

// Reasons for rejecting a producer's batch. Only Kafka clients receive these codes.
const (
	ProducerFenced    problem.Code = "producer_fenced"    // another instance of the producer has taken over
	OutOfSequence     problem.Code = "out_of_sequence"    // an earlier batch is missing
	DuplicateSequence problem.Code = "duplicate_sequence" // its sequence number is too low; it may not have been written
)

// Reasons for rejecting a Publish mutation that has a mutation.Origin.
const (
	// OutsideTransaction means that the batch is not part of the transaction that is open in its
	// partition, or that its transaction has ended there.
	OutsideTransaction problem.Code = "outside_transaction"
	// UnverifiedRetry means that the batch has the sequence numbers of one that was recorded
	// without a digest. The Refusal has the offset of that batch as its Version.
	UnverifiedRetry problem.Code = "unverified_retry"
	// CommittedBefore and AbortedBefore reject a second kafkarecord.PublishOutcome for one transaction.
	CommittedBefore problem.Code = "committed_before"
	AbortedBefore   problem.Code = "aborted_before"
)

// SentBefore rejects a batch of rows that its producer has already sent. The Version of the Refusal
// is the original offset, or -1 if none was reported.
const SentBefore problem.Code = "sent_before"
