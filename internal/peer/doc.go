// Package peer connects the nodes of a cluster. Each node has one listener for the others. It takes
// the messages and snapshots of Raft, in frames with checksums, and the HTTP requests of other
// nodes.
//
// Nodes know each other by targets, names such as "node-2" that never change. A [Book] has the
// present address of each target. So a node can move to another address, and a single node can
// become a member of a cluster, without a change to what Raft has stored.
//
// Nodes announce their feature versions in every Raft handshake and every call. Two nodes without a
// version in common refuse each other, see [VersionError].
package peer
