// Package peer connects the nodes of a cluster. Each node has one listener for its peers. The
// listener accepts Raft messages and snapshots, in checksummed frames, and HTTP requests from other
// nodes. Heartbeats and votes have a connection of their own, so they never wait for entries.
//
// Nodes identify each other by targets, which are permanent names such as "node-2". A [Book] maps
// each target to its current address. A node can therefore change its address, and a single node
// can become a cluster member, without any change to the data that Raft has stored.
//
// Nodes announce their feature versions in every Raft handshake and every call. Two nodes that have
// no version in common reject each other; see [VersionError].
package peer
