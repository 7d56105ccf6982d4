// Package consumergroup assigns topic partitions to the members of a consumer group according to
// Kafka's consumer group protocol (KIP-848, group.protocol=consumer). The server computes the
// assignment, and each member moves to its new assignment independently. A partition is never
// assigned to a member before its previous owner has released it.
//
// A Group is a state machine without a clock, goroutines or storage. The caller supplies the time
// and stores the members that Changed reports, so that another node can continue the group with
// Restore. A Group is not safe for concurrent use.
package consumergroup
