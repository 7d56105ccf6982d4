// Package tantest encodes records in the format of tan, dragonboat's log store, so that tests can
// construct torn and corrupt Raft logs.
package tantest
