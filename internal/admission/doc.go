// Package admission delays the work of clients when a node has more than it can do.
//
// Work waits before it has any effect, and a request that is not admitted fails with an error that
// says so. Waiting clients take turns, first by user and then by connection. Work without a
// [Connection] in its context belongs to the server itself. See DESIGN.md.
//
//   - A [Gate] is a semaphore whose waiters take turns. The other mechanisms are built from it.
//   - A [Window] limits the writes in progress in a Raft group to what the group applies quickly.
//   - A [Throttle] slows the writers of a table whose background work is behind.
//   - A [MemoryBudget] limits the memory of requests and of live results.
//   - A [Scheduler] makes long work take turns for the processors.
//   - A [Monitor] reports what is being slowed, and why.
package admission
