// Package cluster joins nodes into a cluster. It implements bootstrapping and joining ([Find]), the
// shared address book, calls between nodes, and the membership changes that operators request.
//
// # Nodes and replicas
//
// A node's number never changes. Raft knows the node as a replica, whose number changes when the
// node loses its data and is replaced ([Cluster.Replace]). The reason is that a replica that has
// lost acknowledged entries could cause a majority to lose them too. For the same reason, a node
// with an empty directory never starts as a replica that has run before.
//
// Node addresses are stored in system.nodes and the cluster ID in system.cluster. Both tables are
// replicated like any other.
package cluster
