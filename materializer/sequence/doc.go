// Package sequence assigns the values of sequences.
//
// A counter belongs to a Raft group. The leader of that group reserves a block of values by writing its
// last one to system.sequence_counters, and then hands them out from memory. Each write expects the
// version of the row that it replaces, so two nodes that both believe that they lead never hold the same
// values. Leadership only provides the order. It is confirmed by the barrier of the statement on any
// node, by a check in the batch of a write on the leader, or else by a recent barrier of the leader.
//
// A request carries the rules of its counter, and a counter's row is created on first use. The leader
// therefore needs no definition, and a transaction can use a sequence that it has not committed yet.
// RESTART gives the definition a new counter, so a rollback returns to the old one.
package sequence
