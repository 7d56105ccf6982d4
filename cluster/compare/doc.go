// Package compare checks that the replicas of a running cluster have the same state and changes.
//
// For each Raft group, the node that receives the request tells every member to expect a marker,
// and then proposes the marker. Each member captures its state immediately after that entry and
// streams its keys in order, each with a hash of its value. The streams are merged, so memory use
// does not grow with the data. Writes continue during the comparison.
//
// A placed group is compared among its own members, by a node that serves it, and its own voters
// decide.
//
// The members then return digests of the ranges of changes that this node's segments hold. Data
// files need no comparison between nodes: the state has their checksums, against which each node
// checks its copies. The voters decide which replicas have diverged, and those are rebuilt.
package compare
