// Package coordinator is Kafka's group coordinator. It manages the members of consumer groups in
// both the classic protocol and the consumer protocol (KIP-848), and it stores and expires committed
// offsets, including the pending offsets of transactions.
//
// Members and offsets are stored in system tables before a client learns of them, so another node
// can take over at any time. Every write is conditional on the coordinator's term, so a deposed
// coordinator cannot overwrite the data of its successor.
//
// The caller must check that a client may use a group. The coordinator checks privileges on topics
// itself. DESIGN.md explains the design and the lock order.
package coordinator
