// Package compare checks that the replicas of a running cluster have the same state.
//
// For each Raft group, the node that is asked has every member expect a marker, and then proposes
// it. Each member captures its state right after that entry and streams the keys with a hash of
// their values, in order. The streams are merged, so memory does not grow with the data. Writes go
// on meanwhile.
package compare
