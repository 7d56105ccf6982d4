// Package simraft takes the place of dragonboat in test/simulation. One sequencer for each group
// orders the entries of all nodes in the process, and does whatever Raft permits: it loses leaders
// and their uncommitted entries, hides outcomes, delivers proposals late, delays replicas, applies
// entries in steps of any size, and replaces entries by snapshots.
//
// It never violates Raft's guarantees, so it tests what is built on Raft and not Raft itself. The
// Raft logs are kept in the [Cluster], where they survive the crashes of a [Process].
//
// The package waits on timers, and is meant to run in a testing/synctest bubble.
package simraft
