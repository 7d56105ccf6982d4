// Package txn is Kafka's transaction coordinator. It runs on the same node as the group
// coordinator.
//
// All its state is in system.transactions, and each update of a row is conditional on the version
// from which it was derived. It is therefore safe for two nodes to act as the coordinator at the same
// time, and a node that takes over continues where the previous one stopped.
//
// A transaction ends in three steps. The coordinator stores the outcome, writes it to each partition
// and each group, and then stores that the transaction is complete. The second step is idempotent.
//
// InitProducer, AddPartitions, AddOffsets, CommitOffsets and End serve requests. Store,
// StoreOffsets, CommitRows, EndOffsets and Finish are individual steps of those requests, which take
// no lock and do not check the producer. They are exported so that tests can interrupt a
// transaction between two steps. DESIGN.md lists the hazards and their guards.
package txn
