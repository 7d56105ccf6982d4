// Package isolation implements REPEATABLE READ and SERIALIZABLE.
//
// A Transaction reads one snapshot. Its writes are evaluated on the newest rows under the usual locks, and
// fail if such a row differs from the snapshot.
//
// A serializable Transaction also records its reads. It commits only if they would have the same result at
// its place in the log, which makes the log a serial order. A transaction that writes nothing has its place
// at its snapshot. Validation has two parts:
//
//   - The node tests the changes since the snapshot against the reads. Only this reports a conflict.
//   - The batch begins with guards, by which apply rejects it if the reads may have changed after that test.
//     A guard covers key and index ranges of limited size, or else a whole partition. After a rejection, the
//     node tests the new changes and proposes again, while it pauses the other writers.
//
// Apply cannot do the first part: it may not read the log, and its work must be bounded. Tracking
// dependencies as PostgreSQL does would fail fewer transactions, but every read would have to reach the leader.
//
// Raft groups have no common order. If there are several, a commit therefore holds a lock on its group, which
// excludes the commits that have read this group and write to another. NewView relies on the same locks.
// A snapshot omits the groups that have no leader, and a transaction that later reads one of them fails.
package isolation
