// Package statekey names the storage partitions of the state and the keys of its meta partition.
// The names are stored and must not change; see materializer/FORMAT.md.
package statekey
