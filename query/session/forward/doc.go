// Package forward runs SQL statements and transactions on the node that should run them.
//
// The node to which a client is connected is the front, and owns the client's session. A [Router] runs
// each statement there, or on another node, its host:
//
//   - A statement must move if it needs a Raft group that the front does not serve.
//   - An interactive transaction moves to the leader of its group, where locks, sequences and barriers
//     need no network. This is optional, and the front runs it if the leader is unavailable.
//
// The client receives the same results, notices and errors in either case. If a host fails, the front
// learns the outcome from the log and repeats what has not taken effect. Only an open transaction with
// changes or locks is lost, and fails with problem.Serialization.
package forward
