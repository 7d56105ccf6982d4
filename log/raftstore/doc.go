// Package raftstore stores the Raft logs of a node. It adapts tan, the log store of the dragonboat
// library, and the file system below it. The rest of the log does not depend on tan's file formats.
//
// A running node calls [Prepare], [New] and [Store.NewHost], in that order. [Options] connects the
// logs to the node's groups and its free-space check. [Reader] and [IsSoleVoter] read the logs of a
// stopped node, [Seed] creates the logs of a restored node, and [Check] verifies checksums.
//
// # Guarantees
//
//   - A group does not start if its log ends before [Group.MinIndex], or has entries but no term.
//   - No log, index or manifest file is removed until all groups have passed that check.
//   - A record that a power loss left with unwritten sectors is truncated at startup. It was never
//     synced, so nothing in it was acknowledged.
//   - The logs can be opened after the machine's host name or the Raft address has changed.
//
// Group IDs, replica IDs and indexes are uint64 values, as in dragonboat. Groups are numbered from
// 1. DESIGN.md explains the design, and FORMAT.md describes the files.
package raftstore
